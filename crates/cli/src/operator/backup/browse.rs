//! `cairn admin backup browse`: the buckets, folders and files in a point.

use std::process::ExitCode;

use anyhow::Result;
use cairn_admin_api::partial_restore::{LIST_PATH, ListRequest, Listing};
use cairn_admin_api::printable;
use cairn_admin_api::units::{Size, Time};
use clap::Args;

use crate::operator::{Cli, request};
use crate::text::{Table, write_stdout};

/// Number of entries that one request returns.
const PAGE_LEN: u32 = 500;

#[derive(Debug, Args)]
pub(super) struct BrowseArguments {
    /// Bucket, or a folder or file in it [default: list the buckets].
    #[arg(value_name = "BUCKET[/PATH]")]
    path: Option<String>,
    /// Number or time from `cairn admin backup list` [default: the newest point].
    #[arg(long)]
    point: Option<String>,
}

pub(super) fn run(cli: &Cli, arguments: &BrowseArguments) -> Result<ExitCode> {
    let (bucket, path) = split_path(arguments.path.as_deref().unwrap_or_default());
    let mut body = ListRequest {
        point: arguments.point.clone(),
        bucket,
        path,
        after: String::new(),
        limit: PAGE_LEN,
    };
    let fetch =
        |body: &ListRequest| -> Result<Listing> { request(cli.api.post_slow(LIST_PATH, body)) };
    let mut all = fetch(&body)?;
    body.point = Some(all.point.to_string());
    // A folder can be too long for memory, so its text is printed page by page.
    let is_streamed = !cli.json && !body.bucket.is_empty();
    if !cli.json {
        let time = Time(all.time_ms);
        write_stdout(format!("Backup of {time} (--point {})\n\n", all.point))?;
    }
    loop {
        if is_streamed && !write_stdout(take_lines(&mut all))? {
            break;
        }
        let Some(after) = all.next.take() else {
            break;
        };
        body.after = after;
        let page = fetch(&body)?;
        all.buckets.extend(page.buckets);
        all.folders.extend(page.folders);
        all.files.extend(page.files);
        all.next = page.next;
    }
    if !is_streamed {
        cli.print(&all, || bucket_table(&all))?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Splits `BUCKET[/PATH]`, which may begin with `s3://`.
pub(super) fn split_path(typed: &str) -> (String, String) {
    let typed = typed.strip_prefix("s3://").unwrap_or(typed);
    let (bucket, path) = typed.split_once('/').unwrap_or((typed, ""));
    (bucket.to_owned(), path.to_owned())
}

fn bucket_table(listing: &Listing) -> String {
    Table::of(&listing.buckets)
        .column("BUCKET", |bucket| &bucket.name)
        .column("OBJECTS", |bucket| bucket.objects)
        .column("SIZE", |bucket| Size(bucket.bytes))
        .column("NOW", |bucket| {
            if bucket.is_deleted {
                "deleted"
            } else {
                "exists"
            }
        })
        .finish()
}

/// Removes the folders and files from a listing, and returns their lines in the order of the keys.
fn take_lines(listing: &mut Listing) -> String {
    let folders = listing.folders.drain(..);
    let folders = folders.map(|key| (key, "-".to_owned(), "folder".to_owned()));
    let files = listing.files.drain(..).map(|file| {
        let time = Time(file.modified_ms).to_string();
        (file.key, time, Size(file.bytes).to_string())
    });
    let mut rows: Vec<_> = folders.chain(files).collect();
    rows.sort();
    let lines = rows
        .iter()
        .map(|(key, time, size)| printable::line(&format!("{time:20}  {size:>10}  {key}")) + "\n");
    lines.collect()
}
