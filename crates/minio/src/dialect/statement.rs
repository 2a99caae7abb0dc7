//! Translation of one statement, which can become several.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::budget::Budget;
use super::resources::{Paths, Resources, has_buckets_of, has_objects_of};
use super::source::{ARN_PREFIX, Changes, Conditions, Statement, TranslateError};
use super::{actions, conditions};

/// Canned ACLs that give others no access. Many clients send one with each upload.
const PRIVATE_ACLS: [&str; 2] = ["bucket-owner-full-control", "private"];

/// Returns the statements that take the place of `source`.
pub(super) fn translate(
    source: &Statement,
    budget: &Budget,
    changes: &mut Changes,
) -> Result<Vec<Value>, TranslateError> {
    let outside_s3 = actions::outside_s3(source, changes)?;
    let Some(conditions) = conditions::translate(source, changes)? else {
        return Ok(Vec::new());
    };
    let mut writer = StatementWriter {
        source,
        budget,
        changes,
        statements: Vec::new(),
    };
    if source.has_all_actions() && source.is_denial {
        if !source.covers_server() {
            writer
                .changes
                .rewritten("a denial of the action * applies to all resources");
        }
        writer.add(&["*"].into(), ("Resource", json!("*")), &conditions);
        let on_upload = conditions::for_uploads(&conditions)?;
        if on_upload != conditions {
            writer.add(
                &["s3:PutObject"].into(),
                ("Resource", json!("*")),
                &on_upload,
            );
        }
        return Ok(writer.statements);
    }
    if source.has_all_actions() && !source.covers_server() {
        writer
            .changes
            .differs("the action * allows S3 on its resources; on MinIO it allows everything");
    }
    if !outside_s3.is_empty() {
        writer
            .changes
            .rewritten("actions outside S3 have the resource *");
    }
    writer.add_s3(&conditions)?;
    writer.add(&outside_s3, ("Resource", json!("*")), &conditions);
    Ok(writer.statements)
}

/// Returns the statements for the actions of S3 in `source`, with conditions that are translated already.
pub(super) fn translate_s3(
    source: &Statement,
    conditions: &Conditions,
    budget: &Budget,
    changes: &mut Changes,
) -> Result<Vec<Value>, TranslateError> {
    // Only the check for unknown actions is needed.
    actions::outside_s3(source, changes)?;
    let mut writer = StatementWriter {
        source,
        budget,
        changes,
        statements: Vec::new(),
    };
    writer.add_s3(conditions)?;
    Ok(writer.statements)
}

/// Collector of the statements for one statement of MinIO.
struct StatementWriter<'a> {
    source: &'a Statement,
    budget: &'a Budget,
    changes: &'a mut Changes,
    statements: Vec<Value>,
}

impl StatementWriter<'_> {
    fn add_s3(&mut self, conditions: &Conditions) -> Result<(), TranslateError> {
        let source = self.source;
        let mut listed = actions::of_s3(source, self.changes);
        if listed.is_empty() {
            return Ok(());
        }
        let resources = Resources::translate(source, self.changes)?;
        if resources.buckets.is_empty() && !source.resources.is_negated {
            listed.retain(|action| actions::is_on_objects(action));
        }
        if source.is_denial {
            actions::report_denial(source, |action| listed.contains(action), self.changes);
        }
        let on_upload = conditions::for_uploads(conditions)?;
        let is_upload_apart = on_upload != *conditions && listed.remove("s3:PutObject");
        if is_upload_apart {
            self.changes
                .rewritten("s3:ExistingObjectTag is s3:RequestObjectTag in uploads");
            self.add_on(&["s3:PutObject"].into(), &resources.objects, &on_upload);
        }
        // Cairn's further actions, such as those on ACLs, give nothing new to whoever may set the bucket's policy.
        let keeps_wildcard = actions::covers_s3(source)
            && !is_upload_apart
            && (source.is_denial
                || (has_buckets_of(source, source, self.budget) && !resources.buckets.is_empty()));
        if !listed.iter().all(|action| actions::is_on_objects(action)) {
            for bucket in resources.buckets.difference(&resources.objects) {
                self.changes.rewritten(format!(
                    "added the bucket {bucket} to the pattern of its objects"
                ));
            }
        }
        if let Some(paths) = resources.merged().filter(|_| keeps_wildcard) {
            if source.has_all_actions() || source.actions.is_negated {
                self.changes
                    .rewritten("* and NotAction do not reach IAM, STS or SNS");
            }
            self.add_on(&["s3:*"].into(), &paths, conditions);
            if source.is_denial && !has_objects_of(source, source, self.budget) {
                self.deny_object_acls(&resources, conditions);
            }
            return Ok(());
        }
        self.add_list(&listed, &resources, conditions);
        if !source.is_denial && source.principals.is_some() {
            // A bucket policy cannot have the conditions that limit these further grants to uploads.
            if source.covers("s3:PutObject") {
                self.changes
                    .differs("uploads and copies with tags or an ACL need permissions for those");
            }
            return Ok(());
        }
        if !source.is_denial
            && source.covers("s3:GetObject")
            && !source.covers("s3:GetObjectTagging")
        {
            self.allow_copying_tags(&resources.objects, conditions);
        }
        if source.is_denial && source.covers("s3:PutBucketPolicy") {
            self.deny_object_acls(&resources, conditions);
        } else if !source.is_denial && source.covers("s3:PutObject") {
            self.allow_upload_headers(&resources.objects, &on_upload);
        }
        Ok(())
    }

    /// Adds one statement with these actions, or one for buckets and one for objects.
    fn add_list(
        &mut self,
        listed: &BTreeSet<&str>,
        resources: &Resources,
        conditions: &Conditions,
    ) {
        let written = &self.source.actions;
        if written.is_negated
            || written
                .patterns
                .iter()
                .any(|action| action.contains(['*', '?']))
        {
            self.changes
                .rewritten("wildcards and NotAction are lists of the actions that MinIO has");
        }
        let (on_objects, on_buckets): (BTreeSet<&str>, _) = listed
            .iter()
            .partition(|action| actions::is_on_objects(action));
        if let Some(paths) = resources.merged().filter(|_| !on_buckets.is_empty()) {
            self.add_on(listed, &paths, conditions);
        } else {
            self.add_on(&on_buckets, &resources.buckets, conditions);
            self.add_on(&on_objects, &resources.objects, conditions);
        }
    }

    fn allow_copying_tags(&mut self, paths: &Paths, conditions: &Conditions) {
        self.changes
            .rewritten("s3:GetObject includes copying an object's tags");
        let is_copy = conditions::with(conditions, "Bool", "s3:ObjectCreationOperation", &["true"]);
        self.add_on(
            &["s3:GetObjectTagging", "s3:GetObjectVersionTagging"].into(),
            paths,
            &is_copy,
        );
    }

    /// Allows the headers of an upload that need no permission on MinIO.
    fn allow_upload_headers(&mut self, paths: &Paths, conditions: &Conditions) {
        self.changes
            .rewritten("s3:PutObject includes uploads with tags or a private ACL");
        self.changes
            .differs("uploads with a public ACL are denied, except in imported buckets");
        let is_private =
            conditions::with(conditions, "StringEquals", "s3:x-amz-acl", &PRIVATE_ACLS);
        self.add_on(&["s3:PutObjectAcl"].into(), paths, &is_private);
        if !self.source.covers("s3:PutObjectTagging") {
            self.changes
                .differs("a multipart upload with tags needs s3:PutObjectTagging");
        }
        let is_new = conditions::with(conditions, "Bool", "s3:ObjectCreationOperation", &["true"]);
        self.add_on(&["s3:PutObjectTagging"].into(), paths, &is_new);
    }

    /// Keeps whoever may not open a bucket by its policy from opening its objects by their ACLs.
    fn deny_object_acls(&mut self, resources: &Resources, conditions: &Conditions) {
        let paths: Paths = resources
            .buckets
            .iter()
            .map(|bucket| format!("{bucket}/*"))
            .collect();
        if !paths.is_empty() || self.source.resources.is_negated {
            self.changes
                .rewritten("a denial of s3:PutBucketPolicy includes ACLs that share objects");
        }
        let is_shared =
            conditions::with(conditions, "StringNotEquals", "s3:x-amz-acl", &PRIVATE_ACLS);
        self.add_on(
            &["s3:PutObjectAcl", "s3:PutObjectVersionAcl"].into(),
            &paths,
            &is_shared,
        );
    }

    /// Adds a statement about `paths`, or about all other resources if the source has `NotResource`.
    fn add_on(&mut self, actions: &BTreeSet<&str>, paths: &Paths, conditions: &Conditions) {
        let arns = paths.iter().map(|path| format!("{ARN_PREFIX}{path}"));
        let resources = match (self.source.resources.is_negated, paths.is_empty()) {
            (false, true) => return,
            (false, false) => ("Resource", arns.collect()),
            (true, true) => ("Resource", json!("*")),
            (true, false) => ("NotResource", arns.collect()),
        };
        self.add(actions, resources, conditions);
    }

    fn add(&mut self, actions: &BTreeSet<&str>, resources: (&str, Value), conditions: &Conditions) {
        if actions.is_empty() {
            return;
        }
        let effect = if self.source.is_denial {
            "Deny"
        } else {
            "Allow"
        };
        let condition = (!conditions.is_empty()).then(|| ("Condition", json!(conditions)));
        let elements = [
            ("Effect", json!(effect)),
            ("Action", json!(actions)),
            resources,
        ];
        let elements = elements.into_iter().chain(condition);
        let elements: Map<_, _> = elements
            .map(|(name, value)| (name.to_owned(), value))
            .collect();
        self.statements.push(elements.into());
    }
}
