//! Acknowledged writes survive `kill -9` of the server while it is writing.

use std::time::Duration;

use cairn_dev_tests::key_model::KeyModel;
use cairn_dev_tests::rng::Rng;
use cairn_dev_tests::server::Server;

use crate::fixture::{BUCKET, runtime, six_disks};
use crate::load::{Load, check, check_listing, resolve_unknown};

const ROUNDS: u64 = 30;
const WRITERS: usize = 6;
/// Maximum number of acknowledged operations in a round. The server is killed after a random number of them,
/// while other operations are in flight.
const MAX_DONE_IN_ROUND: u64 = 250;
const ROUND_TIMEOUT: Duration = Duration::from_secs(3);

#[test]
fn acknowledged_writes_survive_thirty_kills() {
    let mut rng = Rng::from_environment("crash");
    let (_scratch, options) = six_disks("crash");
    // With the default grace, overwritten objects would fill the disk of a small machine.
    let options = options.env("CAIRN_STORAGE_READ_GRACE_MS", "500");
    let runtime = runtime();
    let mut models: Vec<KeyModel> = (0..WRITERS).map(|_| KeyModel::new(BUCKET)).collect();

    for round in 0..ROUNDS {
        let server = Server::start(&options);
        let client = server.client();
        runtime.block_on(resolve_unknown(&client, &mut models));
        if round == 0 {
            let created = runtime.block_on(client.create_bucket(BUCKET)).unwrap();
            assert_eq!(created.status, 200, "{}", created.text());
        }
        for model in &mut models {
            runtime.block_on(model.check_recent(&client));
        }
        runtime.block_on(check_listing(&client, &models));
        let load = Load::start(&runtime, &client, models, &mut rng, 100);
        load.wait_for(1 + rng.below(MAX_DONE_IN_ROUND), ROUND_TIMEOUT);
        server.kill();
        models = load.end(&runtime);
    }

    let server = Server::start(&options);
    let client = server.client();
    runtime.block_on(resolve_unknown(&client, &mut models));
    runtime.block_on(check(&client, &models));
    report(&models);
    assert_eq!(server.error_lines(), Vec::<String>::new());

    // The data is still intact after a regular shutdown.
    assert!(server.terminate(Duration::from_secs(20)).success());
    let server = Server::start(&options);
    runtime.block_on(check(&server.client(), &models));
}

fn report(models: &[KeyModel]) {
    let sum = |count: fn(&KeyModel) -> u64| models.iter().map(count).sum::<u64>();
    let done = sum(|model| model.done);
    let refused = sum(|model| model.refused);
    let unknown = sum(|model| model.unknown);
    println!("crash: rounds {ROUNDS}, ok {done}, refused {refused}, unknown {unknown}");
    // A run without acknowledged or without interrupted operations proves nothing.
    assert!(done >= ROUNDS * 10, "only {done} acknowledged");
    assert!(unknown >= ROUNDS / 3, "only {unknown} interrupted");
}
