//! Subcommands of `cairn admin iam`, spelled as in the AWS CLI.

/// Name of an option, name of its value, and help. A flag has no name for a value.
pub(super) type Parameter = (&'static str, &'static str, &'static str);

const USER: Parameter = ("user-name", "NAME", "Name of the user");
const GROUP: Parameter = ("group-name", "NAME", "Name of the group");
const ROLE: Parameter = ("role-name", "NAME", "Name of the role");
const POLICY: Parameter = ("policy-name", "NAME", "Name of the policy");
const ARN: Parameter = ("policy-arn", "ARN", "ARN or name of the managed policy");
const VERSION: Parameter = ("version-id", "ID", "Version, such as v2");
const DOCUMENT: Parameter = ("policy-document", "JSON", "Policy, or file://PATH");
const TRUST: Parameter = (
    "assume-role-policy-document",
    "JSON",
    "Trust policy, or file://PATH",
);
const PATH: Parameter = ("path", "PATH", "Path in the ARN, such as /team/");
const KEY: Parameter = ("access-key-id", "KEY", "Access key");
const STATUS: Parameter = ("status", "STATUS", "Active or Inactive");
const SET_AS_DEFAULT: Parameter = ("set-as-default", "", "Put the version into effect");

/// Name, help, required and optional parameters of each action.
#[rustfmt::skip]
pub(super) const ACTIONS: &[(&str, &str, &[Parameter], &[Parameter])] = &[
    ("create-user", "Create a user without permissions", &[USER], &[PATH]),
    ("get-user", "Show a user", &[USER], &[]),
    ("list-users", "List the users", &[], &[]),
    ("delete-user", "Delete a user that has no keys, groups or policies", &[USER], &[]),
    ("create-access-key", "Create an access key, and show its secret once", &[USER], &[]),
    ("list-access-keys", "List the access keys of a user", &[USER], &[]),
    ("update-access-key", "Activate or deactivate an access key", &[USER, KEY, STATUS], &[]),
    ("delete-access-key", "Delete an access key", &[USER, KEY], &[]),
    ("attach-user-policy", "Attach a managed policy to a user", &[USER, ARN], &[]),
    ("detach-user-policy", "Detach a managed policy from a user", &[USER, ARN], &[]),
    ("list-attached-user-policies", "List the managed policies of a user", &[USER], &[]),
    ("put-user-policy", "Create or replace an inline policy of a user", &[USER, POLICY, DOCUMENT], &[]),
    ("get-user-policy", "Show an inline policy of a user", &[USER, POLICY], &[]),
    ("list-user-policies", "List the inline policies of a user", &[USER], &[]),
    ("delete-user-policy", "Delete an inline policy of a user", &[USER, POLICY], &[]),

    ("create-group", "Create a group without permissions", &[GROUP], &[PATH]),
    ("get-group", "Show a group with its members", &[GROUP], &[]),
    ("list-groups", "List the groups", &[], &[]),
    ("delete-group", "Delete a group that has no members or policies", &[GROUP], &[]),
    ("add-user-to-group", "Add a member to a group", &[GROUP, USER], &[]),
    ("remove-user-from-group", "Remove a member from a group", &[GROUP, USER], &[]),
    ("list-groups-for-user", "List the groups of a user", &[USER], &[]),
    ("attach-group-policy", "Attach a managed policy to a group", &[GROUP, ARN], &[]),
    ("detach-group-policy", "Detach a managed policy from a group", &[GROUP, ARN], &[]),
    ("list-attached-group-policies", "List the managed policies of a group", &[GROUP], &[]),
    ("put-group-policy", "Create or replace an inline policy of a group", &[GROUP, POLICY, DOCUMENT], &[]),
    ("get-group-policy", "Show an inline policy of a group", &[GROUP, POLICY], &[]),
    ("list-group-policies", "List the inline policies of a group", &[GROUP], &[]),
    ("delete-group-policy", "Delete an inline policy of a group", &[GROUP, POLICY], &[]),

    ("create-role", "Create a role without permissions", &[ROLE, TRUST], &[PATH]),
    ("get-role", "Show a role with its trust policy", &[ROLE], &[]),
    ("list-roles", "List the roles", &[], &[]),
    ("delete-role", "Delete a role that has no policies", &[ROLE], &[]),
    ("update-assume-role-policy", "Replace the trust policy of a role", &[ROLE, DOCUMENT], &[]),
    ("attach-role-policy", "Attach a managed policy to a role", &[ROLE, ARN], &[]),
    ("detach-role-policy", "Detach a managed policy from a role", &[ROLE, ARN], &[]),
    ("list-attached-role-policies", "List the managed policies of a role", &[ROLE], &[]),
    ("put-role-policy", "Create or replace an inline policy of a role", &[ROLE, POLICY, DOCUMENT], &[]),
    ("get-role-policy", "Show an inline policy of a role", &[ROLE, POLICY], &[]),
    ("list-role-policies", "List the inline policies of a role", &[ROLE], &[]),
    ("delete-role-policy", "Delete an inline policy of a role", &[ROLE, POLICY], &[]),

    ("create-policy", "Create a managed policy", &[POLICY, DOCUMENT], &[PATH]),
    ("get-policy", "Show a managed policy", &[ARN], &[]),
    ("list-policies", "List the managed policies, also the built-in ones", &[], &[]),
    ("list-entities-for-policy", "List the holders of a managed policy", &[ARN], &[]),
    ("delete-policy", "Delete a managed policy that has no holders and one version", &[ARN], &[]),
    ("create-policy-version", "Add a version to a managed policy", &[ARN, DOCUMENT], &[SET_AS_DEFAULT]),
    ("get-policy-version", "Show a version with its document", &[ARN, VERSION], &[]),
    ("list-policy-versions", "List the versions of a managed policy", &[ARN], &[]),
    ("set-default-policy-version", "Put a version into effect", &[ARN, VERSION], &[]),
    ("delete-policy-version", "Delete a version that is not in effect", &[ARN, VERSION], &[]),
];
