//! The names that IAM allows, with messages for people.

use cairn_identity::Kind;
use cairn_runtime::printable::{HELP_NAME_RULE, requests_help};

use super::{Field, GrantError};

/// Checks the name of a new user, group, role or policy. Unlike IAM, also refuses one whose deletion would only print
/// the help of the command.
///
/// # Errors
/// `Invalid`, with the cure.
pub fn check_name(kind: Kind, name: &str) -> Result<(), GrantError> {
    let len_max = match kind {
        Kind::User | Kind::Role => 64,
        _ => 128,
    };
    let is_permitted = |letter: char| letter.is_ascii_alphanumeric() || "+=,.@_-".contains(letter);
    let mistake = match name.chars().find(|letter| !is_permitted(*letter)) {
        Some(' ') => "cannot have a space".to_owned(),
        Some(letter) => format!("cannot have {letter:?}"),
        None if name.is_empty() || name.len() > len_max => {
            format!("must have 1 to {len_max} characters")
        }
        None if requests_help(name) => HELP_NAME_RULE.to_owned(),
        None => return Ok(()),
    };
    let example = match kind {
        Kind::User => "anna.meier",
        _ => "sales-team",
    };
    let reason = format!(
        "a {kind}'s name {mistake}: use the letters a to z, digits and + = , . @ _ -, as in {example}"
    );
    Err(GrantError::invalid(Field::Person, reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_that_would_print_the_help_is_refused() {
        for kind in [Kind::User, Kind::Group, Kind::Role, Kind::Policy] {
            for name in ["--help", "-h", "-hans", "--version", "-V"] {
                assert!(check_name(kind, name).is_err(), "{name}");
            }
            for name in ["help", "a-h", "--helper", "-x"] {
                assert!(check_name(kind, name).is_ok(), "{name}");
            }
        }
    }
}
