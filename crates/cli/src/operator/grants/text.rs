//! Text output of the list of grants, and of all else that lets people in.

use std::collections::BTreeSet;

use cairn_access_admin::grants::{Access, Grant, OtherAccess, Person, Right};
use cairn_admin_api::printable::{self, quote};

use crate::text::Table;

/// Maximum number of commands for single grants below a table.
const REVOCATIONS_MAX: usize = 10;

const INCOMPLETE: &str = "The list is incomplete, because the check took too long or failed. Name one user and one bucket with `cairn admin access BUCKET --user NAME`.";

const OBJECT_ACLS: &str = "Single objects can also be open through their ACLs. To check one, run `cairn admin access BUCKET/KEY`.";

/// Row of the table, for a grant or for other access.
struct Row {
    who: String,
    place: String,
    can: String,
    source: String,
    removal: Option<String>,
}

/// Returns the listing of `cairn admin access`.
pub(super) fn listing(access: &Access) -> String {
    let rows = rows(access);
    let mut parts = vec![if rows.is_empty() {
        "no access".to_owned()
    } else {
        table(&rows)
    }];
    let mut obstacles: Vec<String> = access.grants.iter().filter_map(obstacle).collect();
    obstacles.extend(access.others.iter().filter_map(|other| {
        let OtherAccess { who, bucket, .. } = other;
        let obstacle = other.obstacle.as_ref()?;
        Some(printable::line(&format!(
            "For {who} in {bucket}: {obstacle}"
        )))
    }));
    obstacles.dedup();
    parts.push(obstacles.join("\n"));
    let has_many = access.grants.len() > REVOCATIONS_MAX;
    let skipped = if has_many { access.grants.len() } else { 0 };
    let commands: BTreeSet<&str> = rows
        .iter()
        .skip(skipped)
        .filter_map(|row| row.removal.as_deref())
        .collect();
    let general = has_many.then_some("cairn admin revoke WHO WHERE");
    let commands: Vec<&str> = general.into_iter().chain(commands).collect();
    if !commands.is_empty() {
        parts.push(format!("To take access away:\n  {}", commands.join("\n  ")));
    }
    parts.push(cautions(access).join("\n"));
    parts.extend(access.has_object_acls.then(|| OBJECT_ACLS.to_owned()));
    parts.extend(access.is_incomplete.then(|| INCOMPLETE.to_owned()));
    parts.retain(|part| !part.is_empty());
    parts.join("\n\n")
}

/// Describes what still lets a person into `place`, with the commands that end it.
pub(super) fn remaining(who: &Person, place: &str, access: &Access) -> String {
    let mut rows = rows(access);
    rows.retain(|row| !row.can.is_empty() || who.is_suspended);
    rows.sort_by(|a, b| a.removal.cmp(&b.removal));
    let mut lines = Vec::new();
    for group in rows.chunk_by(|a, b| a.removal == b.removal) {
        for row in group {
            let can = if row.can.is_empty() {
                "use".to_owned()
            } else {
                row.can.replace(',', ", ")
            };
            lines.push(format!(
                "{} can still {can} {} through {}",
                row.who, row.place, row.source
            ));
        }
        let removal = group.first().and_then(|row| row.removal.as_ref());
        lines.extend(removal.map(|command| format!("  to end that: {command}")));
    }
    lines.extend(cautions(access));
    if access.is_incomplete {
        lines.push(INCOMPLETE.to_owned());
    } else if lines.is_empty() {
        lines.push(format!("Nothing else lets {who} into {place}."));
    }
    lines.extend(access.has_object_acls.then(|| OBJECT_ACLS.to_owned()));
    lines.join("\n")
}

/// Returns a line for each removal that can give a person other access.
fn cautions(access: &Access) -> Vec<String> {
    let lifting = access
        .others
        .iter()
        .filter(|other| other.removal_lifts_denial);
    let lines = lifting.map(|other| {
        printable::line(&format!(
            "Caution: taking {} away from {} also lifts a Deny, which can open other objects. Edit the policy instead.",
            other.source, other.who
        ))
    });
    lines.collect::<BTreeSet<_>>().into_iter().collect()
}

/// Returns a line about the rule that cancels a grant or a part of it.
pub(super) fn obstacle(grant: &Grant) -> Option<String> {
    let obstacle = grant.obstacle.as_ref()?;
    Some(printable::line(&format!(
        "In spite of the grant to {} for {}: {obstacle}",
        grant.who,
        grant.path()
    )))
}

/// Returns the arguments of `grant` and `revoke` that name a grant.
pub(super) fn arguments(grant: &Grant) -> String {
    let Grant {
        who,
        bucket,
        folder,
        ..
    } = grant;
    format!(
        "{} {}",
        quote(who.reference()),
        quote(&format!("{bucket}/{folder}"))
    )
}

fn rows(access: &Access) -> Vec<Row> {
    let of_grant = |grant: &Grant| Row {
        who: name(&grant.who),
        place: printable::line(&grant.path()),
        can: rights(&grant.can),
        source: format!("a grant to {}", grant.level.verbs()),
        removal: Some(format!("cairn admin revoke {}", arguments(grant))),
    };
    let of_other = |other: &OtherAccess| {
        let paths = other
            .paths
            .iter()
            .map(|path| format!("{}/{path}", other.bucket));
        let limit = if other.is_conditional {
            ", under conditions"
        } else {
            ""
        };
        Row {
            who: name(&other.who),
            place: printable::line(&paths.collect::<Vec<_>>().join(", ")),
            can: rights(&other.can),
            source: printable::line(&format!("{}{limit}", other.source)),
            removal: other.removal.clone(),
        }
    };
    let grants = access.grants.iter().map(of_grant);
    grants.chain(access.others.iter().map(of_other)).collect()
}

fn table(rows: &[Row]) -> String {
    let table = Table::of(rows)
        .column("WHO", |row| &row.who)
        .column("WHERE", |row| &row.place)
        .column("CAN", |row| &row.can)
        .column("THROUGH", |row| &row.source);
    table.finish().trim_end().to_owned()
}

fn name(who: &Person) -> String {
    format!(
        "{who}{}",
        if who.is_suspended { " (suspended)" } else { "" }
    )
}

fn rights(can: &[Right]) -> String {
    can.iter()
        .map(Right::to_string)
        .collect::<Vec<_>>()
        .join(",")
}
