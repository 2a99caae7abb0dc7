//! `cairn admin bucket link`.

use anyhow::Result;
use cairn_admin::links::{Link, LinkRequest, PATH, SECONDS_MAX, is_local};
use cairn_admin_api::units::{Size, Time};
use cairn_config::{BaseUrl, Period};
use clap::Args;

use crate::operator::{Cli, report_line, request};

const EARLY_END: &str = "It ends earlier if the root keys change, or with `cairn admin key rotate cairn/identity`, which ends all temporary credentials too. A single link cannot be revoked.";

#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct LinkArguments {
    /// Bucket, and the key of one object in it.
    #[arg(value_name = "BUCKET/KEY", value_parser = parse_object)]
    object: (String, String),
    /// Lifetime of the link, such as 10m or 12h; at most 7d.
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = parse_lifetime)]
    expires: u64,
    /// Let the recipient upload the object with PUT, instead of downloading it.
    #[arg(long)]
    upload: bool,
    /// Address at which the recipient reaches S3 [default: `console.s3_url`, or the server's own].
    #[arg(long, value_name = "URL", value_parser = BaseUrl::parse_origin)]
    endpoint: Option<BaseUrl>,
}

/// Prints only the URL on standard output, so that a script can take it from there.
pub(super) fn run(cli: &Cli, arguments: &LinkArguments) -> Result<()> {
    let (bucket, key) = arguments.object.clone();
    let endpoint = arguments.endpoint.as_ref();
    let body = LinkRequest {
        bucket,
        key,
        seconds: arguments.expires,
        is_upload: arguments.upload,
        endpoint: endpoint.map(|url| url.origin().to_owned()),
    };
    let link: Link = request(cli.api.post(PATH, &body))?;
    cli.print(&link, || link.url.clone())?;
    if !cli.json {
        report_line(&format!("\n{}\n{EARLY_END}", describe(&body, &link)));
    }
    if endpoint.is_none() && is_local(&link.url) {
        report_line(
            "cairn: warning: this link works only on the server's own machine: name the address for others with --endpoint, or set console.s3_url",
        );
    }
    Ok(())
}

fn describe(body: &LinkRequest, link: &Link) -> String {
    let LinkRequest { bucket, key, .. } = body;
    let end = Time(link.expires_ms);
    let size = Size(link.bytes.unwrap_or_default());
    if !body.is_upload {
        return format!(
            "Anybody with this link can download {bucket}/{key} ({size}) until {end} (UTC), as long as the object exists."
        );
    }
    let replaced = match link.bytes {
        Some(_) => format!("\nAn upload replaces the object of {size} that is there now."),
        None => String::new(),
    };
    format!(
        "Anybody with this link can upload {bucket}/{key}, any number of times, until {end} (UTC): curl -fT FILE 'LINK'{replaced}"
    )
}

fn parse_object(typed: &str) -> Result<(String, String), &'static str> {
    match typed.trim_start_matches("s3://").split_once('/') {
        Some((bucket, key)) if !key.is_empty() && !key.ends_with('/') => {
            Ok((bucket.to_owned(), key.to_owned()))
        }
        _ => Err(
            "must name one object, such as photos/2026/beach.jpg; for a folder, see `cairn admin grant --help`",
        ),
    }
}

fn parse_lifetime(typed: &str) -> Result<u64, String> {
    let seconds = typed.parse::<Period>()?.get().as_secs();
    if (1..=SECONDS_MAX).contains(&seconds) {
        Ok(seconds)
    } else {
        Err("must be from 1s to 7d, which is the limit of S3's signatures".to_owned())
    }
}
