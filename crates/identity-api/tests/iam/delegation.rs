//! Administrators with limited permissions: resources, condition keys and kinds of sessions.

use cairn_dev_tests::policy::{self, statement};

use crate::api::Iam;
use crate::script::{call, run};

fn allow_if(action: &str, operator: &str, key: &str, value: &str) -> String {
    let allow = statement("Allow", action, "*");
    format!("{allow},'Condition':{{'{operator}':{{'{key}':'{value}'}}}}")
}

#[test]
fn condition_on_a_replaced_boundary_tests_the_new_one() {
    let iam = Iam::start();
    let lead = iam.user_with(
        "lead",
        &[allow_if(
            "iam:*",
            "ArnEquals",
            "iam:PermissionsBoundary",
            "$ACCOUNT:policy/p",
        )],
    );
    run(
        &iam.root,
        "CreatePolicy PolicyName=p PolicyDocument=$ALLOW
         CreateRole RoleName=r AssumeRolePolicyDocument=$TRUST",
    );
    run(
        &lead,
        "UpdateRole RoleName=r Description=new -> 403 AccessDenied
         PutRolePermissionsBoundary RoleName=r PermissionsBoundary=$ACCOUNT:policy/p
         UpdateRole RoleName=r Description=new
         PutRolePermissionsBoundary RoleName=r PermissionsBoundary=$ADMIN -> 403 AccessDenied",
    );
}

#[test]
fn no_other_spelling_or_new_name_evades_a_denial() {
    let iam = Iam::start();
    let statements = [
        allow_if(
            "iam:*",
            "StringNotEquals",
            "iam:PolicyARN",
            "$ACCOUNT:policy/Strong",
        ),
        statement("Deny", "iam:*", "$ACCOUNT:user/board/Chief"),
        statement("Deny", "iam:*", "$ACCOUNT:*/staff/*"),
    ];
    let lead = iam.user_with("lead", &statements);
    run(
        &iam.root,
        "CreateUser UserName=Chief Path=/board/
         CreateGroup GroupName=g
         CreatePolicy PolicyName=Strong PolicyDocument=$ALLOW",
    );
    run(
        &lead,
        "CreateAccessKey UserName=chief -> 403 AccessDenied
         UpdateUser UserName=Chief NewPath=/ -> 403 AccessDenied
         UpdateUser UserName=lead NewPath=/staff/ -> 403 AccessDenied
         UpdateGroup GroupName=g NewPath=/staff/ -> 403 AccessDenied
         UpdateGroup GroupName=g NewPath=/other/
         AttachGroupPolicy GroupName=g PolicyArn=$ADMIN",
    );
    for arn in [
        "$ACCOUNT:policy/Strong",
        "$ACCOUNT:policy/strong",
        "$ACCOUNT:policy/x/Strong",
        "arn:aws:iam:::policy/Strong",
    ] {
        let response = call(
            &lead,
            &format!("AttachGroupPolicy GroupName=g PolicyArn={arn}"),
        );
        assert!(matches!(response.status, 403 | 404), "{arn}");
    }
}

#[test]
fn tags_of_the_request_and_of_the_entity_are_condition_keys() {
    let iam = Iam::start();
    let statements = [
        statement("Allow", "iam:CreateUser", "*"),
        allow_if("iam:*", "StringEquals", "aws:RequestTag/team", "red"),
        allow_if("iam:GetUser", "StringEquals", "aws:ResourceTag/team", "red"),
        allow_if(
            "iam:UntagUser",
            "ForAllValues:StringEquals",
            "aws:TagKeys",
            "team",
        ),
    ];
    let lead = iam.user_with("lead", &statements);
    let team = "Tags.member.1.Key=team Tags.member.1.Value";
    let script = format!(
        "CreateUser UserName=ann {team}=blue -> 403 AccessDenied
         CreateUser UserName=ann {team}=red
         GetUser UserName=ann
         DeleteUser UserName=ann {team}=red -> 403 AccessDenied
         UntagUser UserName=ann TagKeys.member.1=team TagKeys.member.2=site -> 403 AccessDenied
         UntagUser UserName=ann TagKeys.member.1=team
         GetUser UserName=ann -> 403 AccessDenied"
    );
    run(&lead, &script);
}

#[test]
fn of_all_sessions_only_those_of_roles_can_call_iam() {
    let iam = Iam::start();
    let everything = policy::allow("*", "*");
    let ann = iam.user_with("ann", &[statement("Allow", "*", "*")]);
    for caller in [&ann, &iam.root, &iam.add_account("111122223333")] {
        let federated = caller.sts(
            "GetFederationToken",
            &[("Name", "guest"), ("Policy", &everything)],
        );
        for issued in [
            caller.sts("GetSessionToken", &[]),
            caller.sts("AssumeRole", &[]),
            federated,
        ] {
            run(
                &caller.with_credentials(&issued),
                "ListUsers -> 403 AccessDenied\nCreateAccessKey -> 403 AccessDenied",
            );
        }
    }
    let session = ann.assume_role(&iam.root.create_role("role", &ann), &[]);
    run(&session, "ListUsers -> 403 AccessDenied");
    iam.root.put_policy("Role", "role", &everything);
    run(
        &session,
        "ListUsers\nCreateAccessKey -> 400 ValidationError",
    );
}
