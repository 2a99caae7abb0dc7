//! Rules other than grants that let a person in, and the commands that remove them.

use std::fmt;

use cairn_admin_api::printable::{AWS_CLI, operand, option, quote};
use cairn_identity::{DEFAULT_ACCOUNT, Directory, Group, ManagedPolicy, Permissions};
use cairn_policy::authorization::AllowReason;
use cairn_policy::grants::inline::POLICY_NAME;

use super::shared::SharedGrants;
use super::{AccessSource, Holder, OtherAccess, PersonKind, Right, held};

impl AccessSource {
    /// Returns the rules behind a reason of the engine; none if they are in the list of grants.
    pub(super) fn of(
        reason: &AllowReason,
        holder: Option<Holder<'_>>,
        directory: &Directory,
        shared: &SharedGrants,
    ) -> Vec<Self> {
        match (reason, holder) {
            (AllowReason::ClusterRoot, _) => vec![Self::Root],
            (AllowReason::Owner, _) => vec![Self::Owner],
            (AllowReason::Acl(_), _) => vec![Self::Acl],
            (AllowReason::BucketPolicy(name), _) if !shared.is_of_grant(name.index) => {
                vec![Self::BucketPolicy {
                    statement: name.index,
                    sid: name.sid.clone(),
                }]
            }
            (AllowReason::IdentityPolicy(named), Some(holder)) => {
                of_policy(&named.policy, holder, directory)
            }
            _ => Vec::new(),
        }
    }

    /// Whether this is the policy that IAM also shows the holder's grants in, so that its deletion would end them.
    pub(super) fn comes_with_grants(&self, holder: Holder<'_>) -> bool {
        let is_policy_of_grants = matches!(
            self,
            Self::InlinePolicy { name, group: None } if name.eq_ignore_ascii_case(POLICY_NAME)
        );
        is_policy_of_grants && !holder.permissions().grants.is_empty()
    }

    /// Whether the policy, or another policy of its group, has a `Deny`.
    pub(super) fn comes_with_denial(&self, holder: Holder<'_>, directory: &Directory) -> bool {
        let managed = |policy: Option<&ManagedPolicy>| {
            let version = policy.and_then(|policy| policy.version(policy.default_version));
            version.is_some_and(|version| has_denial(&version.document))
        };
        match self {
            Self::InlinePolicy {
                group: Some(name), ..
            }
            | Self::ManagedPolicy {
                group: Some(name), ..
            } => {
                let group = directory.find::<Group>(&holder.entity().account, name);
                group.is_some_and(|group| {
                    let permissions = &group.permissions;
                    permissions
                        .inline()
                        .values()
                        .any(|document| has_denial(document))
                        || permissions
                            .attached
                            .iter()
                            .any(|id| managed(directory.get(id)))
                })
            }
            Self::InlinePolicy { name, .. } => {
                let inline = holder.permissions().inline();
                inline
                    .get(name)
                    .is_some_and(|document| has_denial(document))
            }
            Self::ManagedPolicy { arn, .. } => managed(directory.by_arn(arn)),
            Self::Root | Self::Owner | Self::BucketPolicy { .. } | Self::Acl => false,
        }
    }
}

impl fmt::Display for AccessSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, group) = match self {
            Self::Root => return f.write_str("being the root user"),
            Self::Owner => return f.write_str("ownership"),
            Self::Acl => return f.write_str("an ACL"),
            Self::BucketPolicy { statement, sid } => {
                write!(f, "the bucket policy, statement {statement}")?;
                return sid.iter().try_for_each(|sid| write!(f, " ({sid})"));
            }
            Self::InlinePolicy { name, group } => (name.as_str(), group),
            Self::ManagedPolicy { arn, group } => (arn.rsplit('/').next().unwrap_or(arn), group),
        };
        write!(f, "the policy {name}")?;
        group
            .iter()
            .try_for_each(|group| write!(f, " of the group {group}"))
    }
}

fn has_denial(document: &str) -> bool {
    document.contains(r#""Deny""#)
}

/// Returns the rules behind the name under which the engine reports an identity policy: an ARN, or
/// `NAME of KIND HOLDER`.
fn of_policy(reported: &str, holder: Holder<'_>, directory: &Directory) -> Vec<AccessSource> {
    if let Some((name, group)) = reported.split_once(" of group ") {
        let name = name.to_owned();
        return vec![AccessSource::InlinePolicy {
            name,
            group: Some(group.to_owned()),
        }];
    }
    if let Some((name, _)) = reported.split_once(" of ") {
        let inline = holder.permissions().inline();
        let is_listed = inline
            .get(name)
            .is_some_and(|document| held::in_policy(name, document).is_some());
        let name = name.to_owned();
        return Vec::from_iter(
            (!is_listed).then_some(AccessSource::InlinePolicy { name, group: None }),
        );
    }
    let policy = directory.by_arn::<ManagedPolicy>(reported);
    let has = |permissions: &Permissions| {
        policy.is_none_or(|policy| permissions.attached.contains(&policy.entity.id))
    };
    let groups = match holder {
        Holder::User(user) => user.groups.as_slice(),
        Holder::Role(_) => &[],
    };
    let groups = groups.iter().filter_map(|id| directory.get::<Group>(id));
    let through_groups = groups
        .filter(|group| has(&group.permissions))
        .map(|group| Some(group.entity.name.clone()));
    has(holder.permissions())
        .then_some(None)
        .into_iter()
        .chain(through_groups)
        .map(|group| AccessSource::ManagedPolicy {
            arn: reported.to_owned(),
            group,
        })
        .collect()
}

/// Returns the command that ends an access. Unless `may_delete_policy` is set, a bucket policy or an inline policy
/// has more that must stay, and is edited.
pub(super) fn removal(
    access: &OtherAccess,
    is_operator: bool,
    may_delete_policy: bool,
) -> Option<String> {
    let OtherAccess { who, bucket, .. } = access;
    let kind = if who.kind == PersonKind::Role {
        "role"
    } else {
        "user"
    };
    let holder = option(&format!("--{kind}-name"), &who.name);
    let iam = if is_operator && who.account == DEFAULT_ACCOUNT {
        "cairn admin iam".to_owned()
    } else {
        format!("{AWS_CLI} iam")
    };
    Some(match &access.source {
        AccessSource::Owner if is_operator && who.kind == PersonKind::User => {
            format!(
                "cairn admin user set --suspended true {}",
                operand(&who.name)
            )
        }
        AccessSource::Root | AccessSource::Owner => return None,
        AccessSource::InlinePolicy {
            group: Some(group), ..
        }
        | AccessSource::ManagedPolicy {
            group: Some(group), ..
        } => {
            format!(
                "{iam} remove-user-from-group {holder} {}",
                option("--group-name", group)
            )
        }
        AccessSource::InlinePolicy { name: policy, .. } if !may_delete_policy => {
            let target = format!("{holder} {}", option("--policy-name", policy));
            format!(
                "{AWS_CLI} iam get-{kind}-policy {target} --query PolicyDocument --output json > policy.json && \
                 ${{EDITOR:-vi}} policy.json && {AWS_CLI} iam put-{kind}-policy {target} --policy-document file://policy.json"
            )
        }
        AccessSource::InlinePolicy { name: policy, .. } => {
            format!(
                "{iam} delete-{kind}-policy {holder} {}",
                option("--policy-name", policy)
            )
        }
        AccessSource::ManagedPolicy { arn, .. } => {
            format!(
                "{iam} detach-{kind}-policy {holder} --policy-arn {}",
                quote(arn)
            )
        }
        AccessSource::BucketPolicy { .. } if may_delete_policy => {
            format!("{AWS_CLI} s3api delete-bucket-policy --bucket {bucket}")
        }
        // A statement can name others too, and its position changes with each edit, so a person has to look.
        AccessSource::BucketPolicy { .. } => format!(
            "{AWS_CLI} s3api get-bucket-policy --bucket {bucket} --query Policy --output text > policy.json && \
             ${{EDITOR:-vi}} policy.json && {AWS_CLI} s3api put-bucket-policy --bucket {bucket} --policy file://policy.json"
        ),
        AccessSource::Acl => acl_removal(access),
    })
}

fn acl_removal(access: &OtherAccess) -> String {
    let OtherAccess {
        bucket, paths, can, ..
    } = access;
    let of_bucket = can.iter().any(|right| *right != Right::Read);
    let of_bucket = of_bucket
        .then(|| format!("{AWS_CLI} s3api put-bucket-acl --bucket {bucket} --acl private"));
    let key = paths.first().filter(|_| can.contains(&Right::Read));
    let of_object = key.map(|key| {
        format!(
            "{AWS_CLI} s3api put-object-acl --bucket {bucket} --key={} --acl private",
            quote(key)
        )
    });
    let commands: Vec<String> = of_bucket.into_iter().chain(of_object).collect();
    commands.join(" && ")
}
