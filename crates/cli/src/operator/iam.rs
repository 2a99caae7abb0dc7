//! `cairn admin iam`.

mod table;

use std::path::Path;

use anyhow::{Context, Result, bail};
use cairn_admin::iam::{IamCall, IamOutput, PATH};
use cairn_config::toml_file::LEN_MAX;
use cairn_policy::policy::Attachment;
use cairn_runtime::text;
use clap::error::ErrorKind;
use clap::{Arg, ArgMatches, Command, FromArgMatches, Subcommand};
use serde_json::Value;

use super::{Cli, print, report_mistakes, request};

use table::{ACTIONS, Parameter};

/// Call from the command line. Its documents may still be names of files.
#[derive(Debug)]
pub(crate) struct IamCommand(IamCall);

impl Subcommand for IamCommand {
    fn augment_subcommands(parent: Command) -> Command {
        parent.subcommands(ACTIONS.iter().map(|(name, about, required, optional)| {
            Command::new(name)
                .about(about)
                .args(required.iter().map(|one| option(one).required(true)))
                .args(optional.iter().map(option))
        }))
    }

    fn augment_subcommands_for_update(parent: Command) -> Command {
        Self::augment_subcommands(parent)
    }

    fn has_subcommand(name: &str) -> bool {
        ACTIONS.iter().any(|(known, ..)| *known == name)
    }
}

impl FromArgMatches for IamCommand {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let call = ACTIONS.iter().find_map(|(name, _, required, optional)| {
            let values = matches.subcommand_matches(name)?;
            let parameters = required.iter().chain(*optional).filter_map(|(option, ..)| {
                Some((api_name(option), values.get_one::<String>(option)?.clone()))
            });
            Some(IamCall {
                action: api_name(name),
                parameters: parameters.collect(),
            })
        });
        call.map(Self)
            .ok_or_else(|| clap::Error::new(ErrorKind::MissingSubcommand))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// Runs the action, and prints its result as JSON.
pub(super) fn run(cli: &Cli, command: &IamCommand) -> Result<()> {
    let mut call = command.0.clone();
    for (name, value) in &mut call.parameters {
        if name == "PolicyArn" && !value.contains(':') {
            *value = policy_arn(cli, value)?;
        }
        if name.ends_with("Document")
            && let Some(path) = value.strip_prefix("file://")
        {
            *value = text::read_file(Path::new(path), LEN_MAX)
                .with_context(|| format!("cannot read {path}"))?;
        }
    }
    let output = all_pages(cli, call.clone())?;
    for (name, document) in call
        .parameters
        .iter()
        .filter(|(name, _)| name.ends_with("Document"))
    {
        let is_trust = name.contains("AssumeRole") || call.action.contains("AssumeRole");
        report_mistakes(
            document,
            if is_trust {
                Attachment::Trust
            } else {
                Attachment::LaxIdentity
            },
        );
    }
    print(cli.json || !output.is_empty(), &output, || {
        "done".to_owned()
    })
}

/// Returns the ARN of the only managed policy with this name.
fn policy_arn(cli: &Cli, name: &str) -> Result<String> {
    let call = IamCall {
        action: "ListPolicies".to_owned(),
        parameters: [].into(),
    };
    let output = all_pages(cli, call)?;
    let policies = output
        .get("Policies")
        .and_then(Value::as_array)
        .into_iter()
        .flatten();
    let arns = policies.filter_map(|policy| policy.get("Arn")?.as_str());
    let arns: Vec<_> = arns
        .filter(|arn| arn.rsplit('/').next() == Some(name))
        .collect();
    match arns.as_slice() {
        [arn] => Ok((*arn).to_owned()),
        [] => bail!("no policy is named {name}: see `cairn admin iam list-policies`"),
        _ => bail!(
            "several policies are named {name}: give {}",
            arns.join(" or ")
        ),
    }
}

/// Repeats a call until a page has no marker, and joins the lists.
fn all_pages(cli: &Cli, mut call: IamCall) -> Result<IamOutput> {
    let mut output = IamOutput::new();
    loop {
        let mut page: IamOutput = request(cli.api.post(PATH, &call))?;
        let marker = page.remove("Marker");
        page.remove("IsTruncated");
        for (name, value) in page {
            match (output.entry(name).or_insert(Value::Null), value) {
                (Value::Array(earlier), Value::Array(further)) => earlier.extend(further),
                (earlier, value) => *earlier = value,
            }
        }
        let Some(Value::String(marker)) = marker else {
            return Ok(output);
        };
        call.parameters.insert("Marker".to_owned(), marker);
    }
}

fn option((name, value_name, help): &Parameter) -> Arg {
    let option = Arg::new(name).long(name).help(help);
    if value_name.is_empty() {
        option
            .num_args(0)
            .default_missing_value("true")
            .action(clap::ArgAction::Set)
    } else {
        // The name of a user, group, role or policy may look like an option.
        option.value_name(value_name).allow_hyphen_values(true)
    }
}

/// Turns `group-name` into `GroupName`.
fn api_name(hyphenated: &str) -> String {
    let words = hyphenated.split('-').map(|word| word.split_at(1));
    words
        .map(|(first, rest)| first.to_uppercase() + rest)
        .collect()
}

#[cfg(test)]
mod tests {
    use cairn_identity_api::ApiAction;

    use super::*;

    #[test]
    fn every_subcommand_is_an_action_of_iam() {
        for (name, ..) in ACTIONS {
            assert!(
                ApiAction::all().any(|action| action.name() == api_name(name)),
                "{name}"
            );
        }
    }
}
