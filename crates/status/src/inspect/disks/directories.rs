//! Problems of the directories of a single server. Does no I/O.

use cairn_admin_api::printable::quote;
use cairn_admin_api::status::{
    DirectoryStatus, DiskStatus, Finding, FindingKind, ServerStatus, Subject,
};

/// Returns the findings that do not concern the disks of the directories.
pub(crate) fn check(server: Option<&ServerStatus>, disks: &[DiskStatus]) -> Vec<Finding> {
    let Some(server) = server else {
        return Vec::new();
    };
    let mut findings = Vec::new();
    let directories = || server.directories.iter();
    findings.extend(directories().filter_map(|one| {
        Some(
            FindingKind::HistoriesDiffer
                .about(Subject::Place(one.path.clone()), one.other_history.clone()?),
        )
    }));
    let missing = directories().filter(|one| !one.is_present && one.other_history.is_none());
    let of_metadata = missing.filter(|directory| directory.is_for_metadata);
    findings.extend(of_metadata.map(missing_metadata));
    findings.extend(
        directories()
            .filter(|one| one.is_metadata_ill)
            .map(ill_metadata),
    );
    let copies = server.metadata_copies();
    let required = server.metadata_copies_wanted;
    let has_failed = |one: &DirectoryStatus| {
        // A directory without a readable label may hold any of the failed disks.
        let mut failed = disks.iter().filter(|disk| !disk.is_in_service());
        !one.is_for_metadata && failed.any(|disk| one.disk.is_none_or(|own| own == disk.disk))
    };
    let works = |one: &DirectoryStatus| one.is_present && !one.is_metadata_ill && !has_failed(one);
    if copies < required && directories().all(works) {
        let cause = format!("{copies} of {required} copies of the metadata are up to date");
        findings.push(FindingKind::NotVoter.about_store(cause).cure(
            "remove no disk while the others catch up; if this lasts, check the disks that hold no metadata, and restart \
             the server",
        ));
    }
    findings.extend(check_shared_disks(server));
    findings.extend(server.other_store.iter().map(|other| {
        let cause = format!("this store is new and empty, but {other}");
        FindingKind::EmptyStore.about_store(cause).cure(
            "if you meant that store, stop the server, and correct its directories or run `cairn recover --point latest`; otherwise this \
             warning ends with the first object",
        )
    }));
    findings
}

fn ill_metadata(directory: &DirectoryStatus) -> Finding {
    let path = &directory.path;
    let cause = format!(
        "the copy of the metadata in {path} is ill, because its disk hangs or has just done so"
    );
    FindingKind::MetaNodeIll
        .about(Subject::Place(path.clone()), cause)
        .cure("check `dmesg`, SMART and the load of that disk; if it is broken, replace it")
}

fn missing_metadata(directory: &DirectoryStatus) -> Finding {
    let path = &directory.path;
    let cause = format!("{path} is missing, with a copy of the metadata");
    let first = match &directory.new_path {
        Some(new) => format!("{}; if {new} is to replace a lost disk,", left_alone(new)),
        None => "mount it again; if it is lost, mount an empty disk there and".to_owned(),
    };
    FindingKind::MetaNodeUnreachable
        .about(Subject::Place(path.clone()), cause)
        .cure(format!("{first} run `cairn recover`"))
}

/// Returns the first part of the cure for a directory in whose place the server was started with the path `new`.
fn left_alone(new: &str) -> String {
    format!(
        "the server was started with {new} instead, and leaves that alone, because it is new and empty: if that is a \
         mistake, correct the path or mount the disk, and restart the server"
    )
}

fn check_shared_disks(server: &ServerStatus) -> Option<Finding> {
    let shared = server.on_shared_disks();
    let describe = |one: &&DirectoryStatus| match (one.physical_disks.as_slice(), &one.volume) {
        ([], None) => one.path.clone(),
        ([], Some(volume)) => format!("{} (on {volume})", one.path),
        (disks, _) => format!("{} (on {})", one.path, disks.join(" and ")),
    };
    let names: Vec<_> = shared.iter().map(describe).collect();
    let message = format!(
        "{} are not all on separate physical disks, so one failing disk counts as several",
        names.join(", ")
    );
    (!names.is_empty()).then(|| {
        FindingKind::DisksShared
            .about_store(message)
            .cure("mount a disk for each")
    })
}

/// Adds the cure to a finding about a directory whose disk is not in service.
pub(super) fn cure(finding: Finding, directory: &DirectoryStatus) -> Finding {
    let path = quote(&directory.path);
    if directory.other_history.is_some() {
        return finding.cure(
            "it holds another history; choose one, as the problem `histories-differ` describes",
        );
    }
    if let Some(new) = &directory.new_path {
        let first = left_alone(new);
        let new = quote(new);
        return finding.cure_with(
            format!(
                "{first}; otherwise run `mkdir -p {new}` as the server's user, and replace the disk"
            ),
            format!("cairn admin disk replace {path} --path {new}"),
        );
    }
    let first = if directory.is_omitted {
        "the server was started without it, so run `cairn admin disk add` with the path that it has now".to_owned()
    } else if directory.is_present {
        format!("if you can repair it, run `cairn admin disk add {path}` afterwards")
    } else {
        "if its disk still works, mount it again and check its owner".to_owned()
    };
    finding.cure_with(
        format!("{first}; {}", replacement(&path)),
        format!("cairn admin disk replace {path}"),
    )
}

/// Returns the steps that replace the disk of a directory, whose `path` is quoted for a shell.
pub(super) fn replacement(path: &str) -> String {
    format!(
        "otherwise mount an empty disk there, run `mkdir -p {path}` as the server's user, and replace the disk"
    )
}
