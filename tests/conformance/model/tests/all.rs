//! Short runs with a fixed and a random seed.

use cairn_cluster_tests::cluster::Cluster;
use cairn_dev_tests::rng::random_seed;
use cairn_model_tests::{CLUSTER, Settings, run, run_with_imports};

/// Seed of the run that always makes the same calls.
const SEED: u64 = 1;
/// Number of calls per seed; `make model` makes many more.
const STEPS: u64 = 300;

#[test]
fn random_calls_through_two_gateways_match_model() {
    let cluster = Cluster::start("model", &CLUSTER);
    let description = cluster.description();
    for seed in [SEED, random_seed()] {
        println!("model: {STEPS} steps, SEED={seed}");
        let settings = Settings {
            steps: STEPS,
            seed,
            traces: false,
        };
        if let Err(disagreement) = run(&description, settings) {
            panic!("{disagreement}");
        }
    }
    cluster.finish(&[]);
}

#[test]
fn random_calls_during_an_import_match_model() {
    let cluster = Cluster::start("model-import", &CLUSTER);
    let settings = Settings {
        steps: 2 * STEPS,
        seed: SEED,
        traces: false,
    };
    if let Err(disagreement) = run_with_imports(&cluster, settings) {
        panic!("{disagreement}");
    }
    cluster.finish(&[]);
}
