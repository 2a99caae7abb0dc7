//! Calls of IAM as calls of MinIO's admin API, whose replies are given the form of IAM's.

use cairn_identity::{
    AWS_ACCOUNT, DEFAULT_ACCOUNT, Directory, Group, IamRecord, ManagedPolicy, User,
};
use cairn_minio::mapping;
use cairn_s3::date::format_iso8601;
use cairn_s3_client::Request;
use cairn_types::time::Timestamp;
use http::Method;
use serde_json::{Value, json};

use super::call::Call;
use super::kind::{Kind, check_name};
use crate::minio::request;
use crate::{Context, Document, PageError, documents, link, text};

const ATTACH: &str = "idp/builtin/policy/attach";
const DETACH: &str = "idp/builtin/policy/detach";
const ADD_POLICY: &str = "add-canned-policy";
const ENTITIES: &str = "idp/builtin/policy-entities";

/// Actions of IAM, each with the call that has the same effect.
#[rustfmt::skip]
static CALLS: [(&str, Method, &str); 27] = [
    ("iam:ListUsers", Method::GET, "list-users"),
    ("iam:GetUser", Method::GET, "user-info"),
    ("iam:ListGroupsForUser", Method::GET, "user-info"),
    ("iam:ListAttachedUserPolicies", Method::GET, "user-info"),
    ("iam:DeleteUser", Method::DELETE, "remove-user"),
    ("iam:ListAccessKeys", Method::GET, "list-service-accounts"),
    ("iam:CreateAccessKey", Method::PUT, "add-service-account"),
    ("iam:UpdateAccessKey", Method::POST, "update-service-account"),
    ("iam:DeleteAccessKey", Method::DELETE, "delete-service-account"),
    ("iam:ListGroups", Method::GET, "groups"),
    ("iam:GetGroup", Method::GET, "group"),
    ("iam:ListAttachedGroupPolicies", Method::GET, "group"),
    ("iam:CreateGroup", Method::PUT, "update-group-members"),
    ("iam:DeleteGroup", Method::PUT, "update-group-members"),
    ("iam:AddUserToGroup", Method::PUT, "update-group-members"),
    ("iam:RemoveUserFromGroup", Method::PUT, "update-group-members"),
    ("iam:ListPolicies", Method::GET, "list-canned-policies"),
    ("iam:GetPolicy", Method::GET, "info-canned-policy"),
    ("iam:GetPolicyVersion", Method::GET, "info-canned-policy"),
    ("iam:ListEntitiesForPolicy", Method::GET, ENTITIES),
    ("iam:CreatePolicy", Method::PUT, ADD_POLICY),
    ("iam:CreatePolicyVersion", Method::PUT, ADD_POLICY),
    ("iam:DeletePolicy", Method::DELETE, "remove-canned-policy"),
    ("iam:AttachUserPolicy", Method::POST, ATTACH),
    ("iam:AttachGroupPolicy", Method::POST, ATTACH),
    ("iam:DetachUserPolicy", Method::POST, DETACH),
    ("iam:DetachGroupPolicy", Method::POST, DETACH),
];

documents! {
    /// Reply to any call but those that list names. Only the members of the call are filled.
    struct Reply {
        policyName: String, policy: String, memberOf: Vec<String>, members: Vec<String>,
        accounts: Vec<ServiceAccount>, credentials: Credentials, policyMappings: Vec<Holders>,
    }
    struct ServiceAccount {
        accessKey: String, accountStatus: String, impliedPolicy: bool, name: String, expiration: String,
    }
    struct Credentials { accessKey: String, secretKey: String }
    struct Holders { users: Vec<String>, groups: Vec<String> }
}

/// Whether MinIO's API lets the person do what an action of IAM does to `arn`.
pub(super) async fn permits(context: &Context, action: &'static str, arn: &str) -> bool {
    match counterpart(action) {
        // The API can attach the policies of AWS, but not show them.
        Some((_, name)) if !Kind::Policy.named(arn).is_built_in() => {
            context.may_call_minio(name, Some((action, arn))).await
        }
        _ => false,
    }
}

/// Whether the person may see or change a user's grants, which IAM treats like an inline policy. On MinIO, that is
/// a policy which is written and attached.
pub(crate) async fn may_grant(context: &Context, action: &'static str, arn: &str) -> bool {
    let effect = Some((action, arn));
    match action {
        "iam:PutUserPolicy" => {
            context.may_call_minio(ADD_POLICY, None).await
                && context.may_call_minio(ATTACH, effect).await
                && permits(context, "iam:AttachUserPolicy", arn).await
        }
        "iam:DeleteUserPolicy" => {
            context.may_call_minio(DETACH, effect).await
                && permits(context, "iam:DetachUserPolicy", arn).await
        }
        "iam:GetUserPolicy" | "iam:ListUserPolicies" => {
            context.may_call_minio("user-info", effect).await
                && context.may_call_minio("info-canned-policy", None).await
        }
        _ => false,
    }
}

/// Makes the call that has the effect of `call`, and returns the result that IAM would have.
pub(super) async fn send(context: &Context, call: &Call) -> Result<Value, PageError> {
    let (method, name) = counterpart(call.permission).ok_or_else(PageError::denied)?;
    let directory = context.services().identities.latest().await?;
    check_names(call, &directory)?;
    let mut request = with_arguments(request(method.clone(), name), name, call)?;
    if let Some(replaced) = call.replaced.clone() {
        request = request.extension(replaced);
    }
    let reply = context.call_minio(request).await?;
    if call.permission == "iam:ListAccessKeys" {
        return keys(context, Reply::read(&reply).accounts).await;
    }
    Ok(result(context, &directory, call, &reply))
}

fn counterpart(action: &str) -> Option<(&'static Method, &'static str)> {
    let (_, method, name) = CALLS.iter().find(|row| row.0 == action)?;
    Some((method, name))
}

/// Refuses the names with which the call would do more than IAM does.
fn check_names(call: &Call, directory: &Directory) -> Result<(), PageError> {
    let group = call.parameter("GroupName");
    let policy = policy_name(call);
    let has_group = mapping::find::<Group>(directory, group).is_some();
    let has_policy = mapping::find::<ManagedPolicy>(directory, policy).is_some()
        || mapping::built_in(policy).is_some();
    match call.permission {
        "iam:CreatePolicy" if has_policy => Err(PageError::conflict(text::people::taken(policy))),
        "iam:CreateGroup" if has_group => Err(PageError::conflict(text::people::taken(group))),
        "iam:CreatePolicy" => check_name(Kind::Policy, policy),
        "iam:CreateGroup" => check_name(Kind::Group, group),
        "iam:AddUserToGroup" if !has_group => {
            Err(PageError::not_found(text::people::no_such_group(group)))
        }
        // A removal without members deletes the group.
        "iam:RemoveUserFromGroup" if call.parameter("UserName").is_empty() => {
            Err(PageError::invalid(text::give::choose()))
        }
        _ => Ok(()),
    }
}

fn with_arguments(request: Request, name: &str, call: &Call) -> Result<Request, PageError> {
    let user = call.parameter("UserName");
    let group = call.parameter("GroupName");
    let key = call.parameter("AccessKeyId");
    let policy = policy_name(call);
    let document = call.parameter("PolicyDocument");
    Ok(match name {
        "user-info" | "remove-user" => request.query("accessKey", user),
        "list-service-accounts" => request.query("user", user),
        "add-service-account" => {
            let limit = Some(document).filter(|document| !document.is_empty());
            let limit = limit.map(str::parse::<Value>).transpose();
            let limit = limit.map_err(|error| text::access_keys::invalid_policy(&error));
            let body = json!({
                "targetUser": user,
                "name": call.parameter("KeyName"),
                "expiration": call.parameter("Expiration"),
                "policy": limit.map_err(PageError::invalid)?,
            });
            request.body(body.to_string())
        }
        "update-service-account" => {
            let is_active = call.parameter("Status") == "Active";
            let body = json!({"newStatus": if is_active { "on" } else { "off" }});
            request.query("accessKey", key).body(body.to_string())
        }
        "delete-service-account" => request.query("accessKey", key),
        "group" => request.query("group", group),
        "update-group-members" => {
            let is_removal =
                ["iam:DeleteGroup", "iam:RemoveUserFromGroup"].contains(&call.permission);
            let body = json!({"group": group, "members": [user], "isRemove": is_removal});
            request.body(body.to_string())
        }
        "info-canned-policy" | "remove-canned-policy" => request.query("name", policy),
        ENTITIES => request.query("policy", policy),
        ADD_POLICY => request.query("name", policy).body(document.to_owned()),
        ATTACH | DETACH => {
            request.body(json!({"policies": [policy], "user": user, "group": group}).to_string())
        }
        _ => request,
    })
}

fn result(context: &Context, directory: &Directory, call: &Call, reply: &Value) -> Value {
    let user = |name: &str| record::<User>(context, directory, Kind::User, name);
    let group = |name: &str| record::<Group>(context, directory, Kind::Group, name);
    let policy = |name: &str| record::<ManagedPolicy>(context, directory, Kind::Policy, name);
    let attached = |joined: &str| {
        let names = joined.split(',').filter(|name| !name.is_empty());
        json!({"AttachedPolicies": members(names, policy)})
    };
    let listed = reply
        .as_object()
        .into_iter()
        .flat_map(serde_json::Map::keys);
    let fields = Reply::read(reply);
    match call.permission {
        "iam:ListUsers" => json!({"Users": members(listed, user)}),
        "iam:GetUser" => json!({"User": user(call.parameter("UserName"))}),
        "iam:ListGroupsForUser" => json!({"Groups": members(&fields.memberOf, group)}),
        "iam:ListAttachedUserPolicies" => attached(&fields.policyName),
        "iam:CreateAccessKey" => json!({"AccessKey": {
            "AccessKeyId": fields.credentials.accessKey,
            "SecretAccessKey": fields.credentials.secretKey,
        }}),
        "iam:ListGroups" => json!({"Groups": members(Vec::<String>::read(reply), group)}),
        "iam:GetGroup" => json!({
            "Group": group(call.parameter("GroupName")),
            "Users": members(&fields.members, user),
        }),
        "iam:ListAttachedGroupPolicies" => attached(&fields.policy),
        "iam:ListPolicies" => json!({"Policies": members(listed, policy)}),
        "iam:GetPolicy" => json!({"Policy": policy(policy_name(call))}),
        "iam:GetPolicyVersion" => {
            json!({"PolicyVersion": {"Document": link::encode(&reply.to_string())}})
        }
        "iam:ListEntitiesForPolicy" => {
            let holders = fields.policyMappings.into_iter().next().unwrap_or_default();
            json!({
                "PolicyUsers": members(holders.users, user),
                "PolicyGroups": members(holders.groups, group),
            })
        }
        _ => Value::Null,
    }
}

/// Describes service accounts as access keys. The listing lacks their policies.
async fn keys(context: &Context, accounts: Vec<ServiceAccount>) -> Result<Value, PageError> {
    let mut keys = Vec::new();
    for account in accounts {
        let mut policy = None;
        if !account.impliedPolicy {
            let details = request(Method::GET, "info-service-account");
            let details = details.query("accessKey", &account.accessKey);
            let details = Reply::read(&context.call_minio(details).await?);
            policy = Some(link::encode(&details.policy));
        }
        let end_ms = mapping::expiry_ms(&account.expiration).ok().flatten();
        keys.push(json!({
            "AccessKeyId": account.accessKey,
            "Status": if account.accountStatus == "on" { "Active" } else { "Inactive" },
            "KeyName": account.name,
            "Expiration": end_ms.map(Timestamp::from_millis).map(format_iso8601),
            "PolicyDocument": policy,
        }));
    }
    Ok(json!({"AccessKeyMetadata": {"member": keys}}))
}

/// Describes an entity whose name the API has revealed. A built-in policy of MinIO is stored only once it is used.
fn record<R: IamRecord>(context: &Context, directory: &Directory, kind: Kind, name: &str) -> Value {
    let stored = mapping::find::<R>(directory, name).or_else(|| directory.find(AWS_ACCOUNT, name));
    let created = stored.map(|stored| Timestamp::from_millis(stored.entity().created_ms));
    let usage = stored.filter(|_| kind == Kind::Policy);
    let usage = usage.map(|policy| directory.policy_usage(DEFAULT_ACCOUNT, &policy.entity().id));
    json!({
        "UserName": name,
        "GroupName": name,
        "PolicyName": name,
        "Arn": stored.map_or_else(|| kind.arn(context, name), |stored| directory.arn(stored)),
        "CreateDate": created.map(format_iso8601),
        "AttachmentCount": usage.map(|usage| usage.attachments),
        "PermissionsBoundaryUsageCount": usage.map(|usage| usage.boundaries),
    })
}

fn members(
    names: impl IntoIterator<Item = impl AsRef<str>>,
    describe: impl Fn(&str) -> Value,
) -> Value {
    let records = names.into_iter().map(|name| describe(name.as_ref()));
    json!({"member": records.collect::<Value>()})
}

fn policy_name(call: &Call) -> &str {
    match call.parameter("PolicyArn") {
        "" => call.parameter("PolicyName"),
        arn => Kind::Policy.named(arn).label(),
    }
}
