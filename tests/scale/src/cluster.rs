//! A large cluster on paper: the real catalog, topology cache, planner and decisions of the coordinator over
//! imaginary disks. `docs/development/scale.md` describes the model.

#![expect(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a model in floating point"
)]

mod hardware;
mod metadata;
mod report;
mod transfers;
mod years;

use anyhow::{Result, ensure};

/// Options of the cluster on paper.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Args {
    /// Number of nodes at the end.
    #[arg(long, default_value_t = 100)]
    nodes: usize,
    /// Number of nodes at the start.
    #[arg(long, default_value_t = 12)]
    first_nodes: usize,
    /// Number of disks in each node.
    #[arg(long, default_value_t = 24)]
    disks_per_node: usize,
    /// Size of a disk in TB.
    #[arg(long, default_value_t = 20)]
    disk_tb: u64,
    /// Simulated time.
    #[arg(long, default_value_t = 5.0)]
    years: f64,
    /// Part of a disk's sequential rate that repair reaches during its share of the time.
    #[arg(long, default_value_t = 0.5)]
    efficiency: f64,
    /// Failures per disk and year.
    #[arg(long, default_value_t = 0.015)]
    disk_failures: f64,
    /// Losses of a node with all its disks, per node and year.
    #[arg(long, default_value_t = 0.02)]
    node_failures: f64,
    /// Reboots per node and year.
    #[arg(long, default_value_t = 2.0)]
    reboots: f64,
    /// Time for which a rebooting node does not reply.
    #[arg(long, default_value_t = 15)]
    reboot_minutes: u64,
    /// Leaves all placement groups open for new blobs, as clusters before format 9 do.
    #[arg(long)]
    no_filling: bool,
    /// Seed of all random choices.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// Runs the simulation and prints its results. Returns whether all goals are met.
pub(crate) fn run(args: &Args) -> Result<bool> {
    Ok(simulate(args)?.print(args))
}

fn simulate(args: &Args) -> Result<report::Report> {
    ensure!(
        (12..=args.nodes).contains(&args.first_nodes),
        "--first-nodes must be from 12 to --nodes"
    );
    ensure!(
        args.years > 0.0 && args.efficiency > 0.0,
        "--years and --efficiency must be above 0"
    );
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(Box::pin(years::run(args)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tiny() -> Args {
        Args {
            nodes: 14,
            first_nodes: 13,
            disks_per_node: 8,
            disk_tb: 1,
            years: 0.1,
            efficiency: 0.5,
            disk_failures: 0.4,
            node_failures: 0.0,
            reboots: 4.0,
            reboot_minutes: 15,
            no_filling: false,
            seed: 1,
        }
    }

    #[test]
    fn tiny_cluster_grows_and_heals_and_a_reboot_moves_nothing() {
        let report = simulate(&tiny()).unwrap();
        report.print(&tiny());
        assert!(report.filled_groups > 0 && report.reboots > 0 && report.copied_bytes > 0.0);
        assert!(!report.rebuild_hours[0].is_empty());
        assert_eq!(report.health_commits_per_reboot, 2);
        // With a dozen members, a disk cannot come within 10 % of all others.
        let missed = report.missed_goals();
        assert!(missed.iter().all(|goal| *goal == "balance"), "{missed:?}");
    }

    #[test]
    fn slow_disks_and_long_reboots_miss_their_goals() {
        let args = Args {
            years: 0.02,
            disks_per_node: 2,
            efficiency: 0.1,
            disk_failures: 4.0,
            reboots: 10.0,
            reboot_minutes: 30,
            ..tiny()
        };
        let missed = simulate(&args).unwrap().missed_goals();
        assert!(
            missed.contains(&"rebuild") && missed.contains(&"reboot"),
            "{missed:?}"
        );
    }
}
