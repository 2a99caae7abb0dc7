//! Inline and managed policies, and their simulation.

use cairn_dev_tests::policy::{self, statement};

use crate::api::Iam;
use crate::script::{call, listed, run, texts};

const POLICY: &str = "PolicyArn=$ACCOUNT:policy/p";

#[test]
fn conditional_write_replaces_only_the_document_that_it_names() {
    let iam = Iam::start();
    run(
        &iam.root,
        "CreateUser UserName=ann
         CreatePolicy PolicyName=p PolicyDocument=$ALLOW
         CreateRole RoleName=r AssumeRolePolicyDocument=$TRUST",
    );
    let inline = "PutUserPolicy UserName=ann PolicyName=p";
    let managed = format!("CreatePolicyVersion {POLICY} SetAsDefault=true");
    let trust_of_ann = policy::trust("$ACCOUNT:user/ann");
    for (write, present, next) in [
        (inline, "", "$ALLOW"),
        (inline, "$ALLOW", "$DENY"),
        (managed.as_str(), "$ALLOW", "$DENY"),
        (
            "UpdateAssumeRolePolicy RoleName=r",
            "$TRUST",
            trust_of_ann.as_str(),
        ),
    ] {
        let line = format!("{write} PolicyDocument={next}");
        let script = format!("{line}\n{line} -> 409 ConcurrentModification");
        run(&iam.root.replacing(present), &script);
    }
}

#[test]
fn document_is_returned_percent_encoded_without_white_space_between_tokens() {
    let iam = Iam::start();
    run(
        &iam.root,
        "CreateUser UserName=ann\nPutUserPolicy UserName=ann PolicyName=INLINE PolicyDocument=$DENY",
    );
    let document = policy::allow("s3:*", "arn:aws:s3:::b/a +%20é");
    iam.root.put_policy(
        "User",
        "ann",
        &document.replace('{', &format!("\n{:5000}", '{')),
    );
    assert_eq!(
        listed(&iam.root, "ListUserPolicies UserName=ann", "member"),
        ["inline"]
    );
    let stored =
        call(&iam.root, "GetUserPolicy UserName=ann PolicyName=Inline").field("PolicyDocument");
    assert!(
        stored.starts_with("%7B%22Version%22%3A%222012-10-17"),
        "{stored}"
    );
    assert!(
        stored.ends_with("%2Fa%20%2B%2520%C3%A9%22%7D%5D%7D"),
        "{stored}"
    );
}

#[test]
fn malformed_and_oversized_documents_are_refused() {
    let iam = Iam::start();
    let of_len = |len: usize| {
        let empty = policy::allow("s3:*", "arn:aws:s3:::");
        empty.replace(":::", &format!(":::{}", "x".repeat(len - empty.len())))
    };
    let with_principal = policy::document(&[statement("Allow", "s3:*", "*") + ",'Principal':'*'"]);
    run(
        &iam.root,
        "CreateUser UserName=x
         CreateGroup GroupName=x
         CreateRole RoleName=x AssumeRolePolicyDocument=$TRUST",
    );
    for (action, len_max) in [
        ("PutUserPolicy UserName=x", 2_048),
        ("PutGroupPolicy GroupName=x", 5_120),
        ("PutRolePolicy RoleName=x", 10_240),
        ("CreatePolicy", 6_144),
    ] {
        let put = format!("{action} PolicyName=p PolicyDocument");
        let script = format!(
            "{put}=text -> 400 MalformedPolicyDocument
             {put}={with_principal} -> 400 MalformedPolicyDocument
             {put}= -> 400 ValidationError
             {put}={} -> 409 LimitExceeded
             {put}={}",
            of_len(len_max + 1),
            of_len(len_max)
        );
        run(&iam.root, &script);
    }
    run(
        &iam.root,
        "PutUserPolicy UserName=x PolicyName=q PolicyDocument=$ALLOW -> 409 LimitExceeded",
    );
}

#[test]
fn uses_of_a_policy_are_counted_and_listed_and_prevent_its_deletion() {
    let iam = Iam::start();
    let script = format!(
        "CreatePolicy PolicyName=p PolicyDocument=$ALLOW
         CreatePolicy PolicyName=unused PolicyDocument=$ALLOW
         CreateUser UserName=bounded PermissionsBoundary=$ACCOUNT:policy/p
         DeletePolicy {POLICY} -> 409 DeleteConflict
         CreateUser UserName=ann
         CreateGroup GroupName=team
         AttachUserPolicy UserName=ann {POLICY}
         AttachUserPolicy UserName=ann PolicyArn=$ADMIN
         AttachGroupPolicy GroupName=team {POLICY}"
    );
    run(&iam.root, &script);
    let policy = call(&iam.root, &format!("GetPolicy {POLICY}"));
    assert_eq!(
        [
            policy.field("AttachmentCount"),
            policy.field("PermissionsBoundaryUsageCount")
        ],
        ["2", "1"]
    );
    let holders = |filter, element| {
        listed(
            &iam.root,
            &format!("ListEntitiesForPolicy {POLICY} {filter}"),
            element,
        )
    };
    assert_eq!(holders("", "UserName"), ["ann", "bounded"]);
    assert_eq!(holders("", "GroupName"), ["team"]);
    assert_eq!(
        holders("PolicyUsageFilter=PermissionsBoundary", "UserName"),
        ["bounded"]
    );
    assert!(holders("EntityFilter=Group", "UserName").is_empty());
    let names = |line| listed(&iam.root, line, "PolicyName");
    assert_eq!(names("ListPolicies Scope=Local"), ["p", "unused"]);
    assert_eq!(
        names("ListPolicies OnlyAttached=true"),
        ["p", "AdministratorAccess"]
    );
    assert_eq!(
        names("ListAttachedUserPolicies UserName=ann"),
        ["AdministratorAccess", "p"]
    );
    assert_eq!(
        names("GetAccountAuthorizationDetails Filter.member.1=AWSManagedPolicy"),
        ["AdministratorAccess"]
    );
    run(
        &iam.root,
        &format!("DeleteUser UserName=bounded\nDeletePolicy {POLICY} -> 409 DeleteConflict"),
    );
}

#[test]
fn built_in_policies_are_read_only() {
    let iam = Iam::start();
    run(&iam.root, "GetPolicyVersion PolicyArn=$ADMIN VersionId=v1
         CreatePolicyVersion PolicyArn=$ADMIN PolicyDocument=$DENY -> 400 UnmodifiableEntity
         TagPolicy PolicyArn=$ADMIN Tags.member.1.Key=a Tags.member.1.Value=b -> 400 UnmodifiableEntity
         DeletePolicy PolicyArn=$ADMIN -> 400 UnmodifiableEntity");
}

#[test]
fn simulation_applies_resources_and_context_and_refuses_unsupported_input() {
    let iam = Iam::start();
    let condition = ",'Condition':{'IpAddress':{'aws:SourceIp':'192.0.2.0/24'}}";
    iam.user_with(
        "ann",
        &[
            statement("Allow", "s3:*", "arn:aws:s3:::a/*"),
            statement("Deny", "s3:PutObject", "*") + condition,
        ],
    );
    let simulate = "SimulatePrincipalPolicy PolicySourceArn=$ACCOUNT:user/ann ActionNames.member.1=s3:PutObject \
        ResourceArns.member.1=arn:aws:s3:::a/key ResourceArns.member.2=arn:aws:s3:::b/key";
    assert_eq!(
        listed(&iam.root, simulate, "EvalDecision"),
        ["allowed", "implicitDeny"]
    );
    let with_address = format!(
        "{simulate} ContextEntries.member.1.ContextKeyName=aws:SourceIp \
         ContextEntries.member.1.ContextKeyValues.member.1=192.0.2.7"
    );
    assert_eq!(
        texts(&iam.root, &with_address, "EvalDecision"),
        ["explicitDeny"; 2]
    );
    for further in [
        "PolicyInputList.member.1=$DENY",
        "ResourcePolicy=$DENY",
        "ActionNames.member.2=s3:Typo",
    ] {
        run(
            &iam.root,
            &format!("{simulate} {further} -> 400 InvalidInput"),
        );
    }
}
