//! Ways to get an object back: from an earlier version, from behind delete markers, and from a cold tier.

use cairn_s3_client::{Condition, Head, PART_LEN_MAX, Request, Storage};

use super::listing::{self, Cursor};
use super::location::Object;
use crate::{Command, Context, PageError, Response, text};

/// Number of a key's newest versions among which `undelete` must find one that is no delete marker.
const UNDELETE_DEPTH: usize = 100;
/// Days for which an object from a cold tier stays readable.
pub(super) const RETRIEVAL_DAYS: u32 = 7;

/// `CopyObject` of a version onto its own key, with the equivalent command line.
pub(super) struct Rewrite {
    pub(super) request: Request,
    pub(super) command: Command,
}

impl Rewrite {
    /// Prepares a copy with the storage class and the encryption of its source, which S3 does not take over.
    pub(super) fn new(context: &Context, source: &Object, head: &Head) -> Result<Self, PageError> {
        if head.size() > PART_LEN_MAX {
            return Err(PageError::invalid(text::versions::too_large()));
        }
        let path = format!("{}/{}", source.bucket, source.key.as_str());
        let query = source
            .version
            .as_ref()
            .map_or_default(|id| format!("?versionId={id}"));
        let target = source.at(None);
        let storage = Storage {
            has_bucket_key: None,
            ..head.storage()
        };
        let request = target.address().put().copy_source(source.address());
        let mut command = target
            .command(context, "copy-object")
            .option("--copy-source", path + &query);
        for (option, value) in [
            ("--storage-class", &storage.class),
            ("--server-side-encryption", &storage.encryption),
            ("--ssekms-key-id", &storage.kms_key),
        ] {
            if let Some(value) = value {
                command = command.option(option, value);
            }
        }
        Ok(Self {
            request: request.storage(&storage),
            command,
        })
    }

    /// Prepares a copy that also keeps all metadata.
    async fn unchanged(context: &Context, source: &Object) -> Result<Self, PageError> {
        let head = source.head(context).await?;
        let mut copy = Self::new(context, source, &head)?;
        copy.request = copy.request.redirect(head.redirect());
        if let Some(location) = head.redirect() {
            copy.command = copy.command.option("--website-redirect-location", location);
        }
        Ok(copy)
    }
}

/// Makes a copy of the version in the field `source` the current one.
pub(super) async fn version(context: &Context) -> Result<Response, PageError> {
    let object = Object::of(context)?.at(None);
    let id = Object::version_in(context.field("source"))?;
    let id = id.ok_or_else(|| PageError::invalid(text::versions::invalid_id()))?;
    let copy = Rewrite::unchanged(context, &object.at(Some(id))).await?;
    context.s3(copy.request).await?;
    Ok(context.done(
        &object.page(),
        text::versions::restored(object.label()),
        copy.command,
    ))
}

/// Removes the delete markers that hide the newest version.
pub(super) async fn undelete(context: &Context) -> Result<Response, PageError> {
    let object = Object::of(context)?.at(None);
    let mut entries = listing::versions(context, &object, &Cursor::default(), UNDELETE_DEPTH)
        .await?
        .entries;
    let newest = entries
        .iter()
        .enumerate()
        .find(|(_, entry)| !entry.is_marker());
    let (marker_count, hidden) = match newest {
        None => return Err(PageError::conflict(text::versions::nothing_to_undelete())),
        Some((0, _)) => return Err(PageError::conflict(text::versions::not_deleted())),
        Some((index, entry)) => (index, object.at(entry.version.as_deref())),
    };
    entries.truncate(marker_count);
    let notice = text::versions::undeleted(object.label());
    // A concurrent write can take over the version id `null`, and would be deleted in place of the marker.
    if entries
        .iter()
        .any(|marker| marker.version.as_deref() == Some("null"))
    {
        let copy = Rewrite::unchanged(context, &hidden).await?;
        context.s3(copy.request.only_if(Condition::Absent)).await?;
        return Ok(context.done(&object.page(), notice, copy.command));
    }
    let mut commands = Vec::new();
    for entry in &entries {
        let marker = object.at(entry.version.as_deref());
        context.s3(marker.address().delete()).await?;
        commands.push(marker.command(context, "delete-object"));
    }
    Ok(context.done(
        &object.page(),
        notice,
        commands.into_iter().reduce(Command::and),
    ))
}

/// Requests a readable copy of an object in a cold tier.
pub(super) async fn retrieve(context: &Context) -> Result<Response, PageError> {
    let object = Object::of(context)?;
    context
        .s3(object.address().retrieve(RETRIEVAL_DAYS))
        .await?;
    let command = object
        .command(context, "restore-object")
        .option("--restore-request", format!("Days={RETRIEVAL_DAYS}"));
    Ok(context.done(&object.page(), text::object::retrieval_requested(), command))
}
