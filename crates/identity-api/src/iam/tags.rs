//! Actions on the tags of users, roles, policies and providers.
//!
//! Case does not matter in keys, because conditions cannot distinguish `aws:ResourceTag/a` from `…/A`.

use std::collections::BTreeSet;

use cairn_identity::{Tag, Transaction};
use cairn_policy::context::fold_case;
use cairn_s3::xml::writer::XmlWriter;

use super::Result;
use super::entities::{self, Resource};
use super::pager::Pager;
use super::scope::Scope;
use crate::query::{ErrorCode, QueryError, write_list};

pub(super) fn add<R: Resource>(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    scope.params.require_list("Tags")?;
    entities::edit(scope, transaction, |record: &mut R| {
        add_requested(scope, record)
    })
}

pub(super) fn remove<R: Resource>(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    scope.params.require_list("TagKeys")?;
    let keys = scope
        .params
        .tag_keys()?
        .into_iter()
        .map(fold_case)
        .collect();
    entities::edit(scope, transaction, |record: &mut R| {
        remove_keys(record, &keys);
        Ok(())
    })
}

pub(super) fn list<R: Resource>(scope: &Scope<'_>) -> Result {
    let tags = &scope.existing::<R>()?.entity().tags;
    let keys: BTreeSet<_> = tags.iter().map(|tag| tag.key.clone()).collect();
    let mut pager = Pager::new(scope.params)?;
    let keys = pager.items(keys, String::clone);
    let page = keys
        .iter()
        .flat_map(|key| tags.iter().filter(move |tag| tag.key == *key));
    Ok(pager.reply(|xml| write(xml, page)))
}

/// Adds the tags of the request to an entity. They replace tags with the same keys.
pub(super) fn add_requested<R: Resource>(scope: &Scope<'_>, record: &mut R) -> Result<()> {
    let tags = requested(scope)?;
    let keys: BTreeSet<_> = tags.iter().map(|tag| fold_case(&tag.key)).collect();
    if keys.len() < tags.len() && !scope.dialect.accepts_repeated_tag_keys() {
        let message = "Duplicate tag keys found. Tag keys are case insensitive.";
        return Err(QueryError::new(ErrorCode::InvalidInput, message));
    }
    remove_keys(record, &keys);
    record.entity_mut().tags.extend(tags);
    Ok(())
}

pub(super) fn requested(scope: &Scope<'_>) -> Result<Vec<Tag>> {
    let tag = |(key, value)| Tag::new(key, value);
    Ok(scope.params.tags()?.into_iter().map(tag).collect())
}

pub(super) fn write<'a>(xml: &mut XmlWriter, tags: impl IntoIterator<Item = &'a Tag>) {
    write_list(xml, "Tags", tags, |xml, tag| {
        xml.text("Key", &tag.key);
        xml.text("Value", &tag.value);
    });
}

fn remove_keys<R: Resource>(record: &mut R, keys: &BTreeSet<String>) {
    let tags = &mut record.entity_mut().tags;
    tags.retain(|tag| !keys.contains(&fold_case(&tag.key)));
}
