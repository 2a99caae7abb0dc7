//! The switch that changes a bucket's website, its policy and its public access block together.
//!
//! The page shows a `Plan`, and the same plan is carried out unless the bucket's settings have changed since.

use askama::Template;
use cairn_access_admin::buckets::public::{INDEX, SitePolicy};
use serde_json::{Value, json};

use super::policy::POLICY;
use crate::settings::json::set;
use crate::settings::sections::public_access::SECTION as BLOCK;
use crate::settings::sections::website::{Configuration, SECTION as WEBSITE};
use crate::settings::sections::{Section, all_of};
use crate::settings::store::{Stored, changed_meanwhile};
use crate::{Command, Context, Document, Link, PageError, Response, text};

#[derive(Template)]
#[template(path = "access/website.html")]
pub(crate) struct WebsiteToggle<'a> {
    context: &'a Context,
    link: Link,
    epoch: u64,
    is_on: bool,
    url: Option<String>,
    /// Mismatch between the website and the access of visitors.
    warning: Option<&'static str>,
    offers: Vec<Offer>,
}

struct Offer {
    /// Value of the field `switch`.
    position: &'static str,
    label: &'static str,
    plan: Result<Plan, PageError>,
}

#[derive(Default)]
struct Plan {
    /// Settings with their new documents, in the order in which they are saved.
    changes: Vec<(&'static Section, Stored, Value)>,
    effects: Vec<String>,
    /// Members of the public access block that are off afterwards.
    lifted: Vec<&'static str>,
    /// Description of the objects that are public afterwards.
    exposure: Option<String>,
}

impl<'a> WebsiteToggle<'a> {
    pub(crate) async fn new(context: &'a Context, website: &Stored) -> Result<Self, PageError> {
        let bucket = &website.bucket;
        let rights = context.bucket_rights(bucket).await?;
        let is_on = !website.document.is_null();
        let is_closed =
            is_on && !rights.is_public() && !Configuration::read(&website.document).redirects_all();
        let is_left_open = !is_on && SitePolicy::new(bucket, &super::policy::of(&rights)).is_open();
        let mut offers = Vec::new();
        if !is_on || is_closed {
            offers.push(Offer {
                position: "on",
                label: if is_on {
                    text::website::make_public()
                } else {
                    text::website::turn_on()
                },
                plan: Plan::on(context, website).await,
            });
        }
        if is_on || is_left_open {
            offers.push(Offer {
                position: "off",
                label: if is_on {
                    text::website::turn_off()
                } else {
                    text::website::withdraw()
                },
                plan: Plan::off(context, website).await,
            });
        }
        offers.retain(|offer| !offer.plan.as_ref().is_err_and(PageError::is_denied));
        Ok(Self {
            context,
            link: WEBSITE.link(bucket),
            epoch: rights.settings().epoch.get(),
            is_on,
            url: context.services().gateway.website_url(bucket.as_str()),
            warning: is_closed
                .then_some(text::website::closed())
                .or(is_left_open.then_some(text::website::left_open())),
            offers,
        })
    }
}

pub(crate) async fn submit(context: &Context) -> Result<Response, PageError> {
    let bucket = context.bucket()?;
    let website = WEBSITE.store.read(context, &bucket).await?;
    let (plan, result) = match context.field("switch") {
        "on" => (
            Plan::on(context, &website).await?,
            text::website::turned_on(),
        ),
        _ => (
            Plan::off(context, &website).await?,
            text::website::turned_off(),
        ),
    };
    let epoch = context.bucket_rights(&bucket).await?.settings().epoch;
    if context.field("epoch").parse() != Ok(epoch.get()) {
        return Err(changed_meanwhile());
    }
    let mut saved = Vec::new();
    let mut commands = Vec::new();
    for (earlier, (section, stored, document)) in (0..).zip(plan.changes) {
        match section
            .store
            .save(context, &stored.after_own_changes(earlier), &document)
            .await
        {
            Ok(command) => commands.push(command),
            Err(error) => {
                if saved.contains(&BLOCK.title) && restore_block(context, &plan.lifted).await {
                    saved.retain(|title| *title != BLOCK.title);
                }
                if saved.is_empty() {
                    return Err(error);
                }
                let message = text::website::partly_saved(all_of(saved), section.title, &error);
                return Err(error.with_message(message));
            }
        }
        saved.push(section.title);
    }
    let notice = format!("{result} {}", plan.exposure.unwrap_or_default());
    Ok(context.done(
        &WEBSITE.link(&bucket),
        notice.trim_end(),
        commands.into_iter().reduce(Command::and),
    ))
}

/// Switches members of the block on again, because no statement remembers them. Returns whether that was done.
async fn restore_block(context: &Context, names: &[&str]) -> bool {
    let mut plan = Plan::default();
    if plan.set_blocks(context, names, true).await.is_err() {
        return false;
    }
    let Some((section, stored, document)) = plan.changes.pop() else {
        return false;
    };
    section
        .store
        .save(context, &stored, &document)
        .await
        .is_ok()
}

impl Plan {
    /// Changes the policy last, because the block would refuse it. So nothing is public after a failure.
    async fn on(context: &Context, website: &Stored) -> Result<Self, PageError> {
        let bucket = &website.bucket;
        let mut plan = Self::default();
        let policy = POLICY.store.read(context, bucket).await?;
        let site = SitePolicy::new(bucket, &policy.document);
        let rights = context.bucket_rights(bucket).await?;
        let opening = site.open(rights.iam_facts().public_access)?;
        if website.document.is_null() {
            let document = json!({"IndexDocument": {"Suffix": INDEX}});
            plan.add(
                context,
                &WEBSITE,
                website,
                document,
                text::website::serves_index(INDEX),
            )
            .await?;
        }
        plan.set_blocks(context, &opening.lifted, false).await?;
        plan.lifted = opening.lifted;
        plan.add(
            context,
            &POLICY,
            &policy,
            opening.policy,
            text::website::adds_statement(),
        )
        .await?;
        if !site.others().is_null() {
            plan.effects
                .push(text::website::keeps_statements().to_owned());
        }
        plan.exposure = Some(text::website::exposure(bucket));
        Ok(plan)
    }

    /// Restores the block before the statement that remembers it goes. Changes the website last, so that one which
    /// appears to be off has lost its statement.
    async fn off(context: &Context, website: &Stored) -> Result<Self, PageError> {
        let bucket = &website.bucket;
        let mut plan = Self::default();
        let policy = POLICY.store.read(context, bucket).await?;
        let site = SitePolicy::new(bucket, &policy.document);
        match plan
            .set_blocks(context, &site.blocks_to_restore(), true)
            .await
        {
            Err(error) if error.is_denied() => plan
                .effects
                .push(text::website::block_stays_lifted().to_owned()),
            result => result?,
        }
        plan.add(
            context,
            &POLICY,
            &policy,
            site.others().clone(),
            text::website::removes_statement(),
        )
        .await?;
        plan.add(
            context,
            &WEBSITE,
            website,
            Value::Null,
            text::website::removes_configuration(),
        )
        .await?;
        let rights = context.bucket_rights(bucket).await?;
        let facts = rights.iam_facts();
        if site.has_public_others() && !facts.public_access.restrict_public_buckets {
            plan.exposure = Some(text::website::stays_public().to_owned());
        } else if facts.ownership.has_acls() && !facts.public_access.ignore_public_acls {
            plan.exposure = Some(text::website::acls_stay().to_owned());
        }
        Ok(plan)
    }

    async fn set_blocks(
        &mut self,
        context: &Context,
        names: &[&str],
        is_set: bool,
    ) -> Result<(), PageError> {
        if names.is_empty() {
            return Ok(());
        }
        let stored = BLOCK.store.read(context, &context.bucket()?).await?;
        let mut document = stored.document.clone();
        for name in names {
            set(&mut document, &format!("/{name}"), is_set.into());
        }
        let effect = if is_set {
            text::website::restores_block()
        } else {
            text::website::lifts_block()
        };
        self.add(context, &BLOCK, &stored, document, effect).await
    }

    /// Appends a change unless `document` is stored already. Fails if the person may not make it.
    async fn add(
        &mut self,
        context: &Context,
        section: &'static Section,
        stored: &Stored,
        document: Value,
        effect: impl Into<String>,
    ) -> Result<(), PageError> {
        if document == stored.document {
            return Ok(());
        }
        let is_allowed = if document.is_null() {
            section.store.may_remove(context, &stored.bucket).await
        } else {
            section.store.may_change(context, &stored.bucket).await
        };
        if !is_allowed {
            return Err(PageError::denied());
        }
        self.changes.push((section, stored.clone(), document));
        self.effects.push(effect.into());
        Ok(())
    }
}
