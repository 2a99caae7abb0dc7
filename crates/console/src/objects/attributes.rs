//! Tags and metadata of an object, which share one form of names and values.

use std::collections::BTreeMap;

use askama::Template;
use cairn_s3_client::{Condition, Head, USER_METADATA_PREFIX, is_metadata};
use http::{HeaderName, HeaderValue};
use serde_json::{Map, Value, json};

use super::head::{Facts, Pairs};
use super::location::Object;
use super::restore::Rewrite;
use super::rights::Rights;
use crate::settings::json::plain;
use crate::{Context, PageError, Response, edit, format, text};

/// Empty rows at the end of a form.
const SPARE_ROWS: usize = 2;
/// Maximum number of rows in a form. S3's own limits on tags and metadata are lower.
const ROWS_MAX: usize = 2048;

/// Card that shows tags or metadata, with the form that changes them.
#[derive(Template)]
#[template(path = "objects/editor.html")]
pub(super) struct Editor<'a> {
    context: &'a Context,
    object: &'a Object,
    route: &'static str,
    title: &'static str,
    hint: &'static str,
    /// Label of the button that opens the form; `None` if the person may only read.
    edit: Option<&'static str>,
    stored: Pairs,
}

pub(super) fn metadata_editor<'a>(
    context: &'a Context,
    object: &'a Object,
    head: &Head,
    may_edit: bool,
) -> Editor<'a> {
    Editor {
        context,
        object,
        route: "object-metadata",
        title: text::attributes::metadata(),
        hint: text::attributes::metadata_hint(),
        edit: may_edit.then_some(text::attributes::edit_metadata()),
        stored: head.decoded_metadata(),
    }
}

/// Returns the card for tags; `None` if the person may not read them.
pub(super) async fn tag_editor<'a>(
    context: &'a Context,
    rights: &Rights<'_>,
    object: &'a Object,
) -> Result<Option<Editor<'a>>, PageError> {
    if !rights.on_object("s3:GetObjectTagging", object).await {
        return Ok(None);
    }
    let may_edit = rights.on_object("s3:PutObjectTagging", object).await;
    Ok(tags(context, object).await?.map(|stored| Editor {
        context,
        object,
        route: "object-tags",
        title: text::attributes::tags(),
        hint: text::attributes::tags_hint(),
        edit: may_edit.then_some(text::attributes::edit_tags()),
        stored,
    }))
}

/// Returns an object's tags; `None` if the person may not read them.
pub(super) async fn tags(context: &Context, object: &Object) -> Result<Option<Pairs>, PageError> {
    let tags = context.client()?.tags(object.address()).await;
    match tags.map_err(PageError::from) {
        Ok(tags) => Ok(Some(tags)),
        Err(error) if error.is_denied() => Ok(None),
        Err(error) => Err(error),
    }
}

pub(super) async fn save_tags(context: &Context) -> Result<Response, PageError> {
    let object = Object::of(context)?;
    let stored = tags(context, &object)
        .await?
        .ok_or_else(PageError::denied)?;
    let pairs = submitted(context, &stored)?;
    let pairs: Vec<_> = pairs
        .iter()
        .map(|(key, value)| (key.as_str(), value.as_str()))
        .collect();
    context.s3(object.address().put_tags(&pairs)).await?;
    let set: Vec<_> = pairs
        .iter()
        .map(|(key, value)| json!({ "Key": key, "Value": value }))
        .collect();
    let command = object
        .command(context, "put-object-tagging")
        .option("--tagging", json!({ "TagSet": set }));
    Ok(context.done(&object.page(), text::attributes::tags_saved(), command))
}

/// Replaces the current object by a copy with other metadata.
pub(super) async fn save_metadata(context: &Context) -> Result<Response, PageError> {
    let object = Object::of(context)?.at(None);
    let head = object.head(context).await?;
    let copy = Rewrite::new(context, &object, &head)?;
    let mut command = copy.command.option("--metadata-directive", "REPLACE");
    let mut metadata = BTreeMap::new();
    let mut user_defined = Map::new();
    for (name, value) in &submitted(context, &head.decoded_metadata())? {
        let header = header_name(name);
        if header.parse::<HeaderName>().is_err()
            || HeaderValue::from_bytes(value.as_bytes()).is_err()
        {
            return Err(PageError::invalid(text::attributes::invalid_header(
                format::name(name),
            )));
        }
        if let Some(name) = header.strip_prefix(USER_METADATA_PREFIX) {
            user_defined.insert(name.to_owned(), value.as_str().into());
        } else {
            command = command.option(&format!("--{}", header.trim_start_matches("x-amz-")), value);
        }
        if metadata.insert(header, value.clone()).is_some() {
            return Err(PageError::invalid(text::attributes::repeated(name)));
        }
    }
    // The conditions keep the copy from replacing an object that is written in the meantime.
    let request = copy
        .request
        .replacing_metadata()
        .metadata(&metadata)
        .only_if(Condition::Matches(head.etag()))
        .only_if_source_matches(Some(head.etag()));
    context.s3(request).await?;
    let command = command.option("--metadata", Value::Object(user_defined));
    Ok(context.done(&object.page(), text::attributes::metadata_saved(), command))
}

impl Editor<'_> {
    fn base(&self) -> String {
        edit::base_of(self.context, self.route, &document(&self.stored))
    }

    /// Returns the rows of the form: the typed ones after an error, otherwise the stored ones.
    fn rows(&self) -> Vec<(&str, &str)> {
        let mut rows: Vec<_> = if self.context.error_of(self.route).is_some() {
            typed(self.context).take(ROWS_MAX).collect()
        } else {
            self.stored
                .iter()
                .map(|(name, value)| (name.as_str(), value.as_str()))
                .collect()
        };
        rows.extend([("", ""); SPARE_ROWS]);
        rows
    }
}

/// Returns `stored` with the changes of the submitted form.
fn submitted(context: &Context, stored: &Pairs) -> Result<Pairs, PageError> {
    let mut rows = Map::new();
    for (name, value) in typed(context) {
        if rows.len() == ROWS_MAX {
            return Err(PageError::invalid(text::attributes::too_many()));
        }
        if name.trim().is_empty() {
            return Err(PageError::invalid(text::attributes::nameless()));
        }
        if rows.insert(name.to_owned(), value.into()).is_some() {
            return Err(PageError::invalid(text::attributes::repeated(name)));
        }
    }
    let wanted = edit::apply(context, &Value::Object(rows), &document(stored))?;
    let pairs = wanted.as_object().into_iter().flatten();
    Ok(pairs
        .map(|(name, value)| (name.clone(), plain(value)))
        .collect())
}

fn typed(context: &Context) -> impl Iterator<Item = (&str, &str)> {
    let rows = context
        .fields("name")
        .into_iter()
        .zip(context.fields("value"));
    rows.filter(|row| *row != ("", ""))
}

fn document(pairs: &Pairs) -> Value {
    pairs.iter().cloned().collect()
}

/// Returns the header for a typed name. All but the stored standard headers become user-defined metadata, so that
/// no row can change the meaning of the request.
fn header_name(typed: &str) -> String {
    let name = typed.trim().to_ascii_lowercase();
    if is_metadata(&name) {
        name
    } else {
        format!("{USER_METADATA_PREFIX}{name}")
    }
}
