//! Actions and parameters that users, groups, roles, policies and providers share.

use cairn_identity::{IamRecord, Permissions, Transaction};
use cairn_s3::date::format_iso8601_seconds;
use cairn_s3::xml::writer::XmlWriter;
use cairn_types::time::Timestamp;

use super::pager::Pager;
use super::scope::Scope;
use super::{Result, attachments, tags};
use crate::query::{Alphabet, ErrorCode, QueryError, Reply, Rule, write_list};

pub(super) const DESCRIPTION: Rule = Rule::new(0, 1_000, Alphabet::Text);
const PATH: Rule = Rule::new(1, 512, Alphabet::Graphic);

/// Values of the parameters that filter by the kind of entity.
pub(super) const ENTITY_TYPES: &[&str] = &[
    "User",
    "Role",
    "Group",
    "LocalManagedPolicy",
    "AWSManagedPolicy",
];

/// Parameter that selects an existing entity.
pub(super) enum Selector {
    Name(&'static str),
    Arn(&'static str),
}

/// Kind of entity, as the API presents it.
pub(super) trait Resource: IamRecord {
    /// Word for the kind in the names of parameters and elements, such as `User` in `NewUserName`.
    const NOUN: &'static str;
    const SELECTOR: Selector;
    /// Length and characters of a name at a creation or renaming.
    const NAME: Rule = Rule::new(1, 128, Alphabet::NAME);

    /// Returns the id that responses show.
    fn public_id(&self) -> &str {
        &self.entity().id
    }

    /// Returns the id of the policy that is the permissions boundary.
    fn boundary(&self) -> Option<&str> {
        None
    }

    /// Returns a step that must come before the entity's deletion, such as "delete access keys".
    fn step_before_deletion(&self, _: &Scope<'_>) -> Option<&'static str> {
        None
    }

    /// Writes the elements of this kind that every description has.
    fn write_own_summary(&self, _: &Scope<'_>, _: &mut XmlWriter) {}

    /// Writes the elements of this kind that listings omit.
    fn write_own_details(&self, _: &Scope<'_>, _: &mut XmlWriter) {}
}

pub(super) fn get<R: Resource>(scope: &Scope<'_>) -> Result {
    Ok(describe(scope, scope.existing::<R>()?))
}

pub(super) fn list<R: Resource>(scope: &Scope<'_>) -> Result {
    let prefix = path_prefix(scope)?;
    let mut pager = Pager::new(scope.params)?;
    let page = pager.records(scope.directory, scope.account(), |record: &R| {
        record.entity().path.starts_with(prefix)
    });
    Ok(pager.reply(|xml| write_summaries(scope, xml, &format!("{}s", R::NOUN), page)))
}

pub(super) fn rename<R: Resource>(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let (path, name) = new_path_and_name::<R>(scope)?;
    edit(scope, transaction, |record: &mut R| {
        path.clone_into(&mut record.entity_mut().path);
        name.clone_into(&mut record.entity_mut().name);
        Ok(())
    })
}

pub(super) fn delete<R: Resource>(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let record = scope.existing::<R>()?;
    if let Some(step) = record.step_before_deletion(scope) {
        let message = format!("Cannot delete entity, must {step} first.");
        return Err(QueryError::new(ErrorCode::DeleteConflict, message));
    }
    transaction.delete(record)?;
    Ok(Reply::EMPTY)
}

/// Returns the step that removes the stored policies of an entity, if it has any. Grants end with their holder.
pub(super) fn step_for_policies(permissions: &Permissions) -> Option<&'static str> {
    let attached = (!permissions.attached.is_empty()).then_some("detach all policies");
    attached.or((!permissions.inline().is_empty()).then_some("delete inline policies"))
}

/// Changes the entity that the request selects.
pub(super) fn edit<R: Resource>(
    scope: &Scope<'_>,
    transaction: &mut Transaction<'_>,
    change: impl FnOnce(&mut R) -> Result<()>,
) -> Result {
    let mut record = scope.existing::<R>()?.clone();
    change(&mut record)?;
    transaction.put(record)?;
    Ok(Reply::EMPTY)
}

/// Creates an entity with the request's path and name, and describes it. `fill` sets its other fields.
pub(super) fn create<R: Resource>(
    scope: &Scope<'_>,
    transaction: &mut Transaction<'_>,
    fill: impl FnOnce(&mut R) -> Result<()>,
) -> Result {
    let (path, name) = path_and_name::<R>(scope)?;
    let mut record = transaction.create::<R>(scope.account(), name, path);
    fill(&mut record)?;
    let reply = describe(scope, &record);
    transaction.put(record)?;
    Ok(reply)
}

/// Adds an item to a list unless the list has it.
pub(super) fn insert(list: &mut Vec<String>, item: &str) {
    if !list.iter().any(|own| own == item) {
        list.push(item.to_owned());
    }
}

/// Returns the path and the name of a new entity.
pub(super) fn path_and_name<'a, R: Resource>(scope: &Scope<'a>) -> Result<(&'a str, &'a str)> {
    let name = scope
        .params
        .required(&format!("{}Name", R::NOUN), R::NAME)?;
    Ok((path(scope, "Path")?.unwrap_or("/"), name))
}

/// Returns the path and the name that an entity has after an update.
pub(super) fn new_path_and_name<'a, R: Resource>(scope: &Scope<'a>) -> Result<(&'a str, &'a str)> {
    let (old_path, old_name) = match scope.select::<R>()? {
        (_, Some(record)) => (record.entity().path.as_str(), record.entity().name.as_str()),
        (name, None) => ("/", name),
    };
    let name = scope
        .params
        .optional(&format!("New{}Name", R::NOUN), R::NAME)?;
    Ok((
        path(scope, "NewPath")?.unwrap_or(old_path),
        name.unwrap_or(old_name),
    ))
}

pub(super) fn path_prefix<'a>(scope: &Scope<'a>) -> Result<&'a str> {
    match scope.params.optional("PathPrefix", PATH)? {
        Some(prefix) if !prefix.starts_with('/') => {
            Err(QueryError::invalid("PathPrefix", "begin with /"))
        }
        prefix => Ok(prefix.unwrap_or("/")),
    }
}

fn path<'a>(scope: &Scope<'a>, parameter: &str) -> Result<Option<&'a str>> {
    match scope.params.optional(parameter, PATH)? {
        Some(path) if !path.starts_with('/') || !path.ends_with('/') || path == "//" => Err(
            QueryError::invalid(parameter, "be /, or a text between two slashes"),
        ),
        path => Ok(path),
    }
}

/// Builds a reply with the full description of an entity.
pub(super) fn describe<R: Resource>(scope: &Scope<'_>, record: &R) -> Reply {
    Reply::new(|xml| {
        xml.open(R::NOUN);
        write_details(scope, xml, record);
        xml.close(R::NOUN);
    })
}

pub(super) fn write_details<R: Resource>(scope: &Scope<'_>, xml: &mut XmlWriter, record: &R) {
    write_summary(scope, xml, record);
    record.write_own_details(scope, xml);
    attachments::write_boundary(scope, xml, record.boundary());
    if !record.entity().tags.is_empty() {
        tags::write(xml, &record.entity().tags);
    }
}

pub(super) fn write_summaries<R: Resource>(
    scope: &Scope<'_>,
    xml: &mut XmlWriter,
    name: &str,
    records: Vec<&R>,
) {
    write_list(xml, name, records, |xml, record| {
        write_summary(scope, xml, record);
    });
}

fn write_summary<R: Resource>(scope: &Scope<'_>, xml: &mut XmlWriter, record: &R) {
    xml.text("Path", &record.entity().path);
    write_name_and_id(xml, record);
    xml.text("Arn", &scope.directory.arn(record));
    write_time(xml, "CreateDate", record.entity().created_ms);
    record.write_own_summary(scope, xml);
}

pub(super) fn write_name_and_id<R: Resource>(xml: &mut XmlWriter, record: &R) {
    xml.text(&format!("{}Name", R::NOUN), &record.entity().name);
    xml.text(&format!("{}Id", R::NOUN), record.public_id());
}

pub(super) fn write_time(xml: &mut XmlWriter, name: &str, time_ms: u64) {
    xml.text(
        name,
        &format_iso8601_seconds(Timestamp::from_millis(time_ms)),
    );
}

pub(super) fn write_texts(
    xml: &mut XmlWriter,
    name: &str,
    texts: impl IntoIterator<Item: AsRef<str>>,
) {
    write_list(xml, name, texts, |xml, text| xml.characters(text.as_ref()));
}
