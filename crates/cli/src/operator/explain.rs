//! `cairn admin explain`.

use std::fmt;
use std::process::ExitCode;

use anyhow::Result;
use cairn_admin::explain::{ConditionKeys, Explanation, PATH, Question};
use cairn_admin_api::printable;
use clap::Args;

use super::{Cli, exit_code, request};
use crate::text::Text;

#[derive(Debug, Args)]
pub(crate) struct ExplainArguments {
    /// Caller: the name or ARN of a user, the ARN of a role, an account, an access key, `root` or `anonymous`.
    /// For a single sign-on, the ARN of the OIDC provider, or `ldap`.
    user: String,
    /// Action as policies spell it, such as `s3:GetObject`, `iam:CreateUser` or `sts:AssumeRole`.
    action: String,
    /// ARN of the resource, or `*`. For S3 also BUCKET or BUCKET/KEY.
    resource: String,
    /// Condition keys of the request, such as `aws:SourceIp=192.0.2.7`. Repeat a key to give it several values.
    #[arg(long, value_name = "KEY=VALUE", num_args = 1.., value_parser = parse_pair)]
    context: Vec<(String, String)>,
}

/// Prints the decision. The exit code is 2 for a denial.
pub(super) fn run(cli: &Cli, arguments: &ExplainArguments) -> Result<ExitCode> {
    let mut context = ConditionKeys::new();
    for (key, value) in arguments.context.iter().cloned() {
        context.entry(key).or_default().push(value);
    }
    let question = Question {
        user: arguments.user.clone(),
        action: arguments.action.clone(),
        resource: arguments.resource.clone(),
        context,
    };
    let explanation: Explanation = request(cli.api.post(PATH, &question))?;
    cli.print(&explanation, || explanation.text())?;
    Ok(exit_code(explanation.allowed))
}

fn parse_pair(typed: &str) -> Result<(String, String), &'static str> {
    let pair = typed.split_once('=');
    let (key, value) = pair.ok_or("must be KEY=VALUE, such as aws:SourceIp=192.0.2.7")?;
    Ok((key.to_owned(), value.to_owned()))
}

impl Text for Explanation {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", printable::foreign(&self.reason))?;
        writeln!(f, "  principal  {}", self.principal)?;
        writeln!(f, "  action     {}", self.action)?;
        writeln!(f, "  resource   {}", self.resource)?;
        let mut label = "context";
        for (key, values) in &self.context {
            writeln!(f, "  {label:9}  {key}={}", values.join(", "))?;
            label = "";
        }
        for mistake in &self.mistakes {
            writeln!(f, "warning: {}", printable::foreign(mistake))?;
        }
        Ok(())
    }
}
