//! The path field: opens the object, the folder or the search that a typed path stands for.

use cairn_types::name::{BucketName, ObjectKey};
use percent_encoding::percent_decode_str;

use super::head::Lookup;
use super::listing;
use super::location::{Folder, Object};
use crate::response::redirect;
use crate::{Context, Link, PageError, Response, format, text};

pub(super) async fn open(context: &Context) -> Result<Response, PageError> {
    let path = bare_path(context.query("path"), context.s3_url());
    if path.is_empty() {
        return Ok(redirect(Link::to("")));
    }
    let (bucket, key) = path.split_once('/').unwrap_or((path.trim_end(), ""));
    let bucket = BucketName::parse(bucket).map_err(|cause| {
        PageError::invalid(text::objects::invalid_path(format::name(bucket), cause))
    })?;
    // Spaces at the end usually come from copying, but a key can have them.
    let mut keys = vec![key, key.trim_end()];
    keys.dedup();
    for key in keys {
        if let Some(link) = resolve(context, &bucket, key).await? {
            return Ok(redirect(link));
        }
    }
    Ok(redirect(
        Folder::new(bucket, "").link_at("objects", key.trim_end()),
    ))
}

/// Returns the page of the object with this key, or else that of the folder with this name.
async fn resolve(
    context: &Context,
    bucket: &BucketName,
    key: &str,
) -> Result<Option<Link>, PageError> {
    if key.is_empty() || key.ends_with('/') {
        return Ok(None);
    }
    let object = Object::new(bucket, key)?;
    let is_deleted = match Lookup::of(context, &object).await? {
        Lookup::Readable(_) | Lookup::CustomerKey => return Ok(Some(object.page())),
        Lookup::Denied => match listing::first(context, bucket, key).await? {
            Some(entry) if entry.key == key => return Ok(Some(object.page())),
            _ => false,
        },
        Lookup::DeleteMarker => true,
        Lookup::Missing => false,
    };
    let folder = Folder::new(bucket.clone(), &format!("{key}/"));
    if key.len() < ObjectKey::MAX_LEN
        && listing::first(context, bucket, &folder.prefix)
            .await?
            .is_some()
    {
        return Ok(Some(folder.page()));
    }
    Ok(is_deleted.then(|| object.page()))
}

/// Returns the `bucket/key` in an S3 URI, an ARN, a URL of this server's S3 address, or a path.
fn bare_path(typed: &str, s3_url: &str) -> String {
    let typed = typed.trim_start();
    if let Some(rest) = typed
        .strip_prefix(s3_url)
        .and_then(|rest| rest.strip_prefix('/'))
    {
        let path = rest.split_once('?').map_or(rest, |(path, _)| path);
        return percent_decode_str(path).decode_utf8_lossy().into_owned();
    }
    let starts = ["s3://", "S3://", "s3a://", "arn:aws:s3:::", "/"];
    starts
        .iter()
        .find_map(|start| typed.strip_prefix(start))
        .unwrap_or(typed)
        .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_url_is_decoded() {
        for (typed, path) in [
            (" s3://b//a%20?# ", "b//a%20?# "),
            ("arn:aws:s3:::b/k", "b/k"),
            ("/b/../k", "b/../k"),
            ("http://s3:9000/b/a%20+?versionId=1", "b/a +"),
        ] {
            assert_eq!(bare_path(typed, "http://s3:9000"), path);
        }
    }
}
