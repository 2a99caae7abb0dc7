//! Rotation of the master key. The processes seal their secrets again by themselves (see `cairn_master_key`), so
//! only the files change here:
//!
//! 1. `master.key.next` gets a new key, followed by those of all files.
//! 2. Every file gets these keys.
//! 3. Once the status shows that nothing but older backups needs the old keys, each key that not even those need
//!    is stored as `master.key.former-ID`, and then removed from the files.
//!
//! A repeated command begins with the keys of all files again, so it never depends on how far step 3 has come.

use std::io::{self, IsTerminal};

use anyhow::{Context, Result, bail, ensure};
use cairn_admin_api::status::{ClusterStatus, MasterKeyState, MasterKeyStatus, NodeRole};
use cairn_admin_api::units::listed;
use cairn_crypto::{KeyId, MasterKey, parse_keys};

use super::Outcome;
use super::folders::StoredFile;
use super::sites::{MasterKeyFiles, Site};
use super::waiting::{Waiter, require_up};
use crate::operator::report_line;

/// Replaces the master key. Without `makes_key`, only finishes the last rotation.
pub(super) fn rotate(site: &dyn Site, waiter: &Waiter, makes_key: bool) -> Result<Outcome> {
    let files = site.master_key_files()?;
    let next = files.main.next();
    let present = read_all(&files)?;
    let status = site.status()?;
    check_completeness(&status, &present, &files.main)?;
    let first = match pending_key(&next, &present)? {
        Some(key) => key,
        None if makes_key => create_key(&next, &present)?,
        None => current_key(&status, &present)?,
    };
    if !present.contains(&first) {
        request_copy(&next, &files.main)?;
    }
    let mut keys = vec![first];
    append(&mut keys, &present);
    install(&files, &keys, &keys)?;

    let ids: Vec<KeyId> = keys.iter().map(MasterKey::id).collect();
    let (needed, status) = waiter.until(|| {
        let status = site.status()?;
        Ok((needed_keys(&status, &ids)?, status))
    })?;
    let (kept, unused): (Vec<_>, Vec<_>) = keys
        .iter()
        .cloned()
        .partition(|key| needed.contains(&key.id()));
    for key in &unused {
        former(&files.main, key).write(&lines(std::slice::from_ref(key)))?;
    }
    install(&files, &kept, &keys)?;
    waiter.until(|| require_unloaded(&site.status()?, &unused))?;
    next.remove()?;
    let mut outcome = outcome(&files.main, &status, &kept, &unused);
    // Long after a rotation, the store also has secrets that the old key has never protected.
    if makes_key {
        outcome.add_opened_secrets(site.secrets());
    }
    Ok(outcome)
}

/// Returns the keys of all files, each once, beginning with those of the main file.
fn read_all(files: &MasterKeyFiles) -> Result<Vec<MasterKey>> {
    let mut keys = read(&files.main)?;
    for copy in &files.copies {
        append(&mut keys, &read(copy)?);
    }
    Ok(keys)
}

/// Fails if the store uses a key that the files lack. They are then damaged, or those of another store.
fn check_completeness(status: &ClusterStatus, keys: &[MasterKey], main: &StoredFile) -> Result<()> {
    let is_in_use = |key: &&MasterKeyStatus| match key.state {
        MasterKeyState::Current => true,
        MasterKeyState::Needed => key.secrets > 0,
        MasterKeyState::Unused | MasterKeyState::Missing => false,
    };
    for MasterKeyStatus { id, .. } in status.master_keys.iter().filter(is_in_use) {
        ensure!(
            keys.iter().any(|key| key.id() == *id),
            "{main} lacks master key {id}, which the store uses: put the right file back first"
        );
    }
    Ok(())
}

/// Returns the new key of an interrupted rotation. A file that lacks the newest of the `present` keys is left from an
/// earlier one, for example on a disk that was away, and its key must not come back into use.
fn pending_key(next: &StoredFile, present: &[MasterKey]) -> Result<Option<MasterKey>> {
    let Some(content) = next.read()? else {
        return Ok(None);
    };
    let keys = parse(next, &content)?;
    let is_pending = present.first().is_some_and(|newest| keys.contains(newest));
    Ok(keys.into_iter().next().filter(|_| is_pending))
}

/// Stores a new key in `next`, followed by the `present` ones, so that a copy of that file opens everything.
fn create_key(next: &StoredFile, present: &[MasterKey]) -> Result<MasterKey> {
    let key = MasterKey::generate();
    let content = lines(&[std::slice::from_ref(&key), present].concat());
    parse_keys(&content).context("no room for a new key: run the command with --finish first")?;
    next.write(&content)?;
    Ok(key)
}

/// Returns the key that seals new secrets.
fn current_key(status: &ClusterStatus, present: &[MasterKey]) -> Result<MasterKey> {
    let mut statuses = status.master_keys.iter();
    let current = statuses.find(|key| key.state == MasterKeyState::Current);
    let key = current.and_then(|current| present.iter().find(|key| key.id() == current.id));
    key.cloned()
        .context("the processes have different first keys: leave out --finish, to give all of them a new one")
}

/// Reminds the operator to save the new key before anything depends on it. In a terminal, waits for that.
fn request_copy(next: &StoredFile, main: &StoredFile) -> Result<()> {
    report_line(&format!(
        "The new master key is in {next}, and once the command ends, in {main}. Copy it to your safe place: no object can \
         be read without it."
    ));
    if io::stdin().is_terminal() && io::stderr().is_terminal() {
        report_line("Press Enter when you have done that.");
        let len = io::stdin().read_line(&mut String::new())?;
        ensure!(
            len > 0,
            "the new key is not in use yet; to resume, repeat the command"
        );
    }
    Ok(())
}

/// Writes `wanted` to each file. Fails rather than overwrite a key that is not among the `known` ones, or write to
/// a place whose file has vanished, such as an empty mount point.
fn install(files: &MasterKeyFiles, wanted: &[MasterKey], known: &[MasterKey]) -> Result<()> {
    for file in [&files.main].into_iter().chain(&files.copies) {
        let present = read(file)?;
        ensure!(
            present.iter().all(|key| known.contains(key)),
            "{file} has got another key meanwhile; to resume, repeat the command"
        );
        if present != wanted {
            file.write(&lines(wanted))?;
        }
    }
    Ok(())
}

/// Returns the first of the keys `ids`, and those that older backups need. Fails while anything else may need one
/// of the others.
fn needed_keys(status: &ClusterStatus, ids: &[KeyId]) -> Result<Vec<KeyId>> {
    // The status has only the keys of running processes. A single server repairs the copy on a disk that returns.
    if status.server.is_none() {
        require_up(status, |node| node.role == NodeRole::Meta)?;
    }
    for (position, id) in ids.iter().enumerate() {
        let key = status.master_keys.iter().find(|key| key.id == *id);
        if position > 0 && key.is_some_and(|key| !key.needed_at.is_empty()) {
            continue;
        }
        match (position, key.map(|key| (key.state, &key.note))) {
            // A later key without a state is from an outdated copy of the file: no process and no secret has it.
            (0, Some((MasterKeyState::Current, _)))
            | (1.., None | Some((MasterKeyState::Unused, _))) => {}
            (_, Some((MasterKeyState::Needed, note))) => {
                bail!("master key {id} is needed ({note})")
            }
            _ => bail!("the processes have not loaded the changed keys yet"),
        }
    }
    let of_backups = ids.iter().filter(|id| !needed_at(status, **id).is_empty());
    Ok(ids.iter().take(1).chain(of_backups).copied().collect())
}

/// Returns the places whose older backups need a key. The status has no state of a key that no process has loaded.
fn needed_at(status: &ClusterStatus, id: KeyId) -> Vec<String> {
    let key = status.master_keys.iter().find(|key| key.id == id);
    let known = key.map(|key| key.needed_at.clone());
    known
        .filter(|places| !places.is_empty())
        .unwrap_or_else(|| {
            let backups = status.full_backup.iter();
            let needing = backups.filter(|backup| backup.older_master_keys.contains(&id));
            needing.map(|backup| backup.location.clone()).collect()
        })
}

fn require_unloaded(status: &ClusterStatus, removed: &[MasterKey]) -> Result<()> {
    for id in removed.iter().map(MasterKey::id) {
        let is_loaded = status.master_keys.iter().any(|key| key.id == id);
        ensure!(!is_loaded, "a process still has the old master key {id}");
    }
    Ok(())
}

fn outcome(
    main: &StoredFile,
    status: &ClusterStatus,
    kept: &[MasterKey],
    removed: &[MasterKey],
) -> Outcome {
    let ids: Vec<String> = kept.iter().map(|key| key.id().to_string()).collect();
    let described = kept.iter().map(MasterKey::id).enumerate().map(|(position, id)| match position {
        0 => format!("The master key is now {id}. Keep a copy of {main} in your safe place."),
        _ => format!(
            "The old key {id} stays in there, because older backups at {} need it. When they are gone or \
             forgotten, the next rotation removes it, and so does this command with --finish.",
            listed(&needed_at(status, id))
        ),
    });
    let of_removed = removed.iter().map(|key| {
        let former = former(main, key);
        format!(
            "The old key is now {former}. No backup that the store has made and kept needs it, but a copy of an earlier backup would."
        )
    });
    Outcome {
        files: vec![main.to_string()],
        lines: described.chain(of_removed).collect(),
        master_keys: ids,
        secrets: None,
    }
}

fn former(main: &StoredFile, key: &MasterKey) -> StoredFile {
    main.with_suffix(&format!(".former-{}", key.id()))
}

fn read(file: &StoredFile) -> Result<Vec<MasterKey>> {
    parse(file, &file.require()?)
}

fn parse(file: &StoredFile, content: &str) -> Result<Vec<MasterKey>> {
    parse_keys(content).with_context(|| format!("{file} is not a valid file of master keys"))
}

fn append(keys: &mut Vec<MasterKey>, further: &[MasterKey]) {
    for key in further {
        if !keys.contains(key) {
            keys.push(key.clone());
        }
    }
}

fn lines(keys: &[MasterKey]) -> String {
    let mut lines = String::new();
    for key in keys {
        lines.push_str(key.to_text().expose());
        lines.push('\n');
    }
    lines
}

#[cfg(test)]
mod tests {
    use cairn_admin_api::status::example;

    use super::*;

    #[test]
    fn key_that_only_an_outdated_copy_has_is_not_waited_for() {
        let [current, dropped] = [(); 2].map(|()| MasterKey::generate().id());
        let status = ClusterStatus {
            master_keys: vec![MasterKeyStatus {
                id: current,
                secrets: 1,
                state: MasterKeyState::Current,
                note: String::new(),
                needed_at: Vec::new(),
            }],
            nodes: Vec::new(),
            full_backup: None,
            ..example()
        };
        assert_eq!(
            needed_keys(&status, &[current, dropped]).unwrap(),
            [current]
        );
        assert!(needed_keys(&status, &[dropped, current]).is_err());
    }
}
