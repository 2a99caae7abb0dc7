//! Names, listings, tags and deletion of users, groups, roles and providers.

use cairn_dev_tests::policy;

use crate::api::Iam;
use crate::script::{ACCOUNT, call, listed, run, texts};

#[test]
fn names_are_validated_unique_and_listed_in_order() {
    let iam = Iam::start();
    for (kind, len_max, further) in [
        ("User", 64, ""),
        ("Group", 128, ""),
        ("Role", 64, "AssumeRolePolicyDocument=$TRUST"),
    ] {
        let name = format!("{kind}Name");
        let longest = "z".repeat(len_max);
        let create = format!("Create{kind} {further} {name}");
        let script = format!(
            "{create}=c Path=/team/red/
             {create}=B
             {create}=a+=,.@-_ Path=/teams/
             {create}={longest}
             {create}={longest}z -> 400 ValidationError
             {create}=b Path=/other/ -> 409 EntityAlreadyExists
             {create}=a/b -> 400 ValidationError
             {create}= -> 400 ValidationError
             {create}=d Path=/team -> 400 ValidationError
             Get{kind} {name}=d -> 404 NoSuchEntity
             List{kind}s MaxItems=1001 -> 400 ValidationError
             List{kind}s Marker=other -> 400 ValidationError"
        );
        run(&iam.root, &script);
        let list = |filter| listed(&iam.root, &format!("List{kind}s {filter}"), &name);
        assert_eq!(list(""), ["a+=,.@-_", "B", "c", &longest]);
        assert_eq!(list("PathPrefix=/team"), ["a+=,.@-_", "c"]);
        let arn = call(&iam.root, &format!("Get{kind} {name}=C")).field("Arn");
        assert_eq!(arn, format!("{ACCOUNT}:{}/team/red/c", kind.to_lowercase()));

        let marker = call(&iam.root, &format!("List{kind}s MaxItems=2")).field("Marker");
        run(&iam.root, &format!("Delete{kind} {name}=b"));
        assert_eq!(
            texts(&iam.root, &format!("List{kind}s Marker={marker}"), &name),
            ["c", &longest]
        );
    }
}

#[test]
fn renamed_users_and_groups_keep_their_ids_keys_and_members() {
    let iam = Iam::start();
    let ann = iam.root.create_user("ann");
    let id = call(&iam.root, "GetUser UserName=ann").field("UserId");
    run(
        &iam.root,
        "CreateUser UserName=ben
         CreateGroup GroupName=old
         AttachGroupPolicy GroupName=old PolicyArn=$ADMIN
         AddUserToGroup GroupName=old UserName=ann
         AddUserToGroup GroupName=old UserName=ann
         AddUserToGroup GroupName=old UserName=ben
         UpdateUser UserName=ann NewUserName=Ben -> 409 EntityAlreadyExists
         UpdateUser UserName=ann NewUserName=zoe NewPath=/team/
         UpdateGroup GroupName=old NewGroupName=new
         GetUser UserName=ann -> 404 NoSuchEntity",
    );
    assert_eq!(call(&ann, "GetUser").field("UserId"), id);
    assert_eq!(ann.arn(), format!("{ACCOUNT}:user/team/zoe"));
    assert_eq!(
        listed(&ann, "GetGroup GroupName=new", "UserName"),
        ["ben", "zoe"]
    );
    assert_eq!(
        listed(&ann, "ListGroupsForUser UserName=zoe", "GroupName"),
        ["new"]
    );
}

#[test]
fn only_empty_entities_can_be_deleted() {
    let iam = Iam::start();
    run(
        &iam.root,
        "CreateUser UserName=x
         CreateGroup GroupName=x
         CreateRole RoleName=x AssumeRolePolicyDocument=$TRUST
         AddUserToGroup GroupName=x UserName=x
         DeleteUser UserName=x -> 409 DeleteConflict
         DeleteGroup GroupName=x -> 409 DeleteConflict
         RemoveUserFromGroup GroupName=x UserName=x",
    );
    for kind in ["User", "Group", "Role"] {
        let script = "PutXPolicy XName=x PolicyName=p PolicyDocument=$ALLOW
            DeleteX XName=x -> 409 DeleteConflict
            DeleteXPolicy XName=x PolicyName=p
            DeleteXPolicy XName=x PolicyName=p -> 404 NoSuchEntity
            AttachXPolicy XName=x PolicyArn=$ADMIN
            AttachXPolicy XName=x PolicyArn=$ADMIN
            DeleteX XName=x -> 409 DeleteConflict
            DetachXPolicy XName=x PolicyArn=$ADMIN
            DetachXPolicy XName=x PolicyArn=$ADMIN -> 404 NoSuchEntity
            DeleteX XName=x
            DeleteX XName=x -> 404 NoSuchEntity";
        run(&iam.root, &script.replace('X', kind));
    }
}

#[test]
fn tags_replace_those_with_the_same_key_in_any_case() {
    let iam = Iam::start();
    let tag = |number: usize, key: &str| {
        format!(" Tags.member.{number}.Key={key} Tags.member.{number}.Value={key}")
    };
    let many: String = (1..50)
        .map(|number| tag(number, &number.to_string()))
        .collect();
    let [team, upper, site, reserved] = [
        tag(1, "team"),
        tag(1, "TEAM"),
        tag(2, "site"),
        tag(1, "AWS:x"),
    ];
    let script = format!(
        "CreateUser UserName=ann {team} {site}
         TagUser UserName=ann {upper}
         TagUser UserName=ann {upper} {} -> 400 InvalidInput
         TagUser UserName=ann {reserved} -> 400 ValidationError
         TagUser UserName=ann {site} -> 400 ValidationError
         TagUser UserName=ann -> 400 ValidationError
         TagUser UserName=ann {many} -> 409 LimitExceeded
         UntagUser UserName=ann TagKeys.member.1=SITE TagKeys.member.2=absent",
        tag(2, "Team")
    );
    run(&iam.root, &script);
    assert_eq!(texts(&iam.root, "GetUser UserName=ann", "Value"), ["TEAM"]);
    assert!(texts(&iam.root, "ListUsers", "Key").is_empty());
    run(&iam.root, &format!("TagUser UserName=ann {many}"));
}

#[test]
fn role_needs_a_valid_trust_policy_and_keeps_settings_that_an_update_omits() {
    let iam = Iam::start();
    let trust = policy::trust("$ACCOUNT:user/absent");
    let refused = call(
        &iam.root,
        &format!("CreateRole RoleName=r AssumeRolePolicyDocument={trust}"),
    );
    refused.assert_error(400, "MalformedPolicyDocument");
    // Terraform retries only on these words.
    assert!(
        refused
            .field("Message")
            .contains("Invalid principal in policy")
    );
    run(
        &iam.root,
        "CreateRole RoleName=r AssumeRolePolicyDocument=$ALLOW -> 400 MalformedPolicyDocument
         CreateRole RoleName=r AssumeRolePolicyDocument=$TRUST Description=<a&b>
         UpdateRole RoleName=r MaxSessionDuration=43201 -> 400 ValidationError
         UpdateRole RoleName=r MaxSessionDuration=43200",
    );
    let role = call(&iam.root, "GetRole RoleName=r");
    assert_eq!(
        [role.field("Description"), role.field("MaxSessionDuration")],
        ["<a&b>", "43200"]
    );
    let role = call(
        &iam.root,
        "UpdateRoleDescription RoleName=r Description=new MaxSessionDuration=3600",
    );
    assert_eq!(
        [role.field("Description"), role.field("MaxSessionDuration")],
        ["new", "43200"]
    );
}

#[test]
fn provider_is_named_by_its_url_and_has_each_client_id_once() {
    let iam = Iam::start();
    let arn = "OpenIDConnectProviderArn=$ACCOUNT:oidc-provider/login.invalid/team";
    let script = format!(
        "CreateOpenIDConnectProvider Url=https://login.invalid/team ClientIDList.member.1=b
         CreateOpenIDConnectProvider Url=https://login.invalid/team -> 409 EntityAlreadyExists
         CreateOpenIDConnectProvider Url=login.invalid -> 400 InvalidInput
         UpdateOpenIDConnectProviderThumbprint {arn} ThumbprintList.member.1=ab -> 400 ValidationError
         AddClientIDToOpenIDConnectProvider {arn} ClientID=a
         AddClientIDToOpenIDConnectProvider {arn} ClientID=b"
    );
    run(&iam.root, &script);
    let get = format!("GetOpenIDConnectProvider {arn}");
    assert_eq!(texts(&iam.root, &get, "Url"), ["login.invalid/team"]);
    assert_eq!(texts(&iam.root, &get, "member"), ["b", "a"]);
}

#[test]
fn accounts_share_nothing_but_the_space_of_aliases() {
    let iam = Iam::start();
    let other = iam.add_account("111122223333");
    run(
        &iam.root,
        "CreateUser UserName=ann
         CreateUser UserName=ben
         CreatePolicy PolicyName=p PolicyDocument=$ALLOW
         AttachUserPolicy UserName=ann PolicyArn=$ADMIN
         CreateAccountAlias AccountAlias=a--b -> 400 ValidationError
         CreateAccountAlias AccountAlias=first
         CreateAccountAlias AccountAlias=second",
    );
    run(
        &other,
        "CreateUser UserName=ann
         AttachUserPolicy UserName=ann PolicyArn=$ACCOUNT:policy/p -> 404 NoSuchEntity
         CreateUser UserName=ben PermissionsBoundary=$ACCOUNT:policy/p -> 404 NoSuchEntity
         CreateAccountAlias AccountAlias=second -> 409 EntityAlreadyExists
         DeleteAccountAlias AccountAlias=second -> 404 NoSuchEntity
         CreateAccountAlias AccountAlias=first",
    );
    assert_eq!(
        listed(&other, "GetAccountAuthorizationDetails", "Arn"),
        ["arn:aws:iam::111122223333:user/ann"]
    );
    assert_eq!(
        texts(&other, "GetPolicy PolicyArn=$ADMIN", "AttachmentCount"),
        ["0"]
    );
    for (root, users, alias) in [(&iam.root, 2, "second"), (&other, 1, "first")] {
        let entry = format!("<key>Users</key><value>{users}</value>");
        assert!(call(root, "GetAccountSummary").text().contains(&entry));
        assert_eq!(listed(root, "ListAccountAliases", "member"), [alias]);
        assert!(call(root, "GetUser").field("Arn").ends_with(":root"));
    }
}

#[test]
fn replies_are_those_recorded_from_aws() {
    let iam = Iam::start();
    let created = call(
        &iam.root,
        "CreateRole RoleName=r AssumeRolePolicyDocument=$TRUST",
    );
    let read = call(&iam.root, "GetRole RoleName=r");
    for field in ["MaxSessionDuration", "RoleLastUsed"] {
        assert!(
            !created.text().contains(field) && read.text().contains(field),
            "{field}"
        );
    }
    let missing = "arn:aws:iam::000000000000:policy/missing";
    for (request, message) in [
        (
            "AttachRolePolicy RoleName=r PolicyArn=a-long-name-of-a-policy".to_owned(),
            "Invalid ARN:  Could not be parsed!".to_owned(),
        ),
        (
            format!("AttachRolePolicy RoleName=r PolicyArn={missing}"),
            format!("Policy {missing} does not exist or is not attachable."),
        ),
        (
            format!("DeletePolicy PolicyArn={missing}"),
            format!("Policy {missing} was not found."),
        ),
    ] {
        assert_eq!(call(&iam.root, &request).field("Message"), message);
    }
}
