//! Changes of a cluster that the pages offer, each with its call of the admin API and its command line.

use cairn_admin::listener::api;
use cairn_admin::{disks, drain, rebalance, removal, repair, scrub};
use serde_json::{Value, json};

use crate::{Command, Link, PageError, text};

macro_rules! actions {
    ($($action:ident => $name:ident, $effect:ident, $command:literal;)*) => {
        /// Kind of change.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(super) enum Action {
            $($action,)*
        }

        impl Action {
            pub(super) fn parse(name: &str) -> Option<Self> {
                [$(Self::$action,)*].into_iter().find(|action| action.name() == name)
            }

            /// Returns the text of the action's button.
            pub(super) const fn label(self) -> &'static str {
                match self { $(Self::$action => text::change::$name(),)* }
            }

            pub(super) const fn effect(self) -> &'static str {
                match self { $(Self::$action => text::change::$effect(),)* }
            }

            const fn name(self) -> &'static str {
                match self { $(Self::$action => stringify!($name),)* }
            }

            const fn subcommand(self) -> &'static str {
                match self { $(Self::$action => $command,)* }
            }
        }
    };
}

actions! {
    PauseRepair => pause_repair, pause_repair_effect, "repair pause";
    ResumeRepair => resume_repair, resume_repair_effect, "repair resume";
    ThrottleRepair => throttle_repair, throttle_repair_effect, "repair share";
    PauseRebalancing => pause_rebalancing, pause_rebalancing_effect, "rebalance pause";
    ResumeRebalancing => resume_rebalancing, resume_rebalancing_effect, "rebalance resume";
    Scrub => scrub, scrub_effect, "scrub start";
    Drain => drain, drain_effect, "disk drain";
    CancelDrain => cancel_drain, cancel_drain_effect, "disk drain --cancel";
    SetWeight => set_weight, set_weight_effect, "disk weight";
    AddDisk => add_disk, add_disk_effect, "disk add";
    ReplaceDisk => replace_disk, replace_disk_effect, "disk replace";
    RemoveDisk => remove_disk, remove_disk_effect, "disk remove";
    AddVoter => add_voter, add_voter_effect, "node add";
    RemoveNode => remove_node, remove_node_effect, "node remove";
    MoveLeader => move_leader, move_leader_effect, "metadata-group transfer-leader";
}

/// Action with its arguments.
pub(super) struct Change<'a> {
    pub(super) action: Action,
    /// Node, disk or metadata group; empty for the whole cluster or server.
    pub(super) target: &'a str,
    /// Content of the action's field.
    pub(super) value: &'a str,
    /// Whether to check only. The action must have a dry run.
    pub(super) is_dry_run: bool,
}

impl Action {
    /// Returns the address of the action's form, which also takes its POST.
    pub(super) fn link(self, target: impl std::fmt::Display) -> Link {
        Link::to("change-cluster")
            .with("action", self.name())
            .with("target", target)
    }

    /// Returns the label of the action's field, if it has one.
    pub(super) const fn field(self) -> Option<&'static str> {
        match self {
            Self::ThrottleRepair => Some(text::change::share()),
            Self::SetWeight => Some(text::change::weight()),
            Self::AddDisk | Self::ReplaceDisk => Some(text::change::directory()),
            Self::MoveLeader => Some(text::change::leader()),
            _ => None,
        }
    }

    pub(super) const fn has_target(self) -> bool {
        self.has_dry_run() || matches!(self, Self::CancelDrain | Self::AddVoter | Self::MoveLeader)
    }

    pub(super) const fn has_dry_run(self) -> bool {
        self.is_permanent() || matches!(self, Self::Drain | Self::SetWeight | Self::AddDisk)
    }

    pub(super) const fn is_permanent(self) -> bool {
        matches!(
            self,
            Self::ReplaceDisk | Self::RemoveDisk | Self::RemoveNode
        )
    }
}

impl Change<'_> {
    /// Returns the path and the body of the call of the admin API.
    pub(super) fn call(&self) -> Result<(&'static str, Value), PageError> {
        let Self {
            action,
            target,
            value,
            is_dry_run,
        } = *self;
        let either = |check: &'static str, change| if is_dry_run { check } else { change };
        let optional = Some(value).filter(|value| !value.is_empty());
        let drain = |action| (drain::PATH, json!({"targets": [target], "action": action}));
        Ok(match action {
            Action::PauseRepair => (repair::PATH, json!({"is_paused": true})),
            Action::ResumeRepair => (repair::PATH, json!({"is_paused": false})),
            Action::ThrottleRepair => (repair::PATH, json!({"share_percent": self.percent(100)?})),
            Action::PauseRebalancing => (rebalance::PATH, json!({"is_paused": true})),
            Action::ResumeRebalancing => (rebalance::PATH, json!({"is_paused": false})),
            Action::Scrub => (scrub::CHANGE_PATH, json!(scrub::ScrubChange::Start {})),
            Action::Drain if is_dry_run => drain(drain::DrainAction::DryRun),
            Action::Drain => drain(drain::DrainAction::Start),
            Action::CancelDrain => drain(drain::DrainAction::Cancel),
            Action::SetWeight => (
                rebalance::SET_WEIGHT_PATH,
                json!({"targets": [target], "weight_percent": self.percent(1000)?, "is_dry_run": is_dry_run}),
            ),
            Action::AddDisk => (
                either(disks::CHECK_ADD_PATH, disks::ADD_PATH),
                json!({"node": target, "path": value}),
            ),
            Action::ReplaceDisk => (
                either(disks::CHECK_REPLACE_PATH, disks::REPLACE_PATH),
                json!({"disk": target, "path": optional}),
            ),
            Action::RemoveDisk => (
                removal::REMOVE_DISK_PATH,
                json!({"disks": [target], "is_dry_run": is_dry_run, "drains_first": false}),
            ),
            Action::AddVoter => (api::ADD_NODE, json!({"node": target})),
            Action::RemoveNode if is_dry_run => (
                removal::CHECK_NODE_PATH,
                json!({"node": target, "drains_first": false}),
            ),
            Action::RemoveNode => (api::REMOVE_NODE, json!({"node": target})),
            Action::MoveLeader => {
                let group: u16 = target
                    .parse()
                    .map_err(|_| PageError::not_found(text::change::unknown()))?;
                (
                    api::TRANSFER_LEADER,
                    json!({"group": group, "node": optional}),
                )
            }
        })
    }

    pub(super) fn command(&self) -> Command {
        let mut command = Command::admin(self.action.subcommand());
        if !self.target.is_empty() {
            command = command.arg(self.target);
        }
        command = match (self.action, self.value) {
            (_, "") => command,
            (Action::ReplaceDisk, path) => command.option("--path", path),
            (_, value) => command.arg(value),
        };
        if self.is_dry_run {
            command.flag("--dry-run")
        } else {
            command
        }
    }

    fn percent(&self, max: u16) -> Result<u16, PageError> {
        let number = self.value.trim_end_matches('%').trim().parse().ok();
        let number = number.filter(|number| (1..=max).contains(number));
        number.ok_or_else(|| PageError::invalid(text::change::percent(max)))
    }
}
