//! Pinned buckets and folders. A cookie stores them for each person of a browser.

use cairn_types::name::BucketName;
use sha2::{Digest, Sha256};

use crate::link::{decode, encode_path};
use crate::objects::Folder;
use crate::response::redirect;
use crate::{Context, Link, PageError, Response, text};

/// Maximum length of the cookie's value in bytes. Browsers send the cookie with every request.
const COOKIE_LEN_MAX: usize = 1000;
const SEPARATOR: &str = "|";

/// Returns the person's pins, without malformed ones.
pub(crate) fn read(context: &Context) -> Vec<Folder> {
    let cookie = context.cookie(&cookie_name(context)).unwrap_or_default();
    let parse = |pin: &str| {
        let (bucket, prefix) = pin.split_once('/')?;
        Some(Folder::new(
            BucketName::parse(bucket).ok()?,
            &decode(prefix).ok()?,
        ))
    };
    cookie.split(SEPARATOR).filter_map(parse).collect()
}

pub(super) async fn add(context: &Context) -> Result<Response, PageError> {
    let folder = Folder::of(context)?;
    if !context.may_list(&folder.bucket, &folder.prefix).await {
        return Err(PageError::denied());
    }
    let mut response = redirect(folder.page());
    let mut pins = read(context);
    pins.push(folder);
    pins.sort_by_key(Folder::path);
    pins.dedup_by_key(|pin| pin.path());
    let cookie = cookie_value(&pins);
    if cookie.len() > COOKIE_LEN_MAX {
        return Err(PageError::invalid(text::buckets::too_many_pins()));
    }
    context.set_preference(&mut response, &cookie_name(context), &cookie);
    Ok(response)
}

pub(super) async fn remove(context: &Context) -> Result<Response, PageError> {
    let folder = Folder::of(context)?;
    let back = if context.is_checked("from-start") {
        Link::to("")
    } else {
        folder.page()
    };
    let mut response = redirect(back);
    retain(context, &mut response, |pin| pin.path() != folder.path());
    Ok(response)
}

/// Removes the pins for which `keep` returns false.
pub(super) fn retain(context: &Context, response: &mut Response, keep: impl Fn(&Folder) -> bool) {
    let mut pins = read(context);
    pins.retain(keep);
    context.set_preference(response, &cookie_name(context), &cookie_value(&pins));
}

fn cookie_name(context: &Context) -> String {
    format!(
        "cairn-pins-{:.8}",
        hex::encode(Sha256::digest(context.person_name()))
    )
}

fn cookie_value(pins: &[Folder]) -> String {
    let paths: Vec<_> = pins.iter().map(|pin| encode_path(&pin.path())).collect();
    paths.join(SEPARATOR)
}
