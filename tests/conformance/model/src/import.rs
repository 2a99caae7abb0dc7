//! A run whose buckets move from another server into the cluster, which no call may notice.

use std::process::Command;
use std::time::Duration;

use cairn_cluster_tests::cluster::Cluster;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{ACCESS_KEY, Options, SECRET_KEY, Server, binary};
use cairn_dev_tests::tool;

use crate::gateways::Gateways;
use crate::model::Stage;
use crate::run::{Disagreement, Run, Settings, Summary};

/// Maximum number of random calls at the source, and during an import. After more, few keys would be unchanged.
const STAGE_STEPS: u64 = 600;
const COMMAND_TIMEOUT: Duration = Duration::from_mins(5);

/// Makes calls in rounds: at a source, in the cluster after the switch, and after the end of the import. In turn,
/// the copy is paused, slow or at full speed. Blocks.
///
/// # Errors
/// Returns the first difference, with the calls that led to it.
///
/// # Panics
/// If the source does not start, or `cairn admin import` fails.
pub fn run_with_imports(cluster: &Cluster, settings: Settings) -> Result<Summary, Disagreement> {
    let scratch = Scratch::new("model-source");
    let source = Server::start(&Options::new(&scratch, scratch.disks(1)));
    let to_source = || Gateways::new(vec![source.options().s3], source.signer());
    let start = |rate: u32| {
        format!(
            "start http://{} --requests-per-second {rate}",
            source.options().s3
        )
    };
    let steps = STAGE_STEPS.min(settings.steps / 2);
    let mut run = Run::new(to_source(), settings);
    let mut rounds = [(1, "pause"), (10, "resume"), (100_000, "resume")];
    loop {
        let [(rate, command), ..] = rounds;
        run.use_new_buckets(Stage::Source);
        run.advance(steps)?;
        run.read_all()?;

        let buckets: Vec<String> = run.model.buckets.keys().cloned().collect();
        import(cluster, &buckets, &[&start(rate), command, "switch"]);
        run.model.switch();
        run.connect(Gateways::of(&cluster.description()));
        run.advance(steps)?;
        run.read_all()?;

        import(
            cluster,
            &buckets,
            &[&start(100_000), "resume", "finish --bytes"],
        );
        run.model.stage = Stage::Ordinary;
        run.advance(steps / 3)?;
        let summary = run.finish()?;
        if summary.steps >= settings.steps {
            return Ok(summary);
        }
        run.connect(to_source());
        rounds.rotate_left(1);
    }
}

fn import(cluster: &Cluster, buckets: &[String], lines: &[&str]) {
    let program = binary().expect("the source was started from this binary");
    for line in lines {
        println!("model: import {line}");
        let configure = |command: &mut Command| {
            command
                .args(["admin", "import"])
                .args(line.split(' '))
                .args(buckets)
                .arg("--cluster")
                .arg(cluster.file())
                .env("IMPORT_ACCESS_KEY", ACCESS_KEY)
                .env("IMPORT_SECRET_KEY", SECRET_KEY);
        };
        let output = tool::run(&program, configure, COMMAND_TIMEOUT);
        assert!(output.status.success(), "{line}: {output:?}");
    }
}
