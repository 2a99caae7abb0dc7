//! `cairn admin promote` and `cairn admin accept-place`.

use std::fmt;

use anyhow::Result;
use cairn_admin::history::{
    ACCEPT_PLACE_PATH, AcceptedPlace, PROMOTE_PATH, PlaceReference, PromoteRequest, Promotion,
};
use cairn_admin_api::units::{Time, counted};

use super::{Cli, block_on, consent, request};
use crate::text::Text;

pub(super) fn promote(cli: &Cli, is_dry_run: bool) -> Result<()> {
    let promotion: Promotion = request(
        cli.api
            .post_slow(PROMOTE_PATH, &PromoteRequest { is_dry_run }),
    )?;
    cli.print(&promotion, || promotion.text())
}

pub(super) fn accept_place(cli: &Cli, place: &str, yes: bool) -> Result<()> {
    let place = place.to_owned();
    let mut body = PlaceReference { place, yes };
    let accepted: AcceptedPlace = consent::send(|yes| {
        body.yes |= yes;
        block_on(cli.api.post(ACCEPT_PLACE_PATH, &body))
    })?;
    cli.print(&accepted, || {
        format!("accepted {} as it is now", accepted.location)
    })
}

impl Text for Promotion {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut work = Vec::new();
        let buckets = self.lifecycle_buckets.iter();
        work.extend(buckets.map(|name| format!("lifecycle rules of bucket {name}")));
        work.extend(self.consumers.iter().map(|consumer| {
            let waiting = counted(consumer.pending_changes, "change");
            format!("{}, with {waiting} waiting", consumer.subject())
        }));
        let tiers = self.tiers.iter();
        work.extend(tiers.map(|name| format!("uploads to and deletions from the tier {name}")));
        work.extend(
            self.backup
                .iter()
                .map(|place| format!("backups to {place}")),
        );
        work.push("aborts of forgotten uploads".to_owned());
        let heading = match (self.was_quiet, self.is_dry_run) {
            (true, true) => "Nothing was changed. A promotion would resume:",
            (true, false) => "Promoted: this store is the real one. It resumes:",
            (false, true) => "Nothing was changed. This store is not quiet, and runs:",
            (false, false) => "Confirmed that this store is the real one. It runs:",
        };
        writeln!(f, "{heading}\n  {}", work.join("\n  "))?;
        if let Some(effect) = self.effect_on_shared_tiers().filter(|_| self.was_quiet) {
            writeln!(f, "{effect}")?;
        }
        if let Some(other) = &self.displaced {
            writeln!(
                f,
                "Warning: {other} was promoted earlier, and may have uploads that this one lacks. A promotion here \
                 makes that copy quiet."
            )?;
        }
        if let Some(time_ms) = self.original_active_ms {
            writeln!(
                f,
                "Warning: the original of this store was in use at {}. If it still runs, a promotion here makes it \
                 quiet, and it makes no more backups until you run `cairn recover --real` there.",
                Time(time_ms)
            )?;
        }
        if self.is_collector_off {
            writeln!(
                f,
                "Rules, aborts and tiers delete nothing until `cairn admin collector on`."
            )?;
        }
        Ok(())
    }
}
