//! One caller for each way in which a permission can be missing.

use std::collections::BTreeMap;

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::policy::{allow, deny, document, statement};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::Server;

use super::cases::Case;

const ACCOUNT: &str = "111122223333";

/// Users and sessions of two accounts.
pub(super) struct Callers {
    /// Root of the account that owns all buckets.
    pub(super) root: Caller,
    foreign_root: Caller,
    /// Callers by the name of their user or role.
    named: BTreeMap<&'static str, Caller>,
    /// ARN of a role that may do everything.
    full_role: String,
}

/// Caller that lacks a permission.
pub(super) struct Withheld {
    pub(super) kind: &'static str,
    pub(super) caller: Caller,
    /// Status and code of the refusal.
    pub(super) error: (u16, &'static str),
}

impl Callers {
    pub(super) fn create(server: &Server) -> Self {
        let root = server.add_account("home", ACCOUNT);
        let foreign_root = server.add_account("foreign", "444455556666");
        let full = ("PolicyArn", "arn:aws:iam::aws:policy/AmazonS3FullAccess");
        let mut named = BTreeMap::new();
        for (root, name, has_full_access) in [
            (&root, "no-policy", false),
            (&root, "other-actions", false),
            (&root, "other-resource", false),
            (&root, "user-deny", true),
            (&root, "group-deny", true),
            (&root, "bucket-deny", true),
            (&root, "boundary", true),
            (&root, "key-policy", true),
            (&foreign_root, "foreign-own-side", false),
            (&foreign_root, "foreign-bucket-side", true),
        ] {
            named.insert(name, root.create_user(name));
            if has_full_access {
                root.iam("AttachUserPolicy", &[("UserName", name), full])
                    .ok();
            }
        }
        let group = ("GroupName", "denied");
        root.iam("CreateGroup", &[group]).ok();
        root.iam("AddUserToGroup", &[group, ("UserName", "group-deny")])
            .ok();

        let [trusted, leaver] = ["trusted", "leaver"].map(|name| root.create_user(name));
        let role = root.create_role("role", &trusted);
        named.insert("role", trusted.assume_role(&role, &[]));
        let full_role = root.create_role("full", &trusted);
        root.put_policy("Role", "full", &allow("s3:*", "*"));

        root.put_policy("User", "leaver", &allow("s3:*", "*"));
        let session = leaver.with_credentials(&leaver.sts("GetSessionToken", &[]));
        session.send(Request::new("GET", "/")).ok();
        let key = [
            ("UserName", "leaver"),
            ("AccessKeyId", &leaver.signer.access_key),
        ];
        root.iam("DeleteAccessKey", &key).ok();
        named.extend([
            ("trusted", trusted),
            ("removed-key", leaver),
            ("revoked-token", session),
        ]);
        Self {
            root,
            foreign_root,
            named,
            full_role,
        }
    }

    /// Returns callers that may do nothing.
    pub(super) fn without_any_permission(&self) -> [Withheld; 3] {
        [
            self.withheld("no-policy"),
            Withheld {
                error: (403, "InvalidAccessKeyId"),
                ..self.withheld("removed-key")
            },
            Withheld {
                error: (400, "InvalidToken"),
                ..self.withheld("revoked-token")
            },
        ]
    }

    /// Returns callers whose own policies allow everything but `action`.
    pub(super) fn lacking_in_own_account(&self, action: &str) -> Vec<Withheld> {
        let root = &self.root;
        let others = document(&[all_except(action)]);
        let elsewhere = statement("Allow", action, "arn:aws:s3:::elsewhere*");
        root.put_policy("User", "other-actions", &others);
        root.put_policy(
            "User",
            "other-resource",
            &document(&[all_except(action), elsewhere]),
        );
        root.put_policy("User", "user-deny", &deny(action, "*"));
        root.put_policy("Group", "denied", &deny(action, "*"));
        root.put_policy("Role", "role", &others);
        // The policy exists already if another operation has the same action.
        let name = action.replace(':', "-");
        root.iam(
            "CreatePolicy",
            &[("PolicyName", &name), ("PolicyDocument", &others)],
        );
        let arn = format!("arn:aws:iam::{ACCOUNT}:policy/{name}");
        let boundary = [("UserName", "boundary"), ("PermissionsBoundary", &arn)];
        root.iam("PutUserPermissionsBoundary", &boundary).ok();

        let limit = ("Policy", others.as_str());
        let federated = root.sts("GetFederationToken", &[("Name", "guest"), limit]);
        let terms = [("UserName", "key-policy"), ("PolicyDocument", &others)];
        let key = root.with_credentials(&root.iam("CreateAccessKey", &terms));
        let limited = [
            Withheld::new("key-policy", key),
            Withheld::new(
                "session-policy",
                self.named["trusted"].assume_role(&self.full_role, &[limit]),
            ),
            Withheld::new("session-policy-of-root", root.with_credentials(&federated)),
        ];
        let names = [
            "other-actions",
            "other-resource",
            "user-deny",
            "group-deny",
            "boundary",
            "role",
        ];
        names
            .into_iter()
            .map(|name| self.withheld(name))
            .chain(limited)
            .collect()
    }

    /// Sets a bucket policy, and returns callers that may do everything but `action` in that bucket.
    pub(super) fn lacking_at_bucket(&self, action: &str, bucket: &str) -> [Withheld; 3] {
        self.foreign_root
            .put_policy("User", "foreign-own-side", &document(&[all_except(action)]));
        let rules = [
            (
                "bucket-deny",
                format!("'Effect':'Deny','Action':'{action}'"),
            ),
            (
                "foreign-own-side",
                "'Effect':'Allow','Action':'s3:*'".to_owned(),
            ),
            (
                "foreign-bucket-side",
                format!("'Effect':'Allow','NotAction':'{action}'"),
            ),
        ];
        let resources = format!("['arn:aws:s3:::{bucket}','arn:aws:s3:::{bucket}/*']");
        let statements = rules.each_ref().map(|(name, rule)| {
            let arn = self.named[name].arn();
            format!("{rule},'Principal':{{'AWS':'{arn}'}},'Resource':{resources}")
        });
        self.root.put_bucket_policy(bucket, &document(&statements));
        rules.map(|(name, _)| self.withheld(name))
    }

    /// Returns a session that has the permissions of a case, each on one resource, and no others.
    pub(super) fn with_exactly(&self, case: &Case, bucket: &str) -> &Caller {
        let statements = case.permissions.iter().map(|(action, resource)| {
            statement(
                "Allow",
                action,
                &resource.replace("/bucket", &format!("arn:aws:s3:::{bucket}")),
            )
        });
        self.root
            .put_policy("Role", "role", &document(&statements.collect::<Vec<_>>()));
        &self.named["role"]
    }

    fn withheld(&self, name: &'static str) -> Withheld {
        Withheld::new(name, self.named[name].clone())
    }
}

impl Withheld {
    fn new(kind: &'static str, caller: Caller) -> Self {
        Self {
            kind,
            caller,
            error: (403, "AccessDenied"),
        }
    }
}

fn all_except(action: &str) -> String {
    format!("'Effect':'Allow','NotAction':'{action}','Resource':'*'")
}
