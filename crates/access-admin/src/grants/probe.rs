//! Questions to the engine about one person in one bucket.
//!
//! The engine gives every answer. The text of the policies only selects the keys that are tried: a pattern serves
//! as a key, because it matches itself.

use std::collections::{BTreeMap, BTreeSet};

use cairn_admin_api::ChangeError;
use cairn_policy::authorization::{
    AllowReason, Decision, DenyReason, Request, allowing_rules, decide, key_below,
};
use cairn_policy::context::Context;
use cairn_policy::requester::Requester;
use cairn_policy::{Action, Identity, Resource};
use cairn_types::encryption::KmsParameters;
use cairn_types::name::{BucketName, ObjectKey};

use super::{Grant, Right, RuleSource, Rules};

const LIST: Action = Action::new("s3:ListBucket");

/// Actions that amount to each right. The first of each right is the one that grants give.
const ACTIONS: [(Right, Action); 6] = [
    (Right::List, LIST),
    (Right::Read, Action::new("s3:GetObject")),
    (Right::Read, Action::new("s3:GetObjectVersion")),
    (Right::Write, Action::new("s3:PutObject")),
    (Right::Delete, Action::new("s3:DeleteObject")),
    (Right::DeleteVersions, Action::new("s3:DeleteObjectVersion")),
];

/// Maximum number of locations that are named as obstacles of one grant.
const OBSTACLES_MAX: usize = 3;

/// Condition keys of ordinary requests, by the action and by whether the request is signed.
pub(super) struct UsualConditions(BTreeMap<(Action, bool), Context>);

/// Assumption about the request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Circumstances {
    Usual,
    Best,
}

/// Cause of a refusal.
#[derive(PartialEq, Eq)]
enum Denial {
    Rule(DenyReason),
    /// Result of [`Rules::key_obstacle`].
    KmsKey(String),
}

/// Sender, and the location in a bucket that is examined.
#[derive(Clone, Copy)]
pub(super) struct Probe<'a> {
    pub(super) bucket: &'a BucketName,
    /// Folder with its final slash, one key, or empty.
    pub(super) path: &'a str,
    pub(super) rules: &'a dyn Rules,
    pub(super) conditions: &'a UsualConditions,
    /// `None` for a sender without a key.
    pub(super) identity: Option<&'a Identity>,
    /// Whether to try the keys that only the sender's own policies name, which a listing then reveals.
    pub(super) with_own: bool,
}

/// Rule that allows a right at one key.
pub(super) struct Opening {
    pub(super) right: Right,
    pub(super) reason: AllowReason,
    pub(super) is_conditional: bool,
    /// Reason why a KMS key refuses an ordinary request.
    pub(super) obstacle: Option<String>,
}

impl UsualConditions {
    pub(super) fn new(source: &dyn RuleSource) -> Result<Self, ChangeError> {
        let mut contexts = BTreeMap::new();
        for (_, action) in ACTIONS {
            for is_signed in [false, true] {
                contexts.insert(
                    (action, is_signed),
                    source.usual_conditions(action, is_signed)?,
                );
            }
        }
        Ok(Self(contexts))
    }
}

/// Whether a path names a folder or the whole bucket, and not one key.
pub(super) fn is_folder(path: &str) -> bool {
    path.is_empty() || path.ends_with('/')
}

impl Probe<'_> {
    /// Whether a grant for this folder reaches into the examined location.
    pub(super) fn is_reached_by(&self, folder: &str) -> bool {
        self.path.starts_with(folder) || (is_folder(self.path) && folder.starts_with(self.path))
    }

    /// Returns the keys in the examined location at which decisions can change.
    pub(super) fn keys(&self) -> BTreeSet<ObjectKey> {
        let Some(widest) = self.key_in("") else {
            return BTreeSet::new();
        };
        if !is_folder(self.path) {
            return [widest].into();
        }
        let own = self
            .identity
            .filter(|_| self.with_own)
            .into_iter()
            .flat_map(Identity::all_policies);
        let patterns = self.evaluate(LIST, &widest, Circumstances::Usual, |request| {
            request.named_keys(own)
        });
        let keys = patterns
            .iter()
            .filter_map(|pattern| key_below(self.bucket.as_str(), self.path, pattern));
        keys.chain([widest]).collect()
    }

    /// Returns the rules that allow anything at a key, except those that let everybody in anyway.
    pub(super) fn openings(&self, key: &ObjectKey) -> Vec<Opening> {
        let mut openings: Vec<Opening> = Vec::new();
        for (right, action) in ACTIONS {
            let mut best = self.allowing(action, key, Circumstances::Best);
            if best.is_empty() {
                continue;
            }
            if self.identity.is_some() {
                let anybody = Self {
                    identity: None,
                    ..*self
                };
                let public = anybody.allowing(action, key, Circumstances::Best);
                best.retain(|reason| !public.contains(reason));
            }
            let usual = self.allowing(action, key, Circumstances::Usual);
            for reason in best {
                if !openings
                    .iter()
                    .any(|known| known.right == right && known.reason == reason)
                {
                    let is_conditional = !usual.contains(&reason);
                    openings.push(Opening {
                        right,
                        reason,
                        is_conditional,
                        obstacle: self.key_obstacle(action, key, Circumstances::Usual),
                    });
                }
            }
        }
        openings
    }

    /// Whether the sender may read any version of a key with an ordinary request, and use the KMS key in `kms`.
    pub(super) fn may_read(&self, key: &ObjectKey, kms: Option<&KmsParameters>) -> bool {
        ACTIONS.into_iter().any(|(right, action)| {
            right == Right::Read
                && self.evaluate(action, key, Circumstances::Usual, |request| {
                    decide(request).is_allowed()
                        && kms.is_none_or(|kms| self.rules.may_decrypt(request, kms))
                })
        })
    }

    /// Reduces the rights of a grant to those that the sender has, and names the obstacles in its folder, which
    /// are sought at `keys`.
    pub(super) fn verify(&self, grant: &mut Grant, keys: &BTreeSet<ObjectKey>) {
        let Some(widest) = self.key_in(&grant.folder) else {
            return;
        };
        let mut obstacles = Vec::from_iter(self.obstacle(&widest, &grant.can));
        grant
            .can
            .retain(|right| self.denial(*right, &widest, Circumstances::Best).is_none());
        if obstacles.is_empty() {
            let inside = keys
                .iter()
                .filter(|key| key.as_str().starts_with(&grant.folder));
            obstacles.extend(
                inside
                    .filter_map(|key| self.obstacle(key, &grant.can))
                    .take(OBSTACLES_MAX),
            );
        }
        grant.obstacle = (!obstacles.is_empty()).then(|| obstacles.join("; "));
    }

    /// Describes the first few keys in the examined location at which a rule denies a right under all conditions.
    pub(super) fn obstacles(&self, right: Right) -> Vec<String> {
        let keys = self.keys();
        let is_denied = |key: &&ObjectKey| self.denial(right, key, Circumstances::Best).is_some();
        let denied = keys.iter().filter(is_denied);
        let obstacles = denied.filter_map(|key| self.obstacle(key, &[right]));
        obstacles.take(OBSTACLES_MAX).collect()
    }

    /// Describes the first rule that denies some of `rights` at a key.
    fn obstacle(&self, key: &ObjectKey, rights: &[Right]) -> Option<String> {
        let denial = |right: &Right| self.denial(*right, key, Circumstances::Usual);
        let (first, reason) = rights
            .iter()
            .find_map(|right| Some((*right, denial(right)?)))?;
        let denied = rights
            .iter()
            .filter(|right| denial(right).as_ref() == Some(&reason));
        let verbs = denied.map(Right::to_string).collect::<Vec<_>>().join(", ");
        let path = format!("{}/{}", self.bucket, key.as_str());
        let is_certain = self.denial(first, key, Circumstances::Best).is_some();
        let cause = match reason {
            Denial::KmsKey(cause) if !is_certain => {
                return Some(format!(
                    "cannot {verbs} {path} with the bucket's default encryption: {cause}"
                ));
            }
            Denial::KmsKey(cause) => cause,
            Denial::Rule(DenyReason::NotGranted | DenyReason::NotGrantedByOwnAccount) => {
                "across accounts, both the bucket's account and the person's must allow it"
                    .to_owned()
            }
            Denial::Rule(reason) if reason.is_explicit() => format!("denied by {reason}"),
            Denial::Rule(reason) => reason.to_string(),
        };
        Some(if is_certain {
            format!("cannot {verbs} {path}: {cause}")
        } else {
            format!("can {verbs} {path} only under conditions, and is otherwise {cause}")
        })
    }

    fn denial(
        &self,
        right: Right,
        key: &ObjectKey,
        circumstances: Circumstances,
    ) -> Option<Denial> {
        let (_, action) = ACTIONS.into_iter().find(|(of, _)| *of == right)?;
        match self.evaluate(action, key, circumstances, decide) {
            Decision::Allow(_) => self
                .key_obstacle(action, key, circumstances)
                .map(Denial::KmsKey),
            Decision::Deny(reason) => Some(Denial::Rule(reason)),
        }
    }

    /// Returns the rules that let a request in; none if a KMS key refuses it.
    fn allowing(
        &self,
        action: Action,
        key: &ObjectKey,
        circumstances: Circumstances,
    ) -> Vec<AllowReason> {
        let rules = self.evaluate(action, key, circumstances, allowing_rules);
        if rules.is_empty() || self.key_obstacle(action, key, circumstances).is_some() {
            return Vec::new();
        }
        rules
    }

    /// At best, only the key of a stored object counts: a write can choose another encryption than the bucket's default,
    /// and a folder can have objects that are older than the default.
    fn key_obstacle(
        &self,
        action: Action,
        key: &ObjectKey,
        circumstances: Circumstances,
    ) -> Option<String> {
        if circumstances == Circumstances::Best && self.rules.object(action).is_none() {
            return None;
        }
        self.evaluate(action, key, circumstances, |request| {
            self.rules.key_obstacle(request)
        })
    }

    /// Returns the key that stands for all of a folder that lies in the examined location.
    pub(super) fn key_in(&self, folder: &str) -> Option<ObjectKey> {
        if !is_folder(self.path) {
            return ObjectKey::parse(self.path).ok();
        }
        let narrower = if folder.len() > self.path.len() {
            folder
        } else {
            self.path
        };
        key_below(self.bucket.as_str(), narrower, "*")
    }

    fn evaluate<T>(
        &self,
        action: Action,
        key: &ObjectKey,
        circumstances: Circumstances,
        question: impl FnOnce(&Request<'_>) -> T,
    ) -> T {
        let usual = self.conditions.0.get(&(action, self.identity.is_some()));
        let mut context = usual.cloned().unwrap_or_default();
        let mut resource = Resource::Object(self.bucket, key);
        if action == LIST {
            resource = Resource::Bucket(self.bucket);
            let prefix = key
                .as_str()
                .strip_suffix('*')
                .filter(|_| is_folder(self.path));
            context.add_text("s3:prefix", prefix.unwrap_or(key.as_str()));
            context.add_text("s3:delimiter", "/");
        }
        if circumstances == Circumstances::Best {
            context = context.best_case();
        }
        question(&Request {
            requester: &Requester::from(self.identity),
            action,
            resource,
            bucket: Some(self.rules.bucket()),
            object: self.rules.object(action),
            context: &context,
        })
    }
}
