//! AWS SDK client with default retries, as applications use it.

use aws_credential_types::Credentials;
use aws_sdk_s3::Client;
use aws_sdk_s3::config::retry::RetryConfig;
use aws_sdk_s3::config::{BehaviorVersion, Region};

use crate::description::{Description, Process};

/// Creates a client for one gateway, with the SDK's default retries. All of its requests must run on the same
/// Tokio runtime.
pub fn client(description: &Description, gateway: &Process) -> Client {
    let credentials = Credentials::new(
        &description.access_key,
        &description.secret_key,
        None,
        None,
        "cluster.json",
    );
    let config = aws_sdk_s3::Config::builder()
        .behavior_version(BehaviorVersion::latest())
        .http_client(aws_smithy_http_client::Builder::new().build_http())
        .endpoint_url(format!("http://{}", gateway.address))
        .region(Region::new(description.region.clone()))
        .credentials_provider(credentials)
        .force_path_style(true)
        .retry_config(RetryConfig::standard())
        .build();
    Client::from_conf(config)
}
