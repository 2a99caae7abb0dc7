//! Reads settings from the TOML configuration file.

use std::path::Path;

use cairn_runtime::text::{self, Position};
use toml::de::{DeTable, DeValue};

use crate::load::{Assignment, SettingOrigin};
use crate::named::{FAMILIES, Family, NamedAssignment};
use crate::settings::{RawValue, SETTINGS, Setting};
use crate::toml_file::{self, Entry, Mistake};
use crate::{ConfigError, serve};

/// Reads the settings of a file. Blocks.
pub(super) fn read(path: &Path) -> Result<(Vec<Assignment>, Vec<NamedAssignment>), ConfigError> {
    let text =
        text::read_file(path, toml_file::LEN_MAX).map_err(|source| ConfigError::Unreadable {
            path: path.to_owned(),
            source,
        })?;
    parse(path, &quote_words(text)).map_err(|mistake| ConfigError::File {
        path: path.to_owned(),
        mistake,
    })
}

fn parse(path: &Path, text: &str) -> Result<(Vec<Assignment>, Vec<NamedAssignment>), Mistake> {
    let keys: Vec<&str> = SETTINGS
        .iter()
        .map(|setting| setting.key.as_str())
        .collect();
    let document = toml_file::parse(text, &keys)?;
    let mut assignments: Vec<Assignment> = Vec::new();
    let mut named = Vec::new();
    for section in toml_file::entries(&document) {
        let is_inside = |family: &&Family| family.section.split('.').next() == Some(section.key);
        let family = FAMILIES.into_iter().find(is_inside);
        let has_settings = SETTINGS.iter().any(|one| one.section == section.key);
        if let Some(family) = family.filter(|_| !has_settings) {
            named.extend(parse_named(path, text, &section, family)?);
            continue;
        }
        let table =
            section_table(&section).map_err(|reason| Mistake::at(text, section.offset, reason))?;
        for entry in toml_file::entries(table) {
            // The noun catches a setting such as `webhook_url`, whose error then describes the sections.
            if let Some(family) = family.filter(|family| entry.key.starts_with(family.noun)) {
                named.extend(parse_named(path, text, &entry, family)?);
                continue;
            }
            let position = Position::of(text, entry.offset);
            let mistake = |reason| Mistake { position, reason };
            let setting = find_setting(section.key, entry.key).map_err(mistake)?;
            if assignments
                .iter()
                .any(|one| one.setting.name == setting.name)
            {
                let key = entry.key;
                return Err(mistake(format!(
                    "{key} is set in [serve] and in [cluster]: remove one of them"
                )));
            }
            let raw = raw_value(entry.value.get_ref()).ok_or_else(|| {
                mistake(format!(
                    "{} must be a value, not a table or a nested list",
                    setting.name
                ))
            })?;
            let found = text
                .get(entry.value.span())
                .unwrap_or_default()
                .replace('\n', " ");
            if let Some(value) = setting.read(&raw, &found).map_err(mistake)? {
                let origin = SettingOrigin::File(path.to_owned(), position);
                assignments.push(Assignment {
                    setting,
                    value,
                    origin,
                });
            }
        }
    }
    Ok((assignments, named))
}

/// Reads the named sections below `section`, which is `family.section` or contains it.
fn parse_named<'a>(
    path: &Path,
    text: &str,
    section: &Entry<'a>,
    family: &Family,
) -> Result<Vec<NamedAssignment>, Mistake> {
    let misplaced = |entry: &Entry<'a>| {
        let Family { noun, section, .. } = family;
        let reason =
            format!("each {noun} is a section: write [{section}.NAME] on a line of its own");
        Mistake::at(text, entry.offset, reason)
    };
    let entries_of = |entry: &Entry<'a>| match entry.value.get_ref() {
        DeValue::Table(table) => Ok(toml_file::entries(table)),
        _ => Err(misplaced(entry)),
    };
    let mut sections = entries_of(section)?;
    let mut parts = family.section.split('.');
    if !parts.any(|part| part == section.key) {
        return Err(misplaced(section));
    }
    for part in parts {
        if let Some(other) = sections.iter().find(|entry| entry.key != part) {
            return Err(misplaced(other));
        }
        sections = sections
            .first()
            .map(entries_of)
            .transpose()?
            .unwrap_or_default();
    }
    let mut assignments = Vec::new();
    for named in sections {
        for entry in entries_of(&named)? {
            let position = Position::of(text, entry.offset);
            let mistake = |reason| Mistake { position, reason };
            let name = [family.section, named.key, entry.key].join(".");
            let name = name.escape_debug();
            assignments.push(NamedAssignment {
                setting: family
                    .find(named.key, entry.key)
                    .map_err(|advice| mistake(format!("there is no setting {name}: {advice}")))?,
                typed: match raw_value(entry.value.get_ref()) {
                    Some(RawValue::Text(typed)) => typed,
                    Some(RawValue::List(items)) if family.lists.contains(&entry.key) => {
                        items.join(",")
                    }
                    _ => return Err(mistake(format!("{name} must be a single value"))),
                },
                origin: SettingOrigin::File(path.to_owned(), position),
            });
        }
    }
    Ok(assignments)
}

/// Adds the quotes that TOML requires around values such as `64MiB`, `True` and `warning`. Only lines with a
/// syntax error change, so valid TOML keeps its meaning.
pub(super) fn quote_words(mut text: String) -> String {
    for _ in 0..SETTINGS.len() {
        let Some(span) = DeTable::parse(&text).err().and_then(|error| error.span()) else {
            break;
        };
        let line = toml_file::line_around(&text, span.start);
        let Some(quoted) = text.get(line.clone()).and_then(with_quotes) else {
            break;
        };
        text.replace_range(line, &quoted);
    }
    text
}

/// Rewrites `key = word # comment` as `key = "word"`. Returns `None` for any other line.
fn with_quotes(line: &str) -> Option<String> {
    let (key, rest) = line.split_once('=')?;
    let rest = rest.replace('\t', " ");
    let value = rest.split(" #").next()?.trim_matches(' ');
    // A space is allowed only before a unit.
    let word = match value.split_once(' ') {
        Some((number, unit)) if number.parse::<f64>().is_ok() => unit,
        _ => value,
    };
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "+-_.:/".contains(c);
    (!word.is_empty() && word.chars().all(is_plain)).then(|| format!("{key}= \"{value}\""))
}

/// Returns the table of a top-level entry, which must be a known section.
fn section_table<'a>(entry: &Entry<'a>) -> Result<&'a DeTable<'a>, String> {
    let mut sections: Vec<&str> = SETTINGS
        .iter()
        .map(|setting| setting.section.as_str())
        .collect();
    sections.dedup();
    let name = entry.key.escape_debug();
    let is_known = sections.contains(&entry.key);
    let families = FAMILIES.map(|family| format!("{}.NAME", family.section));
    sections.extend(families.iter().map(String::as_str));
    Err(match entry.value.get_ref() {
        DeValue::Table(table) if is_known => return Ok(table),
        _ if is_known => format!("{name} is a section: write [{name}] on a line of its own"),
        _ if matches!(entry.key, "account" | "user" | "bucket") => {
            format!("{name}s belong in a provisioning file (--provision)")
        }
        _ if entry.key == "fault" => {
            "fault rules belong in a file of their own (--faults)".to_owned()
        }
        DeValue::Table(_) => format!(
            "there is no section [{name}]: the sections are {}",
            sections.join(", ")
        ),
        _ => match Setting::closest(entry.key) {
            Some(meant) => format!("{name} is outside of any section: {}", suggest(meant)),
            None => format!(
                "there is no setting {name}: settings are in the sections {}",
                sections.join(", ")
            ),
        },
    })
}

fn find_setting(section: &str, key: &str) -> Result<&'static Setting, String> {
    let of_section = || SETTINGS.iter().filter(|setting| setting.section == section);
    of_section()
        .find(|setting| setting.key == key)
        .or_else(|| serve::shared_setting(key).filter(|_| section == "serve"))
        .ok_or_else(|| {
            let name = format!("{section}.{}", key.escape_debug());
            let advice = match Setting::closest(&name).or_else(|| Setting::closest(key)) {
                Some(meant) => suggest(meant),
                None if key.ends_with("access_key") || key.ends_with("secret_key") => {
                    "set the variables CAIRN_ROOT_ACCESS_KEY and CAIRN_ROOT_SECRET_KEY".to_owned()
                }
                None => {
                    let keys: Vec<&str> =
                        of_section().map(|setting| setting.key.as_str()).collect();
                    format!("[{section}] has {}", keys.join(", "))
                }
            };
            format!("there is no setting {name}: {advice}")
        })
}

fn suggest(setting: &Setting) -> String {
    format!("did you mean {} in [{}]?", setting.key, setting.section)
}

fn raw_value(value: &DeValue<'_>) -> Option<RawValue> {
    let DeValue::Array(items) = value else {
        return scalar_text(value).map(RawValue::Text);
    };
    let items = items.iter().map(|item| scalar_text(item.get_ref()));
    items.collect::<Option<_>>().map(RawValue::List)
}

/// Converts a TOML scalar to the string that would set the same value in an environment variable.
fn scalar_text(value: &DeValue<'_>) -> Option<String> {
    Some(match value {
        DeValue::String(text) => text.to_string(),
        DeValue::Integer(digits) => i64::from_str_radix(digits.as_str(), digits.radix())
            .map_or_else(|_| digits.to_string(), |number| number.to_string()),
        DeValue::Float(number) => number.to_string(),
        DeValue::Boolean(value) => value.to_string(),
        DeValue::Datetime(time) => time.to_string(),
        DeValue::Array(_) | DeValue::Table(_) => return None,
    })
}
