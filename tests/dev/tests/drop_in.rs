//! `cairn dev` in place of other S3 servers: their commands, variables, keys and startup conventions.

mod answers;
mod commands;
mod keys;
mod startup;
mod variables;

use std::fs;
use std::time::Duration;

use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::sign::Signer;
use cairn_dev_tests::{wait, xml};

use crate::fixture::runtime;

const TIMEOUT: Duration = Duration::from_secs(30);

fn with_variables(options: Options, variables: &[(&str, &str)]) -> Options {
    let add = |options: Options, (name, value): &(&str, &str)| options.env(name, value);
    variables.iter().fold(options, add)
}

/// Sends a request that is signed with the root keys of the test harness.
fn send(server: &Server, request: Request) -> Response {
    runtime().block_on(server.client().send(request)).unwrap()
}

/// Whether the server accepts a pair of keys at the first attempt.
fn accepts(server: &Server, access_key: &str, secret_key: &str) -> bool {
    let signer = Signer {
        access_key: access_key.to_owned(),
        secret_key: secret_key.to_owned(),
        ..server.signer()
    };
    let client = S3Client::new(server.options().s3.to_string(), signer);
    let listed = runtime().block_on(client.send(Request::new("GET", "/")));
    listed.unwrap().status == 200
}

/// Returns the names of all buckets.
fn buckets(server: &Server) -> Vec<String> {
    xml::texts(&send(server, Request::new("GET", "/")).body, "Name")
}

/// Returns the content of `stdout.log` or `stderr.log` as soon as it contains the end of the banner.
fn output(options: &Options, file: &str) -> String {
    let read = || fs::read_to_string(options.home.join(file)).unwrap();
    let complete = wait::poll(TIMEOUT, || {
        Some(read()).filter(|text| text.contains("Ready.\n"))
    });
    complete.unwrap_or_else(|| panic!("{file} has no banner: {}", read()))
}
