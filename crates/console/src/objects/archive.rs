//! Download of a folder or a selection as one ZIP file.
//!
//! The objects are listed first, so the response has a `Content-Length`. After a later failure it ends short of
//! that length and without the archive's directory, which a browser detects behind any proxy.

mod names;
mod zip;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_admin::listener::PageBody;
use cairn_gateway::Continuation;
use cairn_runtime::slots::{Slot, Slots};
use cairn_s3_client::ByteStream;
use cairn_types::name::BucketName;
use flate2::Crc;
use futures::future::try_join_all;
use futures::{TryFutureExt, TryStreamExt, stream};
use http::{HeaderValue, StatusCode, header};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use tokio::task::coop::consume_budget;

use self::names::Names;
use self::zip::Member;
use super::item::Item;
use super::links::attachment;
use super::listing::{ENTRIES_MAX, Entry};
use super::location::{Folder, Object};
use super::rights::Rights;
use super::selection::{self, Walk};
use crate::{Context, PageError, Response, format, response, text};

/// Limits on the objects of an archive and on the bytes of their keys, which stay in memory for its directory.
const MEMBERS_MAX: usize = 100_000;
const KEYS_LEN_MAX: usize = 16 << 20;
/// Archives that a process sends at a time: half of the fewest connections that browsers get.
const ARCHIVES_MAX: usize = 8;
const ARCHIVES_PER_USER_MAX: u32 = 2;
/// Objects that are tried before the response begins, while a page can still show the reason for a failure.
const PROBES_MAX: usize = 200;
const PARALLEL_PROBES: usize = 16;
/// Attempts to open an object while the cluster is unavailable or a rate limit applies.
const ATTEMPTS_MAX: usize = 20;
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Contents of a ZIP file. A response carries them as an extension, which the router turns into its body.
pub(crate) struct Archive {
    bucket: BucketName,
    /// Keys with their members.
    members: Vec<(String, Member)>,
    /// Records after the directory.
    end: Bytes,
    _slot: Slot,
}

/// Position in an archive that is being sent.
struct Download {
    context: Context,
    archive: Arc<Archive>,
    /// Rest of the current object, and the checksum of the bytes before.
    reading: Option<(ByteStream, Crc)>,
    /// CRC-32 of each finished member.
    checksums: Vec<u32>,
    /// Number of records that have been sent after the last member.
    records: usize,
}

/// Sends the selection in the form of a POST, and otherwise the whole folder.
pub(super) async fn download(context: &Context) -> Result<Response, PageError> {
    let folder = &Folder::of(context)?;
    let items = if context.is_post() {
        selection::current_items(context, folder)?
    } else {
        vec![Item::Folder {
            prefix: folder.prefix.clone(),
            with_versions: false,
        }]
    };
    let claimant = context.session()?.signer.claimant();
    let slot = context.state().archive_slots.try_take(&claimant);
    let slot = slot.ok_or_else(|| {
        let message = text::archive::busy(ARCHIVES_MAX, ARCHIVES_PER_USER_MAX);
        PageError::new(StatusCode::TOO_MANY_REQUESTS, message)
    })?;
    let entries = list(context, folder, &items).await?;
    check_readable(context, &folder.bucket, &entries).await?;
    let mut names = Names::default();
    let mut members = Vec::with_capacity(entries.len());
    let mut offset = 0;
    let mut directory_len = 0;
    for entry in entries {
        let len = entry.size.unwrap_or_default();
        let member = Member {
            name: names.assign(folder.relative(&entry.key), len),
            modified: entry.modified.unwrap_or_else(|| context.now()),
            len,
            offset,
        };
        offset = member.end();
        directory_len += member.directory_record(0).len() as u64;
        members.push((entry.key, member));
        consume_budget().await;
    }
    let end = zip::end(members.len() as u64, offset, directory_len);
    let disposition = HeaderValue::try_from(attachment(&file_name(folder, &items)));
    let mut response = response::with_type("application/zip", "");
    let headers = response.headers_mut();
    headers.insert(
        header::CONTENT_LENGTH,
        (offset + directory_len + end.len() as u64).into(),
    );
    headers.insert(
        header::CONTENT_DISPOSITION,
        disposition.map_err(PageError::internal)?,
    );
    // Otherwise nginx fills a temporary file, and then stops reading for longer than the write timeout.
    headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    let archive = Archive {
        bucket: folder.bucket.clone(),
        members,
        end,
        _slot: slot,
    };
    response.extensions_mut().insert(Arc::new(archive));
    Ok(response)
}

/// Creates the slots for archives in progress.
pub(crate) fn archive_slots() -> Slots {
    Slots::new(ARCHIVES_MAX, ARCHIVES_PER_USER_MAX)
}

impl Archive {
    /// Returns a body that reads one object after the other as the person, no faster than it is sent.
    pub(crate) fn into_body(self: Arc<Self>, context: Context) -> PageBody {
        let download = Box::new(Download {
            context,
            archive: self,
            reading: None,
            checksums: Vec::new(),
            records: 0,
        });
        let frames = stream::try_unfold(download, |mut download| async move {
            consume_budget().await;
            match download.next_bytes().await {
                Ok(bytes) => Ok(bytes.map(|bytes| (Frame::data(bytes), download))),
                Err(error) => {
                    let Archive {
                        bucket, members, ..
                    } = &*download.archive;
                    let key = members
                        .get(download.checksums.len())
                        .map(|(key, _)| format::name(key));
                    tracing::warn!(%bucket, key, %error, "aborted a ZIP download");
                    Err(error)
                }
            }
        });
        StreamBody::new(frames).boxed_unsync()
    }
}

impl Download {
    async fn next_bytes(&mut self) -> io::Result<Option<Bytes>> {
        let Archive {
            bucket,
            members,
            end,
            ..
        } = &*self.archive;
        let Some((key, member)) = members.get(self.checksums.len()) else {
            let index = self.records;
            self.records += 1;
            return Ok(match members.get(index).zip(self.checksums.get(index)) {
                Some(((_, member), crc)) => Some(member.directory_record(*crc)),
                None => (index == members.len()).then(|| end.clone()),
            });
        };
        let Some((body, crc)) = &mut self.reading else {
            let response = open(&self.context, bucket, key).await;
            let response = response.map_err(|error| io::Error::other(error.to_string()))?;
            let len = response.headers().get(header::CONTENT_LENGTH);
            if len != Some(&HeaderValue::from(member.len)) {
                return Err(io::Error::other(
                    "the object has changed since the download began",
                ));
            }
            self.reading = Some((response.into_body(), Crc::new()));
            return Ok(Some(member.header()));
        };
        if let Some(bytes) = body.try_next().await? {
            crc.update(&bytes);
            return Ok(Some(bytes));
        }
        let crc = crc.sum();
        self.checksums.push(crc);
        self.reading = None;
        Ok(Some(member.descriptor(crc)))
    }
}

async fn open(
    context: &Context,
    bucket: &BucketName,
    key: &str,
) -> Result<http::Response<ByteStream>, PageError> {
    let client = context.client()?;
    let object = cairn_s3_client::Object::new(bucket.as_str(), key);
    let continuation = Continuation(Arc::clone(&context.session()?.signer));
    let attempt = || {
        let request = object.get().extension(continuation.clone());
        client.download(request).err_into::<PageError>()
    };
    for _ in 1..ATTEMPTS_MAX {
        match attempt().await {
            Err(error) if error.status() == StatusCode::SERVICE_UNAVAILABLE => {}
            result => return result,
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    attempt().await
}

/// Returns all objects of the items with their sizes, sorted by key.
async fn list(context: &Context, folder: &Folder, items: &[Item]) -> Result<Vec<Entry>, PageError> {
    let mut walk = Walk::default();
    let mut entries = Vec::new();
    let mut keys_len = 0;
    while !walk.is_finished(items) {
        for mut entry in walk.next_batch(context, folder, items, ENTRIES_MAX).await? {
            if entry.size.is_none() {
                let head = Object::new(&folder.bucket, &entry.key)?.head(context).await;
                let head = head.map_err(|error| unreadable(&entry.key, error))?;
                entry.size = Some(head.size());
                entry.modified = head.modified();
            }
            if !entry.represents(folder) {
                keys_len += entry.key.len();
                entries.push(entry);
            }
        }
        if entries.len() > MEMBERS_MAX || keys_len > KEYS_LEN_MAX {
            let message =
                text::archive::too_many(format::count(MEMBERS_MAX), format::size(KEYS_LEN_MAX));
            return Err(PageError::invalid(message));
        }
    }
    if entries.is_empty() {
        return Err(PageError::not_found(text::archive::empty()));
    }
    entries.sort_unstable_by(|left, right| left.key.cmp(&right.key));
    entries.dedup_by(|left, right| left.key == right.key);
    Ok(entries)
}

/// Tries up to `PROBES_MAX` objects, first those that the policies alone do not let the person read.
async fn check_readable(
    context: &Context,
    bucket: &BucketName,
    entries: &[Entry],
) -> Result<(), PageError> {
    let rights = Rights::of(context, bucket).await?;
    let mut probed = Vec::new();
    for entry in entries {
        if !rights.on_key("s3:GetObject", &entry.key, None) {
            probed.push(entry);
        }
        consume_budget().await;
    }
    probed.extend(entries.iter().take(PROBES_MAX));
    probed.truncate(PROBES_MAX);
    for batch in probed.chunks(PARALLEL_PROBES) {
        try_join_all(batch.iter().map(|entry| probe(context, bucket, &entry.key))).await?;
    }
    Ok(())
}

async fn probe(context: &Context, bucket: &BucketName, key: &str) -> Result<(), PageError> {
    let object = Object::new(bucket, key)?;
    match object.head(context).await {
        Ok(head) if object.is_archived(context, &head).await => Err(unreadable(
            key,
            PageError::conflict(text::object::archived()),
        )),
        Ok(head) if head.storage().encryption.as_deref() == Some("aws:kms") => {
            probe_kms_key(context, &object).await
        }
        // A failure of the server may have passed when the object is read.
        Err(error) if error.status().is_client_error() => Err(unreadable(key, error)),
        _ => Ok(()),
    }
}

/// Reads the first byte of an object, because its headers need no permission on its KMS key.
async fn probe_kms_key(context: &Context, object: &Object) -> Result<(), PageError> {
    match context.s3(object.address().probe()).await {
        Err(error) if error.is_denied() => Err(unreadable(object.key.as_str(), error)),
        _ => Ok(()),
    }
}

fn unreadable(key: &str, error: PageError) -> PageError {
    let message = text::archive::unreadable(format::name(key), &error);
    error.with_message(message)
}

/// Names the archive after its only item, or else after the folder.
fn file_name(folder: &Folder, items: &[Item]) -> String {
    let path = match items {
        [item] => item.path(),
        _ => &folder.prefix,
    };
    let name = path.rsplit('/').find(|name| !name.is_empty());
    format::name(name.unwrap_or(folder.bucket.as_str())) + ".zip"
}
