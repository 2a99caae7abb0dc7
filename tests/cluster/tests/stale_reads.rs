//! A leader may restart before the other nodes elect a new one. In that case it must not serve reads from its
//! old state.

use std::time::Duration;

use cairn_dev_tests::rng::Rng;

use crate::fixture::{STANDARD_CLUSTER, runtime, short_or_full, start_cluster};
use crate::registers::Registers;

const RESTART_TIMEOUT: Duration = Duration::from_millis(300);
/// Maximum number of restarts. Restarts that take too long, as on a busy machine, do not count and are
/// repeated.
const ATTEMPTS: u32 = 60;
const REGISTERS: usize = 16;
const READERS: usize = 8;

#[test]
fn leaders_restarted_within_300_ms_serve_no_stale_read() {
    let mut rng = Rng::from_environment("stale reads");
    let runtime = runtime();
    let cluster = start_cluster("stale-reads", &STANDARD_CLUSTER);
    let registers = Registers::start(&runtime, &cluster, &mut rng, REGISTERS, READERS);
    registers.wait_for_round(100);

    let kills: usize = short_or_full(8, 40);
    let mut gaps = Vec::new();
    for _ in 0..ATTEMPTS {
        // The groups that the last killed node led may still have no leader. The test does not wait for them.
        let status = cluster.wait_for_status("most groups are led", |status| {
            let led: usize = status.led().values().map(Vec::len).sum();
            led * 2 > status.groups.len()
        });
        let led = status.led();
        let most = led.iter().max_by_key(|(_, groups)| groups.len());
        let (leader, _) = most.expect("some group has a leader");
        let pause = Duration::from_millis(rng.below(200));
        let gap = cluster.kill_and_restart(leader, pause);
        if gap <= RESTART_TIMEOUT {
            gaps.push(gap.as_millis());
        }
        registers.assert_no_stale_read();
        if gaps.len() == kills {
            break;
        }
    }
    registers.wait_for_round(100);
    registers.wait_for_totals(2_000, 1_000);
    let report = registers.stop(&runtime);
    println!(
        "stale reads: gaps in ms {gaps:?}; {} reads, {} writes, failures {:?}",
        report.reads, report.writes, report.failures
    );
    assert_eq!(gaps.len(), kills, "restarts within {RESTART_TIMEOUT:?}");
    assert_eq!(report.violations, Vec::<String>::new());
    cluster.finish(&[]);
}
