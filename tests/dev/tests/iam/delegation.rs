//! Administrators with limited permissions: their users, and the details of their denials.

use cairn_dev_tests::policy::{self, statement};
use cairn_dev_tests::request::Request;

use super::{IamServer, call, run};

#[test]
fn team_lead_of_the_manual_creates_no_user_beyond_the_boundary() {
    let iam = IamServer::start();
    let mut blocks = include_str!("../../../../docs/use/identity.md").split("```");
    let lead = iam.root.create_user("lead");
    iam.root.put_policy(
        "User",
        "lead",
        blocks.find_map(|block| block.strip_prefix("json")).unwrap(),
    );
    run(
        &iam.root,
        "CreatePolicy PolicyName=team-boundary PolicyDocument=$ALLOW
         CreateUser UserName=unbounded Path=/team/",
    );
    let boundary = "PermissionsBoundary=$ACCOUNT:policy/team-boundary";
    let script = format!(
        "CreateUser UserName=ann Path=/team/ -> 403 AccessDenied
         CreateUser UserName=ann Path=/team/ PermissionsBoundary=$ADMIN -> 403 AccessDenied
         CreateUser UserName=ann {boundary} -> 403 AccessDenied
         CreateUser UserName=ann Path=/team/ {boundary}
         AttachUserPolicy UserName=ann PolicyArn=$ADMIN
         AttachUserPolicy UserName=unbounded PolicyArn=$ADMIN {boundary} -> 403 AccessDenied
         AttachUserPolicy UserName=lead Path=/team/ PolicyArn=$ADMIN {boundary} -> 403 AccessDenied
         DeleteUserPermissionsBoundary UserName=ann -> 403 AccessDenied"
    );
    run(&lead, &script);
    let ann = lead.with_credentials(&call(&lead, "CreateAccessKey UserName=ann"));
    ann.send(Request::new("GET", "/")).ok();
    run(&ann, "ListUsers -> 403 AccessDenied");
}

#[test]
fn denial_reveals_neither_the_entity_nor_the_reason_without_the_right_to_simulate() {
    let iam = IamServer::start();
    let ann = iam.user_with(
        "ann",
        &[statement("Deny", "iam:*", "$ACCOUNT:*/hidden/*") + ",'Sid':'KeepOut'"],
    );
    let attempts = [
        "GetUser UserName=x",
        "CreateUser UserName=x",
        "UpdateUser UserName=x NewUserName=y",
        "GetPolicy PolicyArn=$ACCOUNT:policy/hidden/X",
    ];
    let message = |line| {
        let response = call(&ann, line);
        response.assert_error(403, "AccessDenied");
        assert_eq!(response.header("x-cairn-denied-by"), None);
        response.field("Message")
    };
    let before = attempts.map(message);
    run(
        &iam.root,
        "CreateUser UserName=X Path=/hidden/
         CreatePolicy PolicyName=X Path=/hidden/ PolicyDocument=$ALLOW",
    );
    assert_eq!(attempts.map(message), before);

    let simulate = policy::allow("iam:SimulatePrincipalPolicy", "$ACCOUNT:user/ann");
    run(
        &iam.root,
        &format!("PutUserPolicy UserName=ann PolicyName=simulate PolicyDocument={simulate}"),
    );
    let response = call(&ann, attempts[0]);
    assert!(
        response
            .header("x-cairn-denied-by")
            .unwrap()
            .contains("KeepOut")
    );
}
