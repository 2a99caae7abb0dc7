//! `cairn recover`: finds out what has happened to a store, proposes the way that loses least, and takes it.
//!
//! It is a front for the restores of `cairn_backup::restore`, the flags of a start, and commands of `cairn admin`:
//!
//! 1. `server` finds the service, or the server that the arguments describe. If that runs, its `symptoms` show whether
//!    it has to stop.
//! 2. For a stopped server, `examination` collects the `facts`, with `keys`, `place`, `ca_file` and `new_disks`.
//!    `choice` selects the way, and `wording` describes it.
//! 3. `rebuild` or `restoring` changes the files, and a `private_start` shows that the server runs.
//! 4. `ending` replaces lost disks, and settles whether the store is the real one. A cluster has only this step.
//!
//! `dialog` prints, and reads the answers. There is no journal: each step leaves a state that the next examination recognizes.

mod ca_file;
mod choice;
mod dialog;
mod ending;
mod examination;
mod facts;
mod keys;
mod new_disks;
mod place;
mod private_start;
mod rebuild;
mod restoring;
mod server;
mod symptoms;
mod wording;

use anyhow::{Result, bail, ensure};
use cairn_admin::keys::SavedMasterKeys;
use cairn_backup::points;
use cairn_cli::arguments::RecoverArguments;
use cairn_cli::operator::block_on;
use cairn_startup::refusal::RefusalCause;
use cairn_startup::restore::print_list;

use self::choice::{Way, Wishes};
use self::dialog::{Dialog, Need};
use self::examination::Examination;
use self::keys::MasterKeys;
use self::place::Place;
use self::private_start::{PrivateServer, Refusal};
use self::server::{Activity, Server};
use self::symptoms::Treatment;
use crate::service::system;

/// Runs `cairn recover`, and returns its exit code. Blocks.
///
/// # Errors
/// When there is no way, or a step fails.
pub fn run(arguments: &RecoverArguments) -> Result<u8> {
    let options = &arguments.server;
    ensure!(
        !options.replace_lost && options.accept_outdated.is_none() && options.hand_over.is_none(),
        "leave out --replace-lost, --accept-outdated and --hand-over: this command chooses the way itself"
    );
    let mut dialog = Dialog::new(arguments);
    match Server::find(arguments)? {
        Some(server) if arguments.list => return list(&server).map(|()| 0),
        Some(server) => {
            if let Err(error) = recover(&server, &mut dialog) {
                dialog.print_needs()?;
                return Err(error);
            }
        }
        None => {
            ensure!(
                !arguments.list && arguments.from.is_none() && arguments.point.is_none(),
                "name the directories of the server, or run `cairn setup --no-start DIR…` first. For a cluster, use \
                 `cairn-cluster recover`"
            );
            ending::without_files(&server::running_store(arguments), &mut dialog)?;
        }
    }
    dialog.finish()
}

/// Prints the points at the place of the backup.
fn list(server: &Server<'_>) -> Result<()> {
    server.act(|| {
        let keys = MasterKeys::find(server, server.config.data_directories());
        let source = Place::named(server)?.source(server, &keys, None)?;
        print_list(&block_on(points::list(&source.store, &source.keys))??);
        Ok(())
    })
}

fn recover(server: &Server<'_>, dialog: &mut Dialog<'_>) -> Result<()> {
    if !may_examine(server, dialog)? {
        return ending::on_server(server, &server.admin(), dialog);
    }
    let was_active = server.stop_service()?;
    let agreed = dialog.agreed_count();
    let private = match bring_up(server, dialog) {
        Ok(Some(private)) => private,
        unstarted => {
            // After a change that has failed halfway, only this command can go on.
            if was_active && dialog.agreed_count() == agreed {
                system::start()?;
            }
            return unstarted.map(drop);
        }
    };
    if server.is_service() {
        drop(private);
        server.start_service()?;
        dialog.show("The service runs.");
        ending::on_server(server, &server.admin(), dialog)
    } else {
        ending::on_server(server, &private.admin, dialog)?;
        drop(private);
        dialog.show(
            "Now start `cairn serve` with the directories, --config and --master-key-file of this command. \
             Keep the file of the master key: a restore does not copy it to the disks.",
        );
        Ok(())
    }
}

/// Treats a server that runs. Returns whether its files are to be examined, for which a service has to stop.
fn may_examine(server: &Server<'_>, dialog: &mut Dialog<'_>) -> Result<bool> {
    let has_point = server.arguments.point.is_some();
    let reasons = match server.observe()? {
        Activity::Stopped => return Ok(true),
        Activity::Silent(error) if !server.is_service() => {
            return Err(error.context(
                "a server uses these directories, but does not respond: stop it, or name its --console-address",
            ));
        }
        Activity::Silent(error) => {
            let keys =
                server.act(|| Ok(MasterKeys::find(server, server.config.data_directories())))?;
            ensure!(
                keys.ring.is_some(),
                "the service does not respond, and may have the only master key in its memory: name your copy with \
                 --master-key-file"
            );
            vec![format!("The service runs, but does not respond: {error:#}")]
        }
        Activity::Serving(status) => {
            let own = status.server.unwrap_or_default();
            match symptoms::treat(&status.findings, &own, has_point) {
                Treatment::Continue => return Ok(false),
                Treatment::Examine(reasons) => reasons,
                Treatment::Refuse(reason) => bail!("nothing was changed, because {reason}"),
                Treatment::SaveKey(reason) => {
                    if dialog.propose(wording::save_key(&reason))? {
                        let arguments = ["admin", "key", "save-master", "--json"];
                        let saved: SavedMasterKeys = server.admin().query(&arguments)?;
                        dialog.name_kept(saved.former_file.into_iter().map(Into::into).collect());
                        dialog.show("The key file is back. Copy it to a safe place.");
                    }
                    return Ok(false);
                }
            }
        }
    };
    if server.is_service() {
        return dialog.propose(wording::stop(reasons));
    }
    dialog.report.needs.push(Need::Stop);
    dialog.leave_open(&format!(
        "{}\nStop the server, and repeat this command, so that it can examine the files.",
        reasons.join("\n")
    ));
    Ok(false)
}

/// Makes a stopped server start again. Returns `None` if the operator does not agree.
fn bring_up(server: &Server<'_>, dialog: &mut Dialog<'_>) -> Result<Option<PrivateServer>> {
    let wishes = Wishes::of(server.arguments);
    server.check_owner()?;
    let mut refusal = None;
    loop {
        let examination = server.act(|| Examination::make(server, &wishes, refusal.clone()))?;
        let facts = &examination.facts;
        let way = match choice::choose(facts, &wishes) {
            Ok(way) => way,
            Err(obstacle) => {
                dialog.report.needs.extend(wording::needs(obstacle, facts));
                bail!(
                    "nothing was changed. {}",
                    wording::obstacle(obstacle, facts)
                );
            }
        };
        if !dialog.propose(wording::proposal(&way, facts, &wishes, server.is_service()))? {
            dialog.report.needs.extend(wording::missing_disks(facts));
            return Ok(None);
        }
        let flags = choice::start_flags(&way, facts, &wishes);
        take(&way, examination, server, dialog)?;
        match PrivateServer::start(server, &flags)? {
            Ok(private) => return Ok(Some(private)),
            // The start has found damage that the examination has not.
            Err(Refusal {
                cause: Some(RefusalCause::Metadata),
                message,
            }) if way == Way::Start => {
                refusal = Some(message);
            }
            Err(Refusal { cause, message }) => {
                if cause == Some(RefusalCause::MasterKey) {
                    dialog.report.needs.push(Need::MasterKey);
                }
                bail!("the server does not start: {message}");
            }
        }
    }
}

/// Changes the files for a way.
fn take(
    way: &Way,
    examination: Examination,
    server: &Server<'_>,
    dialog: &mut Dialog<'_>,
) -> Result<()> {
    let keys = examination.keys.clone();
    let mut kept = if matches!(way, Way::RestoreBackup | Way::ContinueRestore) {
        restoring::run(examination, server, dialog)?
    } else {
        for path in examination.facts.new_metadata_directories() {
            server.create_directory(path)?;
        }
        server.act(move || rebuild::run(way, &examination))?
    };
    kept.extend(server.act(|| keys.put_in_place())?);
    dialog.name_kept(kept);
    Ok(())
}
