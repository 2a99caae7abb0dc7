//! Changes of a bucket policy that open objects to everybody. The console and `cairn admin` store them, each with
//! the rights of its caller. A policy is JSON, and `null` if the bucket has none.

use cairn_policy::grants::escape;
use cairn_policy::policy::{Attachment, Policy};
use cairn_policy::public_access::PublicAccessBlock;
use cairn_types::name::BucketName;
use serde_json::{Value, json};

/// Version of the policy language that has variables, and so can escape wildcards.
pub const VERSION: &str = "2012-10-17";

/// Default name of the page that a website serves for a folder.
pub const INDEX: &str = "index.html";

/// `Sid` of a website's statement. The names of the `BLOCKS` that were lifted for it follow.
const SID: &str = "CairnWebsite";

/// `Sid` of a public folder's statement for which `BLOCKS` were lifted. Their names follow.
const FOLDER_SID: &str = "CairnPublic";

/// Members of the public access block that stand in the way of a public policy.
const BLOCKS: [&str; 2] = ["BlockPublicPolicy", "RestrictPublicBuckets"];

/// Reason why a statement cannot be added without a side effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    /// [`VERSION`] would turn plain text of the policy into a variable.
    #[error(
        "the bucket policy has an old Version, in which variables are plain text: change it to {VERSION} first"
    )]
    OldVersion,
    /// The public access block also holds back other statements.
    #[error(
        "this needs the public access block lifted, but then other public statements of the bucket policy would take effect too: remove them first; `cairn admin access BUCKET` lists who has access"
    )]
    DormantStatements,
}

/// Policy of a bucket, split into the statement of its website and the rest.
pub struct SitePolicy<'a> {
    bucket: &'a BucketName,
    /// `Sid` of the website's statement, if the policy has one.
    sid: Option<String>,
    /// Whether somebody has changed the website's statement.
    is_edited: bool,
    others: Value,
}

/// Settings with which everybody can read a website or a folder.
pub struct Opening {
    /// Policy with the public statement.
    pub policy: Value,
    /// Members of the public access block that must be off, by their names in S3.
    pub lifted: Vec<&'static str>,
}

/// Settings with which no statement of a policy is public.
pub struct Closing {
    /// Policy without the public statements.
    pub policy: Value,
    /// Statements that were public.
    pub removed: Vec<Value>,
    /// Members of the public access block that were lifted for those, by their names in S3.
    pub lifted: Vec<&'static str>,
}

impl<'a> SitePolicy<'a> {
    /// Finds the website's statement by its `Sid`.
    pub fn new(bucket: &'a BucketName, policy: &Value) -> Self {
        let (own, others) = split(policy, |statement| sid_after(SID, statement).is_some());
        let sid = own.first().and_then(|statement| sid_after(SID, statement));
        Self {
            bucket,
            sid: sid.map(str::to_owned),
            is_edited: sid.is_some_and(|sid| own != [site_statement(bucket, sid)]),
            others,
        }
    }

    /// Whether the policy has the statement of a website.
    pub const fn is_open(&self) -> bool {
        self.sid.is_some()
    }

    /// Whether [`Self::open`] would undo a change of the website's statement, such as an added condition.
    pub const fn is_edited(&self) -> bool {
        self.is_edited
    }

    /// Returns the policy without the website's statement.
    pub const fn others(&self) -> &Value {
        &self.others
    }

    /// Whether the policy is public even without the website's statement.
    pub fn has_public_others(&self) -> bool {
        is_public(self.bucket, &self.others)
    }

    /// Returns the settings that publish a bucket whose current block is `block`.
    ///
    /// # Errors
    /// See [`Obstacle`].
    pub fn open(&self, block: PublicAccessBlock) -> Result<Opening, Obstacle> {
        if block.restrict_public_buckets && self.has_public_others() {
            return Err(Obstacle::DormantStatements);
        }
        let lifted = blocks_to_lift(block, &self.lifted_blocks());
        let sid = [SID, &lifted.concat()].concat();
        let statement = site_statement(self.bucket, &sid);
        Ok(Opening {
            policy: with_statement(&self.others, statement)?,
            lifted,
        })
    }

    /// Returns the members of the block to switch on again when the website's statement is removed. There are none
    /// if that would also end the access that other statements grant.
    pub fn blocks_to_restore(&self) -> Vec<&'static str> {
        if self.has_public_others() {
            return Vec::new();
        }
        self.lifted_blocks()
    }

    fn lifted_blocks(&self) -> Vec<&'static str> {
        blocks_in(self.sid.as_deref().unwrap_or_default())
    }
}

/// Returns the policy with a statement that lets everybody read the objects under a prefix, but not list them.
///
/// # Errors
/// `OldVersion`.
pub fn with_public_prefix(
    policy: &Value,
    bucket: &BucketName,
    prefix: &str,
) -> Result<Value, Obstacle> {
    with_statement(policy, public_read(bucket, prefix))
}

/// Like [`with_public_prefix`], for a bucket whose current block is `block`. The statement remembers what is lifted.
///
/// # Errors
/// See [`Obstacle`].
pub fn open_prefix(
    policy: &Value,
    bucket: &BucketName,
    prefix: &str,
    block: PublicAccessBlock,
) -> Result<Opening, Obstacle> {
    let plain = public_read(bucket, prefix);
    let with_sid = |sid: &str| with_member(plain.clone(), "Sid", sid.into());
    let (own, others) = split(policy, |statement| {
        *statement == plain
            || sid_after(FOLDER_SID, statement).is_some_and(|sid| *statement == with_sid(sid))
    });
    if block.restrict_public_buckets && is_public(bucket, &others) {
        return Err(Obstacle::DormantStatements);
    }
    let lifted = blocks_to_lift(block, &remembered_blocks(&own));
    let statement = if lifted.is_empty() {
        plain.clone()
    } else {
        with_sid(&[FOLDER_SID, &lifted.concat()].concat())
    };
    let is_stored = own == std::slice::from_ref(&statement);
    Ok(Opening {
        policy: with_statement(if is_stored { policy } else { &others }, statement)?,
        lifted,
    })
}

/// Removes every statement that is public, whoever has written it.
pub fn close(policy: &Value, bucket: &BucketName) -> Closing {
    let (removed, others) = split(policy, |statement| {
        let alone = with_member(policy.clone(), "Statement", json!([statement]));
        is_public(bucket, &alone)
    });
    Closing {
        policy: others,
        lifted: remembered_blocks(&removed),
        removed,
    }
}

/// Returns `current` with the statements of `required` in place of all that are no denials; `None` if `current` has no
/// denial.
pub fn with_denials_of(required: &Value, current: &Value) -> Option<Value> {
    let (denials, _) = split(current, |statement| {
        statement
            .get("Effect")
            .is_some_and(|effect| effect == "Deny")
    });
    if denials.is_empty() {
        return None;
    }
    let all = [statements(required), &denials].concat();
    let is_unchanged = all.len() == statements(current).len()
        && all
            .iter()
            .all(|statement| statements(current).contains(statement));
    Some(if is_unchanged {
        current.clone()
    } else {
        with_member(current.clone(), "Statement", all.into())
    })
}

/// Whether a policy grants anything to everybody; `false` if it is not valid.
pub fn is_public(name: &BucketName, policy: &Value) -> bool {
    let attachment = Attachment::Bucket { name, is_lax: true };
    Policy::parse(policy.to_string().as_bytes(), attachment).is_ok_and(|policy| policy.is_public())
}

/// Returns a block with the named members of [`Opening::lifted`] set to `is_on`.
pub fn with_blocks(mut block: PublicAccessBlock, names: &[&str], is_on: bool) -> PublicAccessBlock {
    let members = [
        &mut block.block_public_policy,
        &mut block.restrict_public_buckets,
    ];
    for (name, member) in BLOCKS.iter().zip(members) {
        if names.contains(name) {
            *member = is_on;
        }
    }
    block
}

fn site_statement(bucket: &BucketName, sid: &str) -> Value {
    with_member(public_read(bucket, ""), "Sid", sid.into())
}

fn public_read(bucket: &BucketName, prefix: &str) -> Value {
    let objects = format!("arn:aws:s3:::{bucket}/{}*", escape(prefix));
    json!({"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": objects})
}

fn with_statement(policy: &Value, statement: Value) -> Result<Value, Obstacle> {
    let has_variables = policy.get("Version").is_some_and(|one| one == VERSION);
    if !has_variables && policy.to_string().contains("${") {
        return Err(Obstacle::OldVersion);
    }
    let mut all = statements(policy).to_vec();
    if !all.contains(&statement) {
        all.push(statement);
    }
    let current = with_member(policy.clone(), "Version", VERSION.into());
    Ok(with_member(current, "Statement", all.into()))
}

fn with_member(object: Value, name: &str, value: Value) -> Value {
    let mut members = match object {
        Value::Object(members) => members,
        _ => serde_json::Map::new(),
    };
    members.insert(name.to_owned(), value);
    members.into()
}

/// Returns the statements of a policy, which may have a single one in place of a list.
pub fn statements(policy: &Value) -> &[Value] {
    match policy.get("Statement") {
        None | Some(Value::Null) => &[],
        Some(Value::Array(statements)) => statements,
        Some(single) => std::slice::from_ref(single),
    }
}

/// Returns the selected statements, and the policy without them.
fn split(policy: &Value, is_selected: impl Fn(&Value) -> bool) -> (Vec<Value>, Value) {
    let (selected, others): (Vec<_>, Vec<_>) =
        statements(policy).iter().cloned().partition(is_selected);
    let others = if others.is_empty() {
        Value::Null
    } else if selected.is_empty() {
        policy.clone()
    } else {
        with_member(policy.clone(), "Statement", others.into())
    };
    (selected, others)
}

/// Returns the `Sid` of a statement if it consists of `start` and names of `BLOCKS`.
fn sid_after<'a>(start: &str, statement: &'a Value) -> Option<&'a str> {
    let sid = statement.get("Sid")?.as_str()?;
    let without = |rest: String, name: &&str| rest.replace(name, "");
    (BLOCKS.iter().fold(sid.to_owned(), without) == start).then_some(sid)
}

fn blocks_in(sid: &str) -> Vec<&'static str> {
    let names = BLOCKS.into_iter();
    names.filter(|name| sid.contains(name)).collect()
}

/// Returns the members of the block that were lifted for any of these statements.
fn remembered_blocks(statements: &[Value]) -> Vec<&'static str> {
    let sids = statements.iter().filter_map(|statement| {
        sid_after(SID, statement).or_else(|| sid_after(FOLDER_SID, statement))
    });
    blocks_in(&sids.collect::<String>())
}

/// Returns the members of the block that are on, or were lifted `earlier`.
fn blocks_to_lift(block: PublicAccessBlock, earlier: &[&str]) -> Vec<&'static str> {
    BLOCKS
        .into_iter()
        .zip([block.block_public_policy, block.restrict_public_buckets])
        .filter_map(|(name, is_set)| (is_set || earlier.contains(&name)).then_some(name))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bucket() -> BucketName {
        BucketName::parse("photos").unwrap()
    }

    #[test]
    fn statement_is_added_once_and_keeps_the_rest() {
        let policy = json!({"Id": "mine", "Statement": {"Sid": "old"}});
        let once = with_public_prefix(&policy, &bucket(), "a/").unwrap();
        assert_eq!(once["Id"], "mine");
        assert_eq!(once["Statement"][0]["Sid"], "old");
        assert_eq!(once["Statement"][1], public_read(&bucket(), "a/"));
        assert_eq!(with_public_prefix(&once, &bucket(), "a/").unwrap(), once);
    }

    #[test]
    fn plain_text_of_an_old_policy_does_not_become_a_variable() {
        let policy = json!({"Statement": {"Resource": "arn:aws:s3:::photos/${aws:username}"}});
        let added = with_public_prefix(&policy, &bucket(), "a/");
        assert_eq!(added, Err(Obstacle::OldVersion));
    }

    #[test]
    fn website_remembers_the_blocks_that_it_has_lifted() {
        let name = bucket();
        let closed = SitePolicy::new(&name, &Value::Null);
        let first = closed.open(PublicAccessBlock::ALL).unwrap();
        let lifted = with_blocks(PublicAccessBlock::ALL, &first.lifted, false);
        assert!(lifted.block_public_acls && !lifted.block_public_policy);
        let open = SitePolicy::new(&name, &first.policy);
        assert_eq!(open.open(lifted).unwrap().policy, first.policy);
        assert!(open.is_open() && open.others().is_null());
        let restored = with_blocks(lifted, &open.blocks_to_restore(), true);
        assert_eq!(restored, PublicAccessBlock::ALL);
    }

    #[test]
    fn folder_remembers_the_blocks_that_it_has_lifted_also_if_it_is_opened_again() {
        let name = bucket();
        let first = open_prefix(&Value::Null, &name, "a/", PublicAccessBlock::ALL).unwrap();
        let lifted = with_blocks(PublicAccessBlock::ALL, &first.lifted, false);
        for block in [PublicAccessBlock::ALL, lifted] {
            let again = open_prefix(&first.policy, &name, "a/", block).unwrap();
            assert_eq!(again.policy, first.policy);
        }
        let second = open_prefix(&first.policy, &name, "b/", lifted).unwrap();
        let closing = close(&second.policy, &name);
        assert!(closing.policy.is_null() && closing.removed.len() == 2);
        assert_eq!(closing.lifted, BLOCKS);
    }

    #[test]
    fn closing_removes_only_the_public_statements() {
        let everything = with_member(public_read(&bucket(), ""), "Action", "s3:*".into());
        let denial = with_member(public_read(&bucket(), "a/"), "Effect", "Deny".into());
        let user = json!({"AWS": "arn:aws:iam::000000000000:user/ann"});
        let personal = with_member(public_read(&bucket(), ""), "Principal", user);
        let policy = json!({"Version": VERSION, "Statement": [denial, everything, personal]});
        let closing = close(&policy, &bucket());
        assert_eq!(closing.removed, [everything]);
        assert_eq!(closing.policy["Statement"], json!([denial, personal]));
    }

    #[test]
    fn narrowed_statement_of_a_website_counts_as_edited() {
        let name = bucket();
        let closed = SitePolicy::new(&name, &Value::Null);
        let mut policy = closed.open(PublicAccessBlock::ALL).unwrap().policy;
        assert!(!closed.is_edited() && !SitePolicy::new(&name, &policy).is_edited());
        policy["Statement"][0]["Resource"] = "arn:aws:s3:::photos/public/*".into();
        assert!(SitePolicy::new(&name, &policy).is_edited());
    }

    #[test]
    fn block_that_holds_back_other_statements_is_not_lifted() {
        let name = bucket();
        let policy = with_public_prefix(&Value::Null, &name, "a/").unwrap();
        let opening = SitePolicy::new(&name, &policy).open(PublicAccessBlock::ALL);
        assert_eq!(opening.err(), Some(Obstacle::DormantStatements));
    }
}
