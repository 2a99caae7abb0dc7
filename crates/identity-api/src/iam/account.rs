//! Actions on the caller's account as a whole.

use cairn_identity::{
    AWS_ACCOUNT, Group, Limits, ManagedPolicy, OidcProvider, PolicyHolder, Role, Transaction, User,
};
use cairn_s3::xml::writer::XmlWriter;

use super::attachments::{self, UsageFilter};
use super::entities::{self, ENTITY_TYPES, Resource};
use super::pager::Pager;
use super::scope::{Scope, no_such_entity};
use super::{Result, grants, groups, inline_policies, policies};
use crate::query::{Alphabet, QueryError, Reply, Rule, write_list};

const ALIAS: Rule = Rule::new(3, 63, Alphabet::Word("-"));

/// Maximum number of entities in a page that has all their documents.
const DETAILS_PER_PAGE: u32 = 100;

#[expect(
    clippy::unnecessary_wraps,
    reason = "the table of actions needs one signature"
)]
pub(super) fn summary(scope: &Scope<'_>) -> Result {
    let directory = scope.directory;
    let account = scope.account();
    let limits = scope.identities.limits();
    let root_has_keys = directory
        .account_root(account)
        .is_none_or(|root| !root.keys.is_empty());
    let policies = [account, AWS_ACCOUNT]
        .into_iter()
        .flat_map(|owner| directory.list(owner, None));
    let policies_in_use = policies.filter(|policy| UsageFilter::Any.finds(scope, policy));
    let entries = [
        ("Users", directory.count::<User>(account)),
        ("UsersQuota", limits.users),
        ("Groups", directory.count::<Group>(account)),
        ("GroupsQuota", limits.groups),
        ("Roles", directory.count::<Role>(account)),
        ("RolesQuota", limits.roles),
        ("Policies", directory.count::<ManagedPolicy>(account)),
        ("PoliciesQuota", limits.policies),
        ("PolicyVersionsInUse", policies_in_use.count()),
        ("Providers", directory.count::<OidcProvider>(account)),
        ("AccountAccessKeysPresent", usize::from(root_has_keys)),
        ("AccountMFAEnabled", 0),
        ("AccessKeysPerUserQuota", limits.keys_per_user),
        ("GroupsPerUserQuota", limits.groups_per_user),
        ("AttachedPoliciesPerUserQuota", limits.attached_policies),
        ("AttachedPoliciesPerGroupQuota", limits.attached_policies),
        ("AttachedPoliciesPerRoleQuota", limits.attached_policies),
        ("UserPolicySizeQuota", limits.user_inline_len),
        ("GroupPolicySizeQuota", limits.group_inline_len),
        ("RolePolicySizeQuota", limits.role_inline_len),
        ("PolicySizeQuota", limits.managed_policy_len),
        ("AssumeRolePolicySizeQuota", limits.trust_policy_len),
        ("VersionsPerPolicyQuota", Limits::POLICY_VERSIONS),
    ];
    Ok(Reply::new(|xml| {
        xml.open("SummaryMap");
        for (key, value) in entries {
            xml.open("entry");
            xml.text("key", key);
            xml.value("value", &value);
            xml.close("entry");
        }
        xml.close("SummaryMap");
    }))
}

/// Sets the account's only alias, which replaces an earlier one.
pub(super) fn create_alias(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let alias = scope.params.required("AccountAlias", ALIAS)?;
    let is_account_number = alias.len() == 12 && alias.bytes().all(|byte| byte.is_ascii_digit());
    if is_account_number
        || alias.contains(char::is_uppercase)
        || alias.split('-').any(str::is_empty)
    {
        let constraint =
            "be lowercase words with single hyphens between them, and no account number";
        return Err(QueryError::invalid("AccountAlias", constraint));
    }
    transaction.set_alias(scope.account(), Some(alias.to_owned()))?;
    Ok(Reply::EMPTY)
}

pub(super) fn delete_alias(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let alias = scope.params.required("AccountAlias", ALIAS)?;
    if scope.directory.alias(scope.account()) != Some(alias) {
        return Err(no_such_entity("account alias", alias));
    }
    transaction.set_alias(scope.account(), None)?;
    Ok(Reply::EMPTY)
}

pub(super) fn list_aliases(scope: &Scope<'_>) -> Result {
    let alias = scope.directory.alias(scope.account());
    Ok(Pager::new(scope.params)?.reply(|xml| entities::write_texts(xml, "AccountAliases", alias)))
}

/// Lists all users, groups, roles and policies with their documents. Built-in policies appear if they are in
/// use.
pub(super) fn authorization_details(scope: &Scope<'_>) -> Result {
    let mut filter = Vec::new();
    for member in scope.params.members("Filter", ENTITY_TYPES.len())? {
        filter.extend(scope.params.choice(&member, ENTITY_TYPES)?);
    }
    let includes = |kind| filter.is_empty() || filter.contains(&kind);
    let directory = scope.directory;
    let account = scope.account();
    let mut pager = Pager::new(scope.params)?.at_most(DETAILS_PER_PAGE);
    let users = pager.records::<User>(directory, account, |_| includes("User"));
    let groups = pager.records::<Group>(directory, account, |_| includes("Group"));
    let roles = pager.records::<Role>(directory, account, |_| includes("Role"));
    let local =
        pager.records::<ManagedPolicy>(directory, account, |_| includes("LocalManagedPolicy"));
    let built_in = pager.records(directory, AWS_ACCOUNT, |policy| {
        includes("AWSManagedPolicy") && UsageFilter::Any.finds(scope, policy)
    });
    Ok(pager.reply(|xml| {
        write_list(xml, "UserDetailList", users, |xml, user| {
            write_holder(scope, xml, user);
            let names = groups::of_user(scope, user).map(|group| &group.entity.name);
            entities::write_texts(xml, "GroupList", names);
        });
        write_list(xml, "GroupDetailList", groups, |xml, group| {
            write_holder(scope, xml, group);
        });
        write_list(xml, "RoleDetailList", roles, |xml, role| {
            write_holder(scope, xml, role);
            xml.text("InstanceProfileList", "");
        });
        write_list(
            xml,
            "Policies",
            [local, built_in].concat(),
            |xml, policy| {
                entities::write_details(scope, xml, policy);
                let versions = policy.versions.iter().rev();
                write_list(xml, "PolicyVersionList", versions, |xml, version| {
                    policies::write_version(xml, policy, version);
                });
            },
        );
    }))
}

fn write_holder<R: Resource + PolicyHolder>(scope: &Scope<'_>, xml: &mut XmlWriter, holder: &R) {
    entities::write_details(scope, xml, holder);
    let name = format!("{}PolicyList", R::NOUN);
    let permissions = holder.permissions();
    let inline = grants::inline_policies(scope, permissions);
    write_list(xml, &name, inline, inline_policies::write);
    let attached = attachments::attached(scope, permissions);
    attachments::write_attached(scope, xml, "AttachedManagedPolicies", attached);
}
