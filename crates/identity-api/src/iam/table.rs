//! Table of the IAM actions.

use cairn_identity::{Group, ManagedPolicy, OidcProvider, Role, User};
use cairn_policy::Action;

use super::Handler::{Read, Write};
use super::authorize::Check::{Boundary, InitialTags, NewBoundary, PolicyArn, TagKeys, Tags};
use super::target::{
    created, created_provider, holder_of_key, listed, renamed, selected, simulated, user_or_caller,
    whole_account,
};
use super::{
    IamAction, absent, access_keys, account, attachments, entities, groups, inline_policies,
    policies, providers, roles, simulate, tags, users,
};

/// Builds the table from rows of name, target, checks and handler.
macro_rules! actions {
    ($($name:ident: $target:expr, $checks:expr, $handler:expr;)+) => {
        &[$(IamAction {
            permission: Action::new(concat!("iam:", stringify!($name))),
            target: $target,
            checks: &$checks,
            handler: $handler,
        }),+]
    };
}

pub(crate) static ACTIONS: &[IamAction] = actions! {
    // Users
    CreateUser: created::<User>, [NewBoundary, InitialTags("iam:TagUser")], Write(users::create);
    GetUser: user_or_caller, [], Read(users::get);
    ListUsers: listed::<User>, [], Read(entities::list::<User>);
    UpdateUser: renamed::<User>, [], Write(users::rename);
    DeleteUser: selected::<User>, [], Write(entities::delete::<User>);

    // Access keys
    CreateAccessKey: user_or_caller, [], Write(access_keys::create);
    ListAccessKeys: user_or_caller, [], Read(access_keys::list);
    UpdateAccessKey: user_or_caller, [], Write(access_keys::update);
    DeleteAccessKey: user_or_caller, [], Write(access_keys::delete);
    GetAccessKeyLastUsed: holder_of_key, [], Read(access_keys::last_use);

    // Groups
    CreateGroup: created::<Group>, [], Write(groups::create);
    GetGroup: selected::<Group>, [], Read(groups::get);
    ListGroups: listed::<Group>, [], Read(entities::list::<Group>);
    UpdateGroup: renamed::<Group>, [], Write(entities::rename::<Group>);
    DeleteGroup: selected::<Group>, [], Write(entities::delete::<Group>);
    AddUserToGroup: selected::<Group>, [], Write(groups::add_user);
    RemoveUserFromGroup: selected::<Group>, [], Write(groups::remove_user);
    ListGroupsForUser: selected::<User>, [], Read(groups::list_for_user);

    // Roles
    CreateRole: created::<Role>, [NewBoundary, InitialTags("iam:TagRole")], Write(roles::create);
    GetRole: selected::<Role>, [Boundary], Read(entities::get::<Role>);
    ListRoles: listed::<Role>, [], Read(entities::list::<Role>);
    UpdateRole: selected::<Role>, [Boundary], Write(roles::update);
    UpdateRoleDescription: selected::<Role>, [Boundary], Write(roles::update_description);
    UpdateAssumeRolePolicy: selected::<Role>, [Boundary], Write(roles::update_trust);
    DeleteRole: selected::<Role>, [Boundary], Write(entities::delete::<Role>);

    // Inline policies
    PutUserPolicy: selected::<User>, [Boundary], Write(inline_policies::put::<User>);
    GetUserPolicy: selected::<User>, [], Read(inline_policies::get::<User>);
    ListUserPolicies: selected::<User>, [], Read(inline_policies::list::<User>);
    DeleteUserPolicy: selected::<User>, [Boundary], Write(inline_policies::delete::<User>);
    PutGroupPolicy: selected::<Group>, [], Write(inline_policies::put::<Group>);
    GetGroupPolicy: selected::<Group>, [], Read(inline_policies::get::<Group>);
    ListGroupPolicies: selected::<Group>, [], Read(inline_policies::list::<Group>);
    DeleteGroupPolicy: selected::<Group>, [], Write(inline_policies::delete::<Group>);
    PutRolePolicy: selected::<Role>, [Boundary], Write(inline_policies::put::<Role>);
    GetRolePolicy: selected::<Role>, [], Read(inline_policies::get::<Role>);
    ListRolePolicies: selected::<Role>, [], Read(inline_policies::list::<Role>);
    DeleteRolePolicy: selected::<Role>, [Boundary], Write(inline_policies::delete::<Role>);

    // Managed policies
    CreatePolicy: created::<ManagedPolicy>, [InitialTags("iam:TagPolicy")], Write(policies::create);
    GetPolicy: selected::<ManagedPolicy>, [], Read(entities::get::<ManagedPolicy>);
    ListPolicies: listed::<ManagedPolicy>, [], Read(policies::list);
    DeletePolicy: selected::<ManagedPolicy>, [], Write(policies::delete);
    CreatePolicyVersion: selected::<ManagedPolicy>, [], Write(policies::create_version);
    GetPolicyVersion: selected::<ManagedPolicy>, [], Read(policies::get_version);
    ListPolicyVersions: selected::<ManagedPolicy>, [], Read(policies::list_versions);
    SetDefaultPolicyVersion: selected::<ManagedPolicy>, [], Write(policies::set_default_version);
    DeletePolicyVersion: selected::<ManagedPolicy>, [], Write(policies::delete_version);

    // Attachments and boundaries
    AttachUserPolicy: selected::<User>, [PolicyArn, Boundary], Write(attachments::attach::<User>);
    DetachUserPolicy: selected::<User>, [PolicyArn, Boundary], Write(attachments::detach::<User>);
    ListAttachedUserPolicies: selected::<User>, [], Read(attachments::list::<User>);
    AttachGroupPolicy: selected::<Group>, [PolicyArn], Write(attachments::attach::<Group>);
    DetachGroupPolicy: selected::<Group>, [PolicyArn], Write(attachments::detach::<Group>);
    ListAttachedGroupPolicies: selected::<Group>, [], Read(attachments::list::<Group>);
    AttachRolePolicy: selected::<Role>, [PolicyArn, Boundary], Write(attachments::attach::<Role>);
    DetachRolePolicy: selected::<Role>, [PolicyArn, Boundary], Write(attachments::detach::<Role>);
    ListAttachedRolePolicies: selected::<Role>, [], Read(attachments::list::<Role>);
    PutUserPermissionsBoundary: selected::<User>, [NewBoundary], Write(attachments::put_boundary::<User>);
    DeleteUserPermissionsBoundary: selected::<User>, [Boundary], Write(attachments::delete_boundary::<User>);
    PutRolePermissionsBoundary: selected::<Role>, [NewBoundary], Write(attachments::put_boundary::<Role>);
    DeleteRolePermissionsBoundary: selected::<Role>, [Boundary], Write(attachments::delete_boundary::<Role>);
    ListEntitiesForPolicy: selected::<ManagedPolicy>, [], Read(attachments::list_holders);

    // OIDC providers
    CreateOpenIDConnectProvider: created_provider, [InitialTags("iam:TagOpenIDConnectProvider")],
        Write(providers::create);
    GetOpenIDConnectProvider: selected::<OidcProvider>, [], Read(providers::get);
    ListOpenIDConnectProviders: whole_account, [], Read(providers::list);
    DeleteOpenIDConnectProvider: selected::<OidcProvider>, [], Write(entities::delete::<OidcProvider>);
    AddClientIDToOpenIDConnectProvider: selected::<OidcProvider>, [], Write(providers::add_client_id);
    RemoveClientIDFromOpenIDConnectProvider: selected::<OidcProvider>, [], Write(providers::remove_client_id);
    UpdateOpenIDConnectProviderThumbprint: selected::<OidcProvider>, [], Write(providers::update_thumbprints);

    // Tags
    TagUser: selected::<User>, [Tags], Write(tags::add::<User>);
    UntagUser: selected::<User>, [TagKeys], Write(tags::remove::<User>);
    ListUserTags: selected::<User>, [], Read(tags::list::<User>);
    TagRole: selected::<Role>, [Tags], Write(tags::add::<Role>);
    UntagRole: selected::<Role>, [TagKeys], Write(tags::remove::<Role>);
    ListRoleTags: selected::<Role>, [], Read(tags::list::<Role>);
    TagPolicy: selected::<ManagedPolicy>, [Tags], Write(tags::add::<ManagedPolicy>);
    UntagPolicy: selected::<ManagedPolicy>, [TagKeys], Write(tags::remove::<ManagedPolicy>);
    ListPolicyTags: selected::<ManagedPolicy>, [], Read(tags::list::<ManagedPolicy>);
    TagOpenIDConnectProvider: selected::<OidcProvider>, [Tags], Write(tags::add::<OidcProvider>);
    UntagOpenIDConnectProvider: selected::<OidcProvider>, [TagKeys], Write(tags::remove::<OidcProvider>);
    ListOpenIDConnectProviderTags: selected::<OidcProvider>, [], Read(tags::list::<OidcProvider>);

    // The account
    GetAccountSummary: whole_account, [], Read(account::summary);
    GetAccountAuthorizationDetails: whole_account, [], Read(account::authorization_details);
    CreateAccountAlias: whole_account, [], Write(account::create_alias);
    ListAccountAliases: whole_account, [], Read(account::list_aliases);
    DeleteAccountAlias: whole_account, [], Write(account::delete_alias);
    SimulatePrincipalPolicy: simulated, [], Read(simulate::principal_policy);

    // Things that Cairn does not have
    GetLoginProfile: user_or_caller, [], Read(absent::login_profile);
    DeleteLoginProfile: user_or_caller, [], Read(absent::login_profile);
    ListInstanceProfilesForRole: selected::<Role>, [], Read(absent::instance_profiles);
    ListMFADevices: user_or_caller, [], Read(|scope| absent::of_user(scope, "MFADevices"));
    ListSSHPublicKeys: user_or_caller, [], Read(|scope| absent::of_user(scope, "SSHPublicKeys"));
    ListSigningCertificates: user_or_caller, [], Read(|scope| absent::of_user(scope, "Certificates"));
    ListServiceSpecificCredentials: user_or_caller, [],
        Read(|scope| absent::of_user(scope, "ServiceSpecificCredentials"));
    ListVirtualMFADevices: whole_account, [], Read(|scope| absent::empty_list(scope, "VirtualMFADevices"));
};
