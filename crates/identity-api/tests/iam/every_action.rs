//! Every action in the table needs its own permission, and no other.

use std::collections::BTreeSet;

use cairn_dev_tests::policy::{self, statement};
use cairn_dev_tests::xml;
use cairn_identity_api::{ApiAction, Service};

use crate::api::{Caller, Iam};
use crate::script::{call, expand, run};

/// One call of each action, in an order in which all succeed. The first line of a paragraph has the resource
/// on which its calls need their permissions, and a parameter that they share.
const SCRIPT: &str = include_str!("every_action.txt");

struct Step {
    action: &'static str,
    resource: &'static str,
    /// Call in the form that `run` takes.
    line: String,
    /// Whether the call names an entity that an earlier step has created.
    needs_entity: bool,
}

fn steps() -> Vec<Step> {
    let first_word = |line: &'static str| line.split_once(' ').unwrap_or((line, ""));
    let mut steps = Vec::new();
    for paragraph in SCRIPT.split("\n\n") {
        let mut lines = paragraph.lines().map(first_word);
        let (resource, shared) = lines.next().unwrap();
        steps.extend(lines.enumerate().map(|(index, (action, rest))| Step {
            action,
            resource,
            line: format!("{action} {shared} {rest}"),
            needs_entity: !resource.ends_with(['*', '/'])
                && (index > 0 || !action.starts_with("Create")),
        }));
    }
    steps
}

/// Callers whose policies are rewritten for each step.
struct Callers {
    root: Caller,
    /// User with only the step's permission, on only its resource.
    exact: Caller,
    /// Users with all other permissions, by name.
    refused: Vec<(&'static str, Caller)>,
    /// ARN of a role with all permissions, which `exact` may assume.
    role: String,
    /// Number of the only version of the policy `others`.
    version: u32,
}

impl Callers {
    fn create(root: &Caller) -> Self {
        let exact = root.create_user("exact");
        let refused = ["lacking", "denied", "bounded", "elsewhere"]
            .map(|name| (name, root.create_user(name)));
        let role = root.create_role("administrator", &exact);
        run(
            root,
            "CreatePolicy PolicyName=others PolicyDocument=$ALLOW
             AttachUserPolicy UserName=lacking PolicyArn=$ACCOUNT:policy/others
             AttachUserPolicy UserName=elsewhere PolicyArn=$ACCOUNT:policy/others
             AttachUserPolicy UserName=denied PolicyArn=$ADMIN
             AttachUserPolicy UserName=bounded PolicyArn=$ADMIN
             PutUserPermissionsBoundary UserName=bounded PermissionsBoundary=$ACCOUNT:policy/others
             AttachRolePolicy RoleName=administrator PolicyArn=$ADMIN",
        );
        Self {
            root: root.clone(),
            exact,
            refused: refused.into(),
            role,
            version: 1,
        }
    }

    /// Sets the policies for a step, and returns the callers that must be refused.
    fn prepare(&mut self, step: &Step) -> Vec<(&'static str, Caller)> {
        let action = format!("iam:{}", step.action);
        let resource = expand(step.resource);
        let allow_except = |element: &str, action, resource| {
            let negated = format!("Not{element}");
            policy::document(&[statement("Allow", action, resource).replacen(element, &negated, 1)])
        };
        let others = allow_except("Action", &action, "*");
        self.root
            .put_policy("User", "exact", &policy::allow(&action, &resource));
        self.root
            .put_policy("User", "denied", &policy::deny(&action, &resource));
        self.root.put_policy(
            "User",
            "elsewhere",
            &allow_except("Resource", "*", &resource),
        );
        let script = format!(
            "CreatePolicyVersion PolicyArn=$ACCOUNT:policy/others SetAsDefault=true PolicyDocument={others}
             DeletePolicyVersion PolicyArn=$ACCOUNT:policy/others VersionId=v{}",
            self.version
        );
        run(&self.root, &script);
        self.version += 1;
        let session = self.exact.assume_role(&self.role, &[("Policy", &others)]);
        self.refused
            .iter()
            .cloned()
            .chain([("session", session)])
            .collect()
    }
}

/// Returns everything that a step can change.
fn account_state(root: &Caller) -> [String; 4] {
    let reads = [
        "GetAccountAuthorizationDetails",
        "ListAccessKeys UserName=subject",
        "ListAccountAliases",
        "GetOpenIDConnectProvider OpenIDConnectProviderArn=$ACCOUNT:oidc-provider/login.invalid",
    ];
    reads.map(|line| call(root, line).text())
}

#[test]
fn script_calls_every_action_of_the_table() {
    let actions = ApiAction::all().filter(|action| action.service() == Service::Iam);
    let names: BTreeSet<_> = actions.map(ApiAction::name).collect();
    assert_eq!(names, steps().iter().map(|step| step.action).collect());
}

#[test]
fn action_runs_only_with_its_own_permission_and_in_its_own_account() {
    let iam = Iam::start();
    let foreigner = iam.add_account("111122223333");
    let mut callers = Callers::create(&iam.root);
    for step in steps() {
        let keys = call(&iam.root, "ListAccessKeys UserName=subject");
        let line = step.line.replace(
            "$KEY",
            &xml::text(&keys.body, "AccessKeyId").unwrap_or_default(),
        );
        let request = line.split(" -> ").next().unwrap();
        let other_action = if step.action == "ListGroups" {
            "ListAccountAliases"
        } else {
            "ListGroups"
        };
        let refused = callers.prepare(&step);
        let before = account_state(&iam.root);

        for (name, caller) in &refused {
            let outcome = call(caller, request).status_and_code();
            assert_eq!(outcome, (403, "AccessDenied".to_owned()), "{name}: {line}");
            run(caller, other_action);
        }
        if step.needs_entity {
            assert!(
                matches!(call(&foreigner, request).status, 403 | 404),
                "{line}"
            );
        }
        assert_eq!(account_state(&iam.root), before, "{line}");

        run(&callers.exact, &line);
        let is_read = ["Get", "List", "Simulate"]
            .iter()
            .any(|verb| step.action.starts_with(verb));
        let has_effect = !is_read && request == line;
        assert_eq!(account_state(&iam.root) != before, has_effect, "{line}");
    }
}
