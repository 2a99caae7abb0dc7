//! `cairn admin bucket publish` and `unpublish`.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use cairn_admin::links::is_local;
use cairn_admin::website::{
    ERROR_PAGE, PUBLISH_PATH, Publication, Site, UNPUBLISH_PATH, Withdrawal, Withdrawn,
};
use cairn_admin_api::units::{Size, counted, listed};
use clap::Args;
use serde::Serialize;

use super::site_files::SiteFiles;
use super::{create, parse_name};
use crate::operator::{Cli, report_line, request};

#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct PublishArguments {
    /// Name of the bucket: the site's host name, or its first part before one of website.domains.
    #[arg(value_parser = parse_name)]
    name: String,
    /// Upload this directory first, and create the bucket if it is missing. Other objects stay. Symbolic links
    /// and hidden files are left out, except `.well-known`.
    #[arg(long, value_name = "DIR")]
    from: Option<PathBuf>,
    /// Page to serve for a folder [default: the current one, or index.html].
    #[arg(long, value_name = "NAME")]
    index: Option<String>,
    /// Page to serve after an error [default: the current one, or 404.html if it exists].
    #[arg(long, value_name = "KEY")]
    error: Option<String>,
    /// Lift the bucket's block of public policies. `unpublish` puts it back.
    #[arg(long)]
    lift_block: bool,
    /// Only check, and show what would become public.
    #[arg(long)]
    dry_run: bool,
}

/// Output with `--json`.
#[derive(Serialize)]
struct Report {
    #[serde(flatten)]
    site: Site,
    is_published: bool,
    uploaded_files: u64,
    uploaded_bytes: u64,
}

pub(super) fn publish(cli: &Cli, arguments: &PublishArguments) -> Result<()> {
    let name = &arguments.name;
    let files = arguments.from.as_deref().map(SiteFiles::find).transpose()?;
    let send = |is_dry_run| -> Result<Site> {
        let body = Publication {
            bucket: name.clone(),
            index: arguments.index.clone(),
            error: arguments.error.clone(),
            lifts_block: arguments.lift_block,
            is_dry_run,
        };
        request(cli.api.post(PUBLISH_PATH, &body))
    };
    // The dry run comes first, so that a refusal leaves no bucket and no files behind.
    let mut site = send(true)?;
    ensure!(
        site.exists || files.is_some(),
        "bucket {name} does not exist: to create it with the files of a directory, add --from DIR"
    );
    if let Some(files) = files.as_ref().filter(|files| !files.left_out.is_empty()) {
        report_line(&format!(
            "cairn: warning: hidden files and symbolic links are left out: {}",
            listed(&files.left_out)
        ));
    }
    if !arguments.dry_run {
        if !site.exists {
            create(cli, name, false, false)?;
        }
        if let Some(files) = &files {
            files.upload(cli, name)?;
        }
        site = send(false)?;
    } else if let Some(files) = &files {
        // The server has described the bucket without the files.
        site.missing_pages.retain(|key| !files.has(key));
        if files.has(ERROR_PAGE) {
            site.error.get_or_insert_with(|| ERROR_PAGE.to_owned());
        }
    }
    let report = Report {
        site,
        is_published: !arguments.dry_run,
        uploaded_files: files.as_ref().map_or(0, SiteFiles::count),
        uploaded_bytes: files.as_ref().map_or(0, SiteFiles::len_bytes),
    };
    cli.print(&report, || report.text())?;
    for key in &report.site.missing_pages {
        warn(&[format!("the site has no {key} at its top level")]);
    }
    warn(&report.site.warnings);
    Ok(())
}

pub(super) fn unpublish(cli: &Cli, name: &str) -> Result<()> {
    let bucket = name.to_owned();
    let done: Withdrawn = request(cli.api.post(UNPUBLISH_PATH, &Withdrawal { bucket }))?;
    cli.print(&done, || match (done.changed, done.restores_block) {
        (false, _) => format!("bucket {name} has no website"),
        (true, false) => format!("withdrew the website of bucket {name}; its objects stay"),
        (true, true) => format!(
            "withdrew the website of bucket {name}, and blocked public policies again; its objects stay"
        ),
    })?;
    warn(&done.warnings);
    Ok(())
}

pub(super) fn warn(warnings: &[String]) {
    for warning in warnings {
        report_line(&format!("cairn: warning: {warning}"));
    }
}

impl Report {
    fn text(&self) -> String {
        let Site {
            bucket, url, index, ..
        } = &self.site;
        let (uploaded, published, can) = if self.is_published {
            ("uploaded", "published", "can now")
        } else {
            ("would upload", "would publish", "could")
        };
        let mut lines = Vec::new();
        if self.uploaded_files > 0 {
            let files = counted(self.uploaded_files, "file");
            lines.push(format!(
                "{uploaded} {files} ({})",
                Size(self.uploaded_bytes)
            ));
        }
        lines.push(format!("{published} bucket {bucket} at {url}"));
        let error = self.site.error.as_deref().unwrap_or("built-in");
        lines.push(format!("Index page: {index}. Error page: {error}."));
        lines.push(format!(
            "Everybody who reaches the server {can} read every object in the bucket without a key, also through the S3 API: the {} that it has now, and all later uploads.",
            counted(self.site.objects, "object")
        ));
        if self.site.has_other_statements {
            lines.push("The other statements of the bucket policy stay, and a Deny among them still applies.".to_owned());
        }
        if self.site.lifts_block {
            lines.push("This lifts the bucket's block of public policies.".to_owned());
        }
        lines.push(if is_local(url) {
            "This address works only on the server's own machine. For others, set website.domains, or name the bucket after the site's host."
        } else {
            "The host name of this address must point to the server in DNS."
        }.to_owned());
        lines.push(if self.is_published {
            format!("To undo this: cairn admin bucket unpublish {bucket}")
        } else {
            "Nothing was changed.".to_owned()
        });
        lines.join("\n")
    }
}
