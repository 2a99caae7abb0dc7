//! Translates requests into S3 calls, and responses into outcomes.

use std::fmt::Write;
use std::net::Ipv4Addr;
use std::ops::Range;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use http::Response;

use crate::calls::{Call, element, elements, header};
use crate::cluster::Cluster;
use crate::history::{Action, Condition, Lock, Outcome, Request, Version, content};

/// Length of every part except the last, the least that S3 allows.
pub(super) const PART_LEN: usize = 5 << 20;

/// Sends a request. Its number poses as the client's address, which the feed records with each change.
pub(super) async fn send(cluster: &Cluster, number: u32, request: &Request) -> Result<Outcome> {
    let call = match call_for(cluster, request).await {
        Ok(call) => call.header("x-forwarded-for", &Ipv4Addr::from(number).to_string()),
        Err(error) => {
            return Ok(Outcome::Refused(format!(
                "before the completion: {error:#}"
            )));
        }
    };
    let call = match &request.condition {
        Condition::Always => call,
        Condition::IfAbsent => call.header("if-none-match", "*"),
        Condition::IfMatch(etag) => call.header("if-match", &format!("\"{etag}\"")),
    };
    match call.send(cluster).await {
        Ok(response) => outcome_of(&request.action, &response),
        Err(error) => Ok(Outcome::Unknown(format!("{error:#}"))),
    }
}

async fn call_for(cluster: &Cluster, request: &Request) -> Result<Call> {
    let bucket = request.bucket.name();
    let key = &request.key;
    let path = request.path();
    let of_version = |id: &Option<String>| {
        id.as_ref()
            .map_or_else(|| path.clone(), |id| format!("{path}?versionId={id}"))
    };
    Ok(match &request.action {
        Action::Put { len, lock } => {
            let call = Call::new("PUT", &path).body(content(*len));
            match lock {
                None => call,
                Some(Lock::LegalHold) => call.header("x-amz-object-lock-legal-hold", "ON"),
                Some(Lock::Retention) => {
                    call.header("x-amz-object-lock-mode", "COMPLIANCE").header(
                        "x-amz-object-lock-retain-until-date",
                        "2031-01-01T00:00:00Z",
                    )
                }
            }
        }
        Action::Complete { len } => upload_parts(cluster, &path, content(*len)).await?,
        Action::Copy { from } => {
            Call::new("PUT", &path).header("x-amz-copy-source", &format!("{bucket}/{from}"))
        }
        Action::Rename { from } => {
            Call::new("PUT", &format!("{path}?renameObject=")).header("x-amz-rename-source", from)
        }
        Action::Delete { version } => Call::new("DELETE", &of_version(version)),
        Action::SetLegalHold { version, is_on } => {
            let status = if *is_on { "ON" } else { "OFF" };
            Call::new("PUT", &format!("{path}?legal-hold=&versionId={version}"))
                .body(format!("<LegalHold><Status>{status}</Status></LegalHold>"))
        }
        Action::Get {
            version,
            range: None,
        } => Call::new("GET", &of_version(version)),
        Action::Get {
            version,
            range: Some(range),
        } => Call::new("GET", &of_version(version))
            .header("range", &format!("bytes={}-{}", range.start, range.end - 1)),
        Action::List { limit } => Call::new(
            "GET",
            &format!("/{bucket}?list-type=2&max-keys={limit}&start-after={key}"),
        ),
        Action::ListVersions => Call::new("GET", &format!("/{bucket}?versions=&prefix={key}")),
    })
}

/// Creates an upload with its parts, and returns the call that completes it.
async fn upload_parts(cluster: &Cluster, path: &str, body: Bytes) -> Result<Call> {
    let created = Call::new("POST", &format!("{path}?uploads="))
        .text(cluster)
        .await?;
    let target = format!("{path}?uploadId={}", element(&created, "UploadId")?);
    let mut parts = String::new();
    for (number, part) in (1..).zip(body.chunks(PART_LEN)) {
        let call = Call::new("PUT", &format!("{target}&partNumber={number}"));
        let response = call.body(body.slice_ref(part)).send(cluster).await?;
        let etag = header(&response, "etag").context(response.status())?;
        write!(
            parts,
            "<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"
        )?;
    }
    Ok(Call::new("POST", &target).body(format!(
        "<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>"
    )))
}

fn outcome_of(action: &Action, response: &Response<Bytes>) -> Result<Outcome> {
    if let (Action::Get { range, .. }, true) = (action, response.status().is_success()) {
        return verify_read(range.clone(), response).map(Outcome::Read);
    }
    let xml = str::from_utf8(response.body())?;
    // A slow copy or completion reports its error after the status 200.
    if !response.status().is_success() || xml.contains("<Error>") {
        let code = element(xml, "Code")?;
        let message = element(xml, "Reason")
            .or_else(|_| element(xml, "Message"))?
            .to_owned();
        return Ok(match code {
            // The last one is for a version that is a delete marker.
            "NoSuchKey" | "NoSuchVersion" | "MethodNotAllowed" => Outcome::NotFound,
            "PreconditionFailed" => Outcome::ConditionFailed,
            "AccessDenied" => Outcome::Locked,
            "InvalidRange"
            | "ConditionalRequestConflict"
            | "OperationAborted"
            | "RequestTimeout" => Outcome::Refused(message),
            "ServiceUnavailable" | "SlowDown" => match header(response, "x-cairn-effect") {
                Some("none") => Outcome::Refused(message),
                _ => Outcome::Unknown(message),
            },
            "InternalError" if header(response, "x-cairn-effect") != Some("none") => {
                Outcome::Unknown(message)
            }
            _ => bail!("{code}: {message}"),
        });
    }
    Ok(match action {
        Action::List { .. } => {
            let object = |row| {
                Ok((
                    element(row, "Key")?.to_owned(),
                    element(row, "Size")?.parse()?,
                ))
            };
            Outcome::Objects(
                elements(xml, "Contents")
                    .into_iter()
                    .map(object)
                    .collect::<Result<_>>()?,
            )
        }
        Action::ListVersions => {
            let rows = elements(xml, "Key")
                .into_iter()
                .zip(elements(xml, "VersionId"));
            Outcome::Versions(
                rows.map(|(key, id)| (key.to_owned(), id.to_owned()))
                    .collect(),
            )
        }
        _ => Outcome::Written,
    })
}

fn verify_read(range: Option<Range<usize>>, response: &Response<Bytes>) -> Result<Version> {
    let len = match header(response, "content-range").and_then(|text| text.split_once('/')) {
        Some((_, total)) => total.parse()?,
        None => response.body().len(),
    };
    let range = range.map_or(0..len, |range| range.start..range.end.min(len));
    ensure!(
        content(len).get(range) == Some(response.body()),
        "the body has wrong bytes"
    );
    Ok(Version {
        id: header(response, "x-amz-version-id")
            .unwrap_or("null")
            .to_owned(),
        len,
        etag: header(response, "etag").map(|etag| etag.trim_matches('"').to_owned()),
    })
}
