//! Actions on the inline policies of users, groups and roles. Case does not matter in their names.

use std::collections::BTreeMap;

use cairn_identity::{ManagedPolicy, PolicyHolder, Transaction};
use cairn_policy::ArnKind;
use cairn_policy::policy::Attachment;
use cairn_s3::xml::writer::XmlWriter;

use super::entities::{self, Resource};
use super::pager::Pager;
use super::scope::{Scope, no_such_entity};
use super::{Result, grants};
use crate::document;
use crate::query::Reply;

pub(super) fn put<R: Resource + PolicyHolder>(
    scope: &Scope<'_>,
    transaction: &mut Transaction<'_>,
) -> Result {
    let name = policy_name(scope)?;
    let attachment = if R::ARN_KIND == ArnKind::Role && scope.dialect.accepts_lax_policies() {
        Attachment::LaxIdentity
    } else {
        Attachment::Identity
    };
    let document = scope.document("PolicyDocument", attachment)?;
    entities::edit(scope, transaction, |holder: &mut R| {
        scope.require_unchanged(|replaced| {
            let mut present = grants::inline_policies(scope, holder.permissions());
            let (_, document) = take_requested(scope, &mut present).unwrap_or_default();
            replaced.matches(&document)
        })?;
        let mut policies = holder.permissions().inline();
        policies.retain(|own, _| !own.eq_ignore_ascii_case(name));
        let rest = if grants::is_policy(name) {
            grants::replace(scope, &mut holder.permissions_mut().grants, document)
        } else {
            Some(document)
        };
        policies.extend(rest.map(|document| (name.to_owned(), document)));
        holder.permissions_mut().set_inline(&policies);
        Ok(())
    })
}

pub(super) fn get<R: Resource + PolicyHolder>(scope: &Scope<'_>) -> Result {
    let holder = scope.existing::<R>()?;
    let mut policies = grants::inline_policies(scope, holder.permissions());
    let policy = take_requested(scope, &mut policies)?;
    Ok(Reply::new(|xml| {
        xml.text(&format!("{}Name", R::NOUN), &holder.entity().name);
        write(xml, policy);
    }))
}

pub(super) fn list<R: Resource + PolicyHolder>(scope: &Scope<'_>) -> Result {
    let policies = grants::inline_policies(scope, scope.existing::<R>()?.permissions());
    let mut pager = Pager::new(scope.params)?;
    let names = pager.items(policies.keys(), |name| name.to_ascii_lowercase());
    Ok(pager.reply(|xml| entities::write_texts(xml, "PolicyNames", names)))
}

pub(super) fn delete<R: Resource + PolicyHolder>(
    scope: &Scope<'_>,
    transaction: &mut Transaction<'_>,
) -> Result {
    entities::edit(scope, transaction, |holder: &mut R| {
        let permissions = holder.permissions_mut();
        let (name, _) = take_requested(scope, &mut grants::inline_policies(scope, permissions))?;
        if grants::is_policy(&name) {
            permissions.grants.clear();
        }
        let mut policies = permissions.inline();
        policies.remove(&name);
        permissions.set_inline(&policies);
        Ok(())
    })
}

pub(super) fn write(xml: &mut XmlWriter, (name, document): (String, String)) {
    xml.text("PolicyName", &name);
    document::write(xml, "PolicyDocument", &document);
}

fn policy_name<'a>(scope: &Scope<'a>) -> Result<&'a str> {
    scope.params.required("PolicyName", ManagedPolicy::NAME)
}

/// Removes the policy that the request names from `policies`. Returns its name and document.
fn take_requested(
    scope: &Scope<'_>,
    policies: &mut BTreeMap<String, String>,
) -> Result<(String, String)> {
    let name = policy_name(scope)?;
    let mut matching = policies.extract_if(.., |own, _| own.eq_ignore_ascii_case(name));
    matching
        .next()
        .ok_or_else(|| no_such_entity("inline policy", name))
}
