//! Table of the grants of a bucket or of a person, with everything else that gives access, and the forms that
//! take each of them away.

use std::collections::{BTreeMap, BTreeSet};

use askama::Template;
use cairn_access_admin::grants::{
    Access, AccessSource, Grant, Holder, Level, OtherAccess, Person, PersonKind, Right,
};
use cairn_identity::{DEFAULT_ACCOUNT, Directory};
use cairn_types::name::BucketName;
use serde_json::Value;

use super::grants;
use super::policy::{POLICY, statements};
use super::principals::is_named_in;
use crate::objects::Rights;
use crate::settings::sections::all_of;
use crate::{Context, Link, PageError, people, text};

/// Maximum number of grants in the table, and of other rows.
const ROWS_MAX: usize = 1_000;

/// Maximum number of rows that are repeated after a removal.
const REMAINING_MAX: usize = 10;

#[derive(Template)]
#[template(path = "access/list.html")]
pub(crate) struct AccessList<'a> {
    context: &'a Context,
    view: View,
    /// Page that shows the list, to which its forms return.
    page: Link,
    grants: Vec<Row>,
    others: Vec<Row>,
    omitted: usize,
    /// Labels of rights, each with the people who have it on the object in the query.
    answers: Vec<(&'static str, String)>,
    remaining: Option<Remaining>,
    has_hidden: bool,
    is_incomplete: bool,
    has_object_acls: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum View {
    Person,
    /// A bucket or a folder.
    Folder,
    Object,
}

/// Form that takes away the access of a row.
pub(crate) struct Removal {
    pub(crate) action: Link,
    /// Value of the field `item`.
    pub(crate) item: String,
    pub(crate) question: String,
}

struct Row {
    who: Person,
    page_of_who: Option<Link>,
    bucket: String,
    place: String,
    rights: String,
    reason: String,
    page_of_reason: Option<Link>,
    is_conditional: bool,
    /// Cause that cancels a grant, or a part of it.
    obstacle: Option<String>,
    removal: Option<Removal>,
    /// Command that removes access for which the console has no form.
    command: Option<String>,
}

/// Access that somebody still has to a bucket after a removal.
struct Remaining {
    name: String,
    place: String,
    ways: Vec<String>,
}

/// Builder of rows, which reads the rules of each bucket once.
struct Rows<'a> {
    context: &'a Context,
    directory: &'a Directory,
    view: View,
    /// Policies by bucket; `None` if the person may not change one.
    changeable: BTreeMap<String, Option<Value>>,
}

impl<'a> AccessList<'a> {
    pub(crate) async fn new(
        context: &'a Context,
        access: &Access,
        view: View,
        page: Link,
    ) -> Result<Self, PageError> {
        let directory = context.services().identities.current().await?;
        let mut rows = Rows {
            context,
            directory: &directory,
            view,
            changeable: BTreeMap::new(),
        };
        let mut grants = Vec::new();
        for grant in access.grants.iter().take(ROWS_MAX) {
            grants.push(rows.of_grant(grant).await);
        }
        let mut others = Vec::new();
        for other in access.others.iter().take(ROWS_MAX) {
            others.push(rows.of_other(other).await);
        }
        Ok(Self {
            context,
            view,
            page,
            omitted: access.grants.len() + access.others.len() - grants.len() - others.len(),
            grants,
            others,
            answers: match view {
                View::Object => answers(access),
                View::Person | View::Folder => Vec::new(),
            },
            remaining: Remaining::requested(context, access),
            has_hidden: access.has_hidden,
            is_incomplete: access.is_incomplete,
            has_object_acls: access.has_object_acls,
        })
    }

    /// Returns the page that a removal leads to, which shows what still lets the row's person in.
    fn back(&self, row: &Row) -> Link {
        let page = self.page.clone();
        page.with("removed", &row.who.arn).with("from", &row.bucket)
    }

    fn groups(&self) -> [(&'static str, &[Row]); 2] {
        [
            (text::access_list::grants(), self.grants.as_slice()),
            (text::access_list::others(), self.others.as_slice()),
        ]
    }
}

impl Row {
    fn is_public(&self) -> bool {
        self.who.kind == PersonKind::Everybody
    }

    fn name(&self) -> String {
        name_of(&self.who)
    }
}

impl Remaining {
    /// Finds the access of the person and the bucket in the query. The name comes from the query too, so that a
    /// link reveals nothing about an ARN.
    fn requested(context: &Context, access: &Access) -> Option<Self> {
        let arn = context.optional("removed")?;
        let bucket =
            BucketName::parse(context.optional("bucket").or(context.optional("from"))?).ok()?;
        let applies = |who: &Person, name: &str, can: &[Right]| {
            (who.arn == arn || who.kind == PersonKind::Everybody)
                && name == bucket.as_str()
                && !can.is_empty()
                && !who.is_suspended
        };
        let of_grants = (access.grants.iter())
            .filter(|grant| applies(&grant.who, &grant.bucket, &grant.can))
            .map(|grant| {
                text::access_list::way(grant_reason(grant), rights(&grant.can), grant.path())
            });
        let of_others = (access.others.iter())
            .filter(|other| applies(&other.who, &other.bucket, &other.can))
            .map(|other| {
                let mut reason = other_reason(&other.source);
                if other.who.kind == PersonKind::Everybody {
                    reason = text::access_list::for_everybody(reason);
                }
                text::access_list::way(reason, rights(&other.can), place(other, View::Person))
            });
        Some(Self {
            name: arn.rsplit('/').next()?.to_owned(),
            place: format!("{bucket}/{}", super::requested_path(context)),
            ways: of_others.chain(of_grants).take(REMAINING_MAX).collect(),
        })
    }
}

impl Rows<'_> {
    async fn of_grant(&mut self, grant: &Grant) -> Row {
        let context = self.context;
        let action = match grant.who.kind {
            PersonKind::Role => "iam:DeleteRolePolicy",
            _ => "iam:DeleteUserPolicy",
        };
        let may_remove = grants::may(context, action, &grant.who.arn).await
            || self.changeable_policy(&grant.bucket).await.is_some();
        let path = grant.path();
        let removal = Removal {
            action: Link::to("remove-grant")
                .with("bucket", &grant.bucket)
                .with("folder", &grant.folder),
            item: String::new(),
            question: text::access_list::confirm_remove(&grant.who, &path),
        };
        Row {
            who: grant.who.clone(),
            page_of_who: self.page_of(&grant.who).await,
            bucket: grant.bucket.clone(),
            place: match (self.view, path.split_once('/')) {
                (View::Person, _) | (_, None) => path.clone(),
                (_, Some((_, ""))) => text::settings::all_objects().to_owned(),
                (_, Some((_, folder))) => folder.to_owned(),
            },
            rights: rights(&grant.can),
            reason: grant_reason(grant).to_owned(),
            page_of_reason: None,
            is_conditional: false,
            obstacle: lock_out_of(&grant.who).or_else(|| grant.obstacle.clone()),
            removal: may_remove.then_some(removal),
            command: None,
        }
    }

    async fn of_other(&mut self, other: &OtherAccess) -> Row {
        let context = self.context;
        let OtherAccess { who, source, .. } = other;
        let mut page_of_reason = people::page_of_policy(context, who, source).await;
        let mut removal = people::removal_of_policy(context, who, source).await;
        if let AccessSource::BucketPolicy { statement, .. } = source {
            let bucket = BucketName::parse(&other.bucket).ok();
            let elsewhere = bucket.filter(|_| self.view == View::Person);
            page_of_reason = elsewhere.map(|bucket| POLICY.link(&bucket));
            removal = self.removal_from_statement(other, *statement).await;
        }
        Row {
            who: who.clone(),
            page_of_who: self.page_of(who).await,
            bucket: other.bucket.clone(),
            place: place(other, self.view),
            rights: rights(if who.is_suspended {
                &[]
            } else {
                other.can.as_slice()
            }),
            reason: other_reason(source),
            page_of_reason,
            is_conditional: other.is_conditional,
            obstacle: lock_out_of(who).or_else(|| other.obstacle.clone()),
            removal,
            command: other
                .removal
                .clone()
                .filter(|_| matches!(source, AccessSource::Acl)),
        }
    }

    /// Returns `None` for a statement that names an account or everybody. Its editor shows whom a change affects.
    async fn removal_from_statement(
        &mut self,
        other: &OtherAccess,
        index: usize,
    ) -> Option<Removal> {
        let directory = self.directory;
        let holder = Holder::find(directory, DEFAULT_ACCOUNT, &other.who.arn)?;
        let policy = self.changeable_policy(&other.bucket).await?;
        let statement = statements(policy).get(index)?;
        is_named_in(holder, statement, directory).then(|| Removal {
            action: Link::to("stop-sharing").with("bucket", &other.bucket),
            item: crate::settings::json::digest(statement),
            question: text::access_list::confirm_stop(&other.who, &other.bucket),
        })
    }

    async fn changeable_policy(&mut self, bucket: &str) -> Option<&Value> {
        if !self.changeable.contains_key(bucket) {
            let name = BucketName::parse(bucket).ok()?;
            let rights = Rights::of(self.context, &name).await.ok();
            let policy = rights
                .filter(Rights::may_give_access)
                .and_then(|rights| rights.policy());
            self.changeable.insert(bucket.to_owned(), policy);
        }
        self.changeable.get(bucket)?.as_ref()
    }

    async fn page_of(&self, who: &Person) -> Option<Link> {
        match self.view {
            View::Person => None,
            View::Folder | View::Object => people::page_of(self.context, who).await,
        }
    }
}

fn answers(access: &Access) -> Vec<(&'static str, String)> {
    let of_grants = access.grants.iter().map(|grant| (&grant.who, &grant.can));
    let of_others = access.others.iter().map(|other| (&other.who, &other.can));
    let rows: Vec<_> = of_grants.chain(of_others).collect();
    let names = |right| -> BTreeSet<_> {
        let having = rows
            .iter()
            .filter(|(who, can)| can.contains(&right) && !who.is_suspended);
        having.map(|(who, _)| name_of(who)).collect()
    };
    let mut deleting = names(Right::Delete);
    let only_versions = &names(Right::DeleteVersions) - &deleting;
    deleting.extend(only_versions.iter().map(text::access_list::only_versions));
    let holders = |names: BTreeSet<String>| {
        if names.is_empty() {
            return text::access_list::nobody().to_owned();
        }
        all_of(names)
    };
    vec![
        (text::access_list::can_read(), holders(names(Right::Read))),
        (text::access_list::can_write(), holders(names(Right::Write))),
        (text::access_list::can_delete(), holders(deleting)),
    ]
}

fn lock_out_of(who: &Person) -> Option<String> {
    who.is_suspended.then(|| text::lock_out::badge().to_owned())
}

fn name_of(who: &Person) -> String {
    match who.kind {
        PersonKind::Everybody => text::access_list::everybody().to_owned(),
        PersonKind::Root => text::access_list::root().to_owned(),
        _ => who.to_string(),
    }
}

fn rights(can: &[Right]) -> String {
    let words: Vec<_> = can.iter().map(ToString::to_string).collect();
    if words.is_empty() {
        return text::access_list::nothing().to_owned();
    }
    words.join(", ")
}

fn place(other: &OtherAccess, view: View) -> String {
    let describe = |path: &String| {
        let is_folder = path == "*" || path.ends_with("/*");
        let path = path.strip_suffix('*').filter(|_| is_folder).unwrap_or(path);
        match (view, path) {
            (View::Person, _) => format!("{}/{path}", other.bucket),
            (_, "") => text::settings::all_objects().to_owned(),
            _ => path.to_owned(),
        }
    };
    all_of(other.paths.iter().map(describe))
}

const fn grant_reason(grant: &Grant) -> &'static str {
    match grant.level {
        Level::Read => text::access_list::read_grant(),
        Level::Write => text::access_list::write_grant(),
    }
}

fn other_reason(source: &AccessSource) -> String {
    let policy = |name: &str, group: Option<&String>| match group {
        Some(group) => text::access_list::by_group(name, group),
        None => text::access_list::by_policy(name),
    };
    match source {
        AccessSource::Root => text::access_list::by_root().to_owned(),
        AccessSource::Owner => text::access_list::by_ownership().to_owned(),
        AccessSource::Acl => text::access_list::by_acl().to_owned(),
        AccessSource::InlinePolicy { name, group } => policy(name, group.as_ref()),
        AccessSource::ManagedPolicy { arn, group } => {
            policy(arn.rsplit('/').next().unwrap_or(arn), group.as_ref())
        }
        AccessSource::BucketPolicy { sid: Some(sid), .. } => text::access_list::by_statement(sid),
        AccessSource::BucketPolicy { .. } => text::access::policy().to_owned(),
    }
}
