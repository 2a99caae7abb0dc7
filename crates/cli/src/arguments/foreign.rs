//! Translates the command lines of other S3 servers, such as `minio server /data`, to `cairn dev`.

use std::collections::VecDeque;
use std::ffi::{OsStr, OsString};
use std::path::Path;

use cairn_config::{FlagValue, ForeignCommand, foreign_flag, values};
use clap::Subcommand;

use super::Command;

/// Names of the programs of other S3 servers. The container image has links with these names.
const OTHER_PROGRAMS: [&str; 2] = ["minio", "rustfs"];

/// Options that `cairn` accepts without a subcommand.
const TOP_LEVEL_FLAGS: [&str; 4] = ["-h", "--help", "-V", "--version"];

/// Release of MinIO with which `make minio-test` compares Cairn.
const MINIO_RELEASE: &str = "RELEASE.2025-01-20T14-49-07Z";

/// Whether a word is a name or path under which this program is started.
pub(crate) fn is_program_name(word: &OsStr) -> bool {
    let name = Path::new(word).file_name();
    name.is_some_and(|name| name == "cairn" || is_other_program(name))
}

/// Returns the reply to `minio --version`, in the form that test libraries look for; `None` for other command lines.
pub(super) fn minio_version(words: &[OsString], commit: Option<&str>) -> Option<String> {
    let ([program, flag] | [_, program, flag]) = words else {
        return None;
    };
    let is_minio = Path::new(program).file_name()? == "minio";
    (is_minio && (flag == "--version" || flag == "-v")).then(|| {
        let version = env!("CARGO_PKG_VERSION");
        let commit = commit.map_or_default(|id| format!(", {id}"));
        format!("minio version {MINIO_RELEASE} (imitated by cairn {version}{commit})\n")
    })
}

/// Returns the command line in Cairn's own form. If it had the form of another S3 server, also returns the parts
/// that `cairn dev` has no option for. `words` begins with the name of the program.
pub(super) fn translate(
    words: Vec<OsString>,
    is_container: bool,
) -> (Vec<OsString>, Option<ForeignCommand>) {
    let mut rest = VecDeque::from(words);
    let started_as = rest.pop_front().unwrap_or_default();
    let started_as = Path::new(&started_as).file_name().map(OsStr::to_owned);
    // A path such as `/data/minio` is a data directory, unless `server` follows it.
    let precedes_server = rest.get(1).is_some_and(|word| word == "server");
    let program = rest
        .pop_front_if(|word| is_other_program(word) || (precedes_server && is_program_name(word)))
        .or_else(|| started_as.filter(|name| is_other_program(name)));
    let has_server_word = rest.pop_front_if(|word| word == "server").is_some();
    let mut translated = vec![OsString::from("cairn")];
    if !has_server_word && !starts_server(&rest, is_container || program.is_some()) {
        translated.extend(rest);
        return (translated, None);
    }
    // MinIO also accepts options before `server`, which must not become a data directory then.
    if !has_server_word
        && rest
            .front()
            .is_some_and(|word| word.as_encoded_bytes().starts_with(b"-"))
        && let Some(position) = rest.iter().position(|word| word == "server")
    {
        rest.remove(position);
    }
    translated.push("dev".into());
    let mut command = ForeignCommand {
        is_rustfs: program.is_some_and(|name| name == "rustfs"),
        flags: Vec::new(),
    };
    while let Some(word) = rest.pop_front() {
        match take_flag(&word, &mut rest) {
            Some(flag) => command.flags.push(flag),
            None => translated.push(word),
        }
    }
    (translated, Some(command))
}

fn is_other_program(name: &OsStr) -> bool {
    OTHER_PROGRAMS.iter().any(|other| name == *other)
}

/// Whether arguments without a subcommand are meant to start a server. A mistyped subcommand must remain an
/// error instead of becoming a data directory, so a directory counts only if it is clearly a path.
/// `expects_server` is true if the context already suggests a server, so that no directory is needed.
fn starts_server(arguments: &VecDeque<OsString>, expects_server: bool) -> bool {
    let is_path = |word: &OsString| {
        let word = word.to_string_lossy();
        word.contains('/') || word.starts_with('.') || word.contains("...")
    };
    let Some(first) = arguments.front().map(|word| word.to_string_lossy()) else {
        return expects_server;
    };
    if !first.starts_with('-') {
        return arguments.front().is_some_and(is_path);
    }
    let mut words = arguments.iter().filter_map(|word| word.to_str());
    let is_own = TOP_LEVEL_FLAGS.contains(&&*first) || words.any(Command::has_subcommand);
    let has_server_word = arguments.iter().any(|word| word == "server");
    !is_own && (expects_server || has_server_word || arguments.back().is_some_and(is_path))
}

/// If `word` is an option of another S3 server, returns its name and value. A separate value is removed from the
/// front of `rest`. Returns `None` if a required value is missing, so that the parser reports the option.
fn take_flag(word: &OsStr, rest: &mut VecDeque<OsString>) -> Option<(String, String)> {
    let word = word.to_str()?;
    if let Some((name, value)) = word.split_once('=') {
        return foreign_flag(name).map(|_| (name.to_owned(), value.to_owned()));
    }
    let value = match foreign_flag(word)? {
        FlagValue::Required => rest.pop_front()?,
        FlagValue::OptionalBoolean => rest
            .pop_front_if(|next| values::boolean(&next.to_string_lossy()).is_ok())
            .unwrap_or_else(|| "true".into()),
    };
    Some((word.to_owned(), value.to_string_lossy().into_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the translated command line, followed by the other server's options in brackets.
    fn translated(line: &str, is_container: bool) -> String {
        let (words, command) =
            translate(line.split(' ').map(OsString::from).collect(), is_container);
        let words = words.join(OsStr::new(" ")).into_string().unwrap();
        let Some(ForeignCommand { flags, .. }) = command else {
            return words;
        };
        let flags: Vec<String> = flags
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        format!("{words} [{}]", flags.join(" "))
    }

    #[test]
    fn version_has_the_form_of_minio_only_under_that_name() {
        for (line, is_minio) in [
            ("/usr/bin/minio --version", true),
            ("cairn minio -v", true),
            ("cairn --version", false),
            ("minio --help", false),
        ] {
            let words: Vec<_> = line.split(' ').map(OsString::from).collect();
            let reply = minio_version(&words, None).unwrap_or_default();
            assert_eq!(
                reply.starts_with("minio version RELEASE."),
                is_minio,
                "{line}"
            );
        }
    }

    #[test]
    fn commands_of_other_servers_become_cairn_dev() {
        for (line, expected) in [
            ("cairn /data", "/data []"),
            ("cairn data{0...3}", "data{0...3} []"),
            ("cairn rustfs /data", "/data []"),
            ("cairn server data", "data []"),
            ("cairn minio server /a /b", "/a /b []"),
            (
                "/usr/bin/minio server /data --address :1",
                "/data --address :1 []",
            ),
            ("rustfs", "[]"),
            (
                "cairn --certs-dir /c server /data",
                "/data [--certs-dir=/c]",
            ),
            ("minio --quiet server /data", "/data [--quiet=true]"),
            ("cairn /usr/local/bin/minio server /data", "/data []"),
            ("cairn /data/minio", "/data/minio []"),
            (
                "cairn --compat server -S c data",
                "data [--compat=true -S=c]",
            ),
            (
                "cairn --address :1 --console-enable /data",
                "--address :1 /data [--console-enable=true]",
            ),
            (
                "rustfs --console-enable false --region=eu /data",
                "/data [--console-enable=false --region=eu]",
            ),
            (
                "cairn server --access-key a --secret-key b=/ d",
                "d [--access-key=a --secret-key=b=/]",
            ),
            ("cairn server --region", "--region []"),
        ] {
            assert_eq!(translated(line, false), format!("cairn dev {expected}"));
        }
    }

    #[test]
    fn own_commands_and_typing_errors_are_not_translated() {
        for line in [
            "cairn amdin",
            "cairn dev --region eu",
            "cairn --help",
            "cairn -V",
            "cairn --json admin provision ./users.toml",
            "cairn salvage /data/meta",
        ] {
            assert_eq!(translated(line, false), line);
            assert_eq!(translated(line, true), line);
        }
    }

    #[test]
    fn directory_may_be_left_out_only_in_a_container() {
        for (line, expected) in [
            ("cairn", "cairn dev []"),
            ("cairn --in-memory", "cairn dev --in-memory []"),
        ] {
            assert_eq!(translated(line, false), line);
            assert_eq!(translated(line, true), expected);
        }
    }
}
