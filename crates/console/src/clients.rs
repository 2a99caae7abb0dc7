//! Commands that connect common S3 clients to this server.

use askama::Template;
use cairn_admin_api::printable::quote;

use crate::{Context, text};

#[derive(Template)]
#[template(path = "clients.html")]
pub(crate) struct Clients {
    /// Name of each client, with the lines that set it up and list a folder.
    examples: [(&'static str, String); 3],
}

impl Clients {
    /// Builds the commands for a key. `path` is a bucket, optionally with a folder.
    pub(crate) fn new(
        context: &Context,
        access_key: &str,
        secret: &str,
        path: Option<&str>,
        may_create_buckets: bool,
    ) -> Self {
        let [url, region, key, secret] =
            [context.s3_url(), context.region(), access_key, secret].map(quote);
        let at = |start| quote(&format!("{start}{}", path.unwrap_or("BUCKET")));
        let aws = format!(
            "export AWS_ACCESS_KEY_ID={key} AWS_SECRET_ACCESS_KEY={secret}\n\
             aws --endpoint-url {url} --region {region} s3 ls {}",
            at("s3://")
        );
        let rclone = format!(
            "rclone config create cairn s3 provider=Other endpoint={url} region={region} \
             access_key_id={key} secret_access_key={secret} no_check_bucket={}\n\
             rclone lsf {}",
            !may_create_buckets,
            at("cairn:")
        );
        let mc = format!(
            "mc alias set cairn {url} {key} {secret} --api s3v4\nmc ls {}",
            at("cairn/")
        );
        Self {
            examples: [("AWS CLI", aws), ("rclone", rclone), ("mc", mc)],
        }
    }
}
