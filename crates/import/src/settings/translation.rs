//! Changes that give a bucket here the settings of its source. Does no I/O.

use std::collections::BTreeSet;

use cairn_runtime::command_line_note::CommandLineNote;
use cairn_s3::dialect::Dialect;
use cairn_s3::encryption::BucketEncryption;
use cairn_s3::error::S3Error;
use cairn_s3::input::{default_retention, tags_of_bucket};
use cairn_s3::notification::Rule;
use cairn_s3::xml::Element;
use cairn_s3::xml::cors::{parse_cors, write_cors};
use cairn_s3::xml::encryption::parse_encryption;
use cairn_s3::xml::lock::parse_object_lock;
use cairn_s3::xml::ownership_controls::{parse_ownership_controls, write_ownership_controls};
use cairn_s3::xml::public_access_block::{parse_public_access_block, write_public_access_block};
use cairn_s3::xml::tagging::{parse_tagging, write_tagging};
use cairn_s3::xml::website::{parse_website, write_website};
use cairn_s3_client::Response;
use cairn_types::lock::BucketLock;
use cairn_types::name::BucketName;
use cairn_types::settings::{BucketSettings, Document, DocumentKind, Quota, SettingChange};
use cairn_types::version::Versioning;
use serde::Deserialize;

use super::read::{Reading, Setting, SourceSettings};
use super::{HELD_BACK, Stage, lifecycle, notifications, policy, xml};
use crate::error::plain;
use crate::plan::BucketPlan;

/// Settings of a source in the terms of this cluster.
pub(super) struct Translation<'a> {
    pub(super) source: &'a SourceSettings,
    pub(super) bucket: &'a BucketName,
    /// Settings that the bucket has in this cluster.
    pub(super) here: &'a BucketSettings,
    /// Changes in the order of storing; none for a setting that is equal already.
    pub(super) changes: Vec<SettingChange>,
    /// Changes for the end of the import.
    pub(super) held_back: Vec<SettingChange>,
    pub(super) encryption: Option<BucketEncryption>,
    /// Rules whose targets may or may not exist here.
    pub(super) notifications: Vec<Rule>,
    /// Documents that become as they are at the source.
    pub(super) settled: BTreeSet<DocumentKind>,
    /// Whether the policy becomes as it is at the source.
    pub(super) is_policy_settled: bool,
    pub(super) plan: BucketPlan,
    stage: Stage,
}

/// Reason why a setting cannot be carried over.
pub(super) struct Untranslatable(pub(super) String);

impl<E: std::error::Error + 'static> From<E> for Untranslatable {
    fn from(error: E) -> Self {
        let error: &dyn std::error::Error = &error;
        Self(
            error
                .downcast_ref::<S3Error>()
                .map_or_else(|| error.to_string(), xml::explain),
        )
    }
}

/// Limit in bytes under its old and its new name; 0 for none.
#[derive(Deserialize)]
struct MinioQuota {
    #[serde(default)]
    quota: u64,
    #[serde(default)]
    size: u64,
}

impl<'a> Translation<'a> {
    pub(super) fn new(
        source: &'a SourceSettings,
        bucket: &'a BucketName,
        here: &'a BucketSettings,
        stage: Stage,
    ) -> Self {
        let mut translation = Self {
            source,
            bucket,
            here,
            changes: Vec::new(),
            held_back: Vec::new(),
            encryption: None,
            notifications: Vec::new(),
            settled: BTreeSet::new(),
            is_policy_settled: false,
            plan: BucketPlan::default(),
            stage,
        };
        for (setting, reading) in &source.readings {
            translation.add(*setting, reading);
        }
        translation
    }

    /// Adds a note, unless it is a repetition. The note may quote the source, so it cannot have a command.
    pub(super) fn note(&mut self, text: impl AsRef<str>) {
        self.advise(plain(text.as_ref()));
    }

    /// Like `note`, for a text of Cairn's own, in which backticks enclose commands.
    pub(super) fn advise(&mut self, text: String) {
        if !self.plan.notes.contains(&text) {
            self.plan.notes.push(text);
        }
    }

    /// Adds a change for the end of the import, with a note that begins with `subject`. `purpose` is that of the delay.
    pub(super) fn hold_back(&mut self, change: SettingChange, subject: &str, purpose: &str) {
        self.held_back.push(change);
        self.note(if self.stage == Stage::End {
            format!("{subject} in force since the end of the import")
        } else {
            format!("{subject} {HELD_BACK}, so that {purpose}")
        });
    }

    /// Whether the bucket here has exactly this document.
    pub(super) fn is_stored(&self, kind: DocumentKind, text: &str) -> bool {
        self.here
            .documents
            .get(&kind)
            .is_some_and(|stored| stored.text() == text)
    }

    fn add(&mut self, setting: Setting, reading: &Reading) {
        use Setting::{
            Acl, Encryption, Lock, Logging, Payment, Policy, PublicAccess, Replication, Uploads,
            Website,
        };
        let name = setting.name();
        let (text, is_obstacle) = match reading {
            Reading::Absent | Reading::Unsupported
                if setting == Setting::Cors && self.source.is_minio =>
            {
                let text = "MinIO allows origins for the whole server; here, web applications need rules on the bucket";
                (text.to_owned(), false)
            }
            Reading::Absent => return self.remove(setting),
            Reading::Unsupported => return,
            Reading::Unreadable(reason) => match setting {
                // A quota needs an administrator's key, and the others do not protect objects.
                Setting::Quota | Replication | Logging | Website | Payment | Acl | Uploads => (
                    format!("cannot be read at the source, so check by hand: {reason}"),
                    false,
                ),
                _ => (format!("cannot be read at the source: {reason}"), true),
            },
            Reading::Present(response, _)
                if response.headers.contains_key(crate::INHERITED_HEADER) =>
            {
                self.remove(setting);
                let text = "the source encrypts by its cluster's default; new objects here follow encryption.enabled";
                (text.to_owned(), false)
            }
            Reading::Present(response, root) => match self.carry(setting, response, root) {
                Ok(()) => return,
                // Without one of these settings, objects would have less protection than at the source.
                Err(Untranslatable(reason)) => (
                    format!("cannot be carried over: {reason}"),
                    matches!(
                        setting,
                        Setting::Versioning | Lock | PublicAccess | Policy | Encryption
                    ),
                ),
            },
        };
        match setting.skip().filter(|_| is_obstacle) {
            Some(skip) if self.source.skips.contains(&skip) => {
                self.note(format!(
                    "{name}: passed over{note}, because it {text}",
                    note = CommandLineNote(skip)
                ));
            }
            Some(skip) => self.plan.obstacles.push(format!(
                "{name}: {} (to go on without it, {})",
                plain(&text),
                skip.advice()
            )),
            None => self.note(format!("{name}: {text}")),
        }
    }

    fn carry(
        &mut self,
        setting: Setting,
        response: &Response,
        root: &Element,
    ) -> Result<(), Untranslatable> {
        let body = &response.body;
        let has = |name| !root.find_all(&[name]).is_empty();
        match setting {
            // Google Cloud Storage has no delete markers, and its generations cannot be ids of versions.
            Setting::Versioning if root.find("Status").is_some() && response.header("server") == Some("UploadServer") => {
                return Err(Untranslatable("Google Cloud Storage's noncurrent generations would be left out".to_owned()));
            }
            Setting::Versioning => self.versioning(root)?,
            Setting::Lock if root.find("ObjectLockEnabled").is_some() => self.lock(body)?,
            Setting::Ownership if root.find("ObjectOwnership").is_some() => {
                let text = write_ownership_controls(parse_ownership_controls(body)?);
                self.document(DocumentKind::OwnershipControls, text)?;
            }
            Setting::PublicAccess => {
                let text = write_public_access_block(parse_public_access_block(body)?);
                self.document(DocumentKind::PublicAccessBlock, text)?;
            }
            Setting::Tags if has("Tag") => {
                let (reserved, pairs): (Vec<_>, _) =
                    parse_tagging(body)?.into_iter().partition(|(key, _)| key.starts_with("aws:"));
                for (key, _) in reserved {
                    self.note(format!("tags: {key} is left out, because its prefix is reserved"));
                }
                self.document(DocumentKind::Tagging, write_tagging(&tags_of_bucket(pairs)?))?;
            }
            Setting::Policy => policy::translate(self, std::str::from_utf8(body)?)?,
            Setting::Encryption if has("Rule") => self.encryption = Some(parse_encryption(body)?),
            Setting::Cors if has("CORSRule") => self.document(DocumentKind::Cors, write_cors(&parse_cors(body)?))?,
            Setting::Notifications if !root.elements().is_empty() => notifications::translate(self, root),
            Setting::Lifecycle => lifecycle::translate(self, root, &response.headers)?,
            Setting::Quota => self.quota(&serde_json::from_slice(body)?),
            Setting::Replication if has("Rule") => self.note(
                "replication: left out, because the source does not reveal the keys of its destinations; set it up \
                 after the import",
            ),
            Setting::Logging if has("LoggingEnabled") => {
                self.note("logging: left out, because its target bucket must accept logs here; set it up after the switch");
            }
            Setting::Website if !root.elements().is_empty() => {
                self.document(DocumentKind::Website, write_website(&parse_website(body)?))?;
                self.note("website: served only where website.address is set, under the host names of this cluster");
            }
            Setting::Payment if root.find("Payer") == Some("Requester") => {
                self.note("request payment: left out, because Cairn does not charge for requests");
            }
            Setting::Acl if is_shared(root) => self.note(
                "ACL: grants to others are left out, because they name accounts of the source; give access by a policy",
            ),
            Setting::Uploads if has("Upload") => self.note(
                "open uploads: left out, because their parts cannot be read; let clients complete them before the switch",
            ),
            _ => self.remove(setting),
        }
        Ok(())
    }

    /// Removes a setting that the source lacks. Protections stay, because they may be defaults of this cluster.
    pub(super) fn remove(&mut self, setting: Setting) {
        let has = |kind| self.here.documents.contains_key(&kind);
        let removal = |kind| {
            (
                has(kind),
                Some(SettingChange::Document {
                    kind,
                    document: None,
                }),
            )
        };
        let (is_here, change) = match setting {
            Setting::Policy => (
                self.here.policy.is_some(),
                Some(SettingChange::Policy(None)),
            ),
            Setting::Tags => removal(DocumentKind::Tagging),
            Setting::Cors => removal(DocumentKind::Cors),
            Setting::Website => removal(DocumentKind::Website),
            Setting::Notifications => {
                let kind = DocumentKind::Notification;
                (
                    has(kind),
                    Some(SettingChange::Subscribed {
                        kind,
                        document: None,
                        subscriptions: Vec::new(),
                    }),
                )
            }
            Setting::Versioning => (self.here.versioning.is_some(), None),
            Setting::Lock => (self.here.lock.is_some(), None),
            Setting::Encryption => (has(DocumentKind::Encryption), None),
            Setting::PublicAccess => (has(DocumentKind::PublicAccessBlock), None),
            _ => return,
        };
        match &change {
            Some(SettingChange::Document { kind, .. } | SettingChange::Subscribed { kind, .. }) => {
                self.settled.insert(*kind);
            }
            Some(SettingChange::Policy(_)) => self.is_policy_settled = true,
            _ => {}
        }
        if is_here {
            let fate = if change.is_some() {
                "removed here, because"
            } else {
                "kept here as a protection, although"
            };
            self.note(format!("{}: {fate} the source has none", setting.name()));
            self.changes.extend(change);
        }
    }

    fn document(&mut self, kind: DocumentKind, text: String) -> Result<(), Untranslatable> {
        if !self.is_stored(kind, &text) {
            let document = Some(Document::new(text.into())?);
            self.changes
                .push(SettingChange::Document { kind, document });
        }
        self.settled.insert(kind);
        Ok(())
    }

    fn versioning(&mut self, root: &Element) -> Result<(), Untranslatable> {
        let versioning = match root.find("Status") {
            None => {
                self.remove(Setting::Versioning);
                return Ok(());
            }
            Some("Enabled") => Versioning::Enabled,
            Some("Suspended") if self.here.lock.is_none() => Versioning::Suspended,
            Some("Suspended") => {
                return Err(Untranslatable(
                    "it is suspended, but the bucket here has Object Lock".to_owned(),
                ));
            }
            Some(other) => return Err(Untranslatable(format!("the status {other:?} is unknown"))),
        };
        for prefix in root.find_all(&["Prefix"]).into_iter().map(Element::text) {
            self.note(format!("versioning: keys below {prefix} get versions too, because Cairn has no ExcludedPrefixes"));
        }
        if root.find("ExcludeFolders") == Some("true") {
            self.note("versioning: folders get versions too, because Cairn has no ExcludeFolders");
        }
        if root.find("MfaDelete") == Some("Enabled") {
            self.note(
                "versioning: deletions need no second factor, because Cairn has no MfaDelete",
            );
        }
        if self.here.versioning != Some(versioning) {
            self.changes.push(SettingChange::Versioning(versioning));
        }
        Ok(())
    }

    fn lock(&mut self, document: &[u8]) -> Result<(), S3Error> {
        let default =
            parse_object_lock(document)?.map(|line| default_retention(line, Dialect::Aws));
        let lock = BucketLock {
            default: default.transpose()?,
        };
        if self.here.lock != Some(lock) {
            self.changes.push(SettingChange::Lock(lock));
        }
        Ok(())
    }

    fn quota(&mut self, limit: &MinioQuota) {
        if let Some(bytes) = [limit.size, limit.quota]
            .into_iter()
            .find(|bytes| *bytes > 0)
        {
            let change = SettingChange::Quota(Quota {
                bytes: Some(bytes),
                ..self.here.quota
            });
            self.hold_back(
                change,
                &format!("quota: {bytes} bytes,"),
                "every version fits",
            );
        }
    }
}

/// Whether an ACL has a grant to anybody but the owner.
fn is_shared(acl: &Element) -> bool {
    let owner = acl
        .find_all(&["Owner"])
        .into_iter()
        .find_map(|owner| owner.find("ID"));
    let mut grantees = acl.find_all(&["Grantee"]).into_iter().peekable();
    // Garage names no owner, and shows only the grant of the caller's key.
    let owner = owner.or_else(|| grantees.peek().copied()?.find("ID"));
    grantees.any(|grantee| grantee.find("URI").is_some() || grantee.find("ID") != owner)
}
