//! Destination that assigns its own version ids: a server behind a relay that hides its make.

use std::net::SocketAddr;

use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;

use super::versions::check_changes_of_settings;
use super::{DELETIONS, Site, object, version};
use crate::fixture::{BUCKET, runtime};

#[test]
fn lost_responses_double_no_version_and_deletions_hit_the_right_one() {
    let (east, west, _relay) = disguised_pair("foreign");
    east.replicate(DELETIONS);
    let operations = ["PutObject", "DeleteObject", "CompleteMultipartUpload"];
    west.set_faults(
        &operations.map(|name| json!({"action": "lose-response", "operation": name, "times": 1})),
    );

    let old = east.put("key", "1");
    east.put_parts("key", vec!["22".into()]);
    let markers = [(); 2].map(|()| east.write(object("DELETE", "key")));
    east.assert_in_sync();
    assert_eq!(west.listed(BUCKET, "Key").len(), 4);
    assert!(!west.listing().contains(&old));

    for id in markers.iter().chain([&old]) {
        east.ok(version("DELETE", "key", id));
    }
    east.admin("replication resync bucket");
    check_changes_of_settings(&east, &west, "key");
    assert_eq!(west.listed(BUCKET, "Key").len(), 1);
    assert_eq!(west.ok(object("GET", "key")).text(), "22");

    east.ok(super::secrets::with_customer_key(object("PUT", "secret")));
    assert!(
        east.catch_up()["last_failure"]
            .to_string()
            .contains("SSE-C")
    );
    assert_eq!(east.differences(""), ["missing secret"]);
}

fn disguised_pair(label: &str) -> (Site, Site, Runtime) {
    let runtime = runtime();
    let west = Site::new(&format!("{label}-west"));
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = listener.local_addr().unwrap();
    let target = west.options.s3;
    runtime.spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(disguise(client, target));
        }
    });
    (
        Site::new(label).start(address),
        west.start(address),
        runtime,
    )
}

/// Relays a connection whose responses are short ASCII texts.
async fn disguise(mut client: TcpStream, target: SocketAddr) -> std::io::Result<u64> {
    let mut server = TcpStream::connect(target).await?;
    client.set_nodelay(true).and(server.set_nodelay(true))?;
    let (mut requests, mut to_client) = client.split();
    let (responses, mut to_server) = server.split();
    let mut responses = BufReader::new(responses);
    let rewriting = async {
        while let piece @ [_, ..] = responses.fill_buf().await? {
            let text = String::from_utf8_lossy(piece)
                .replace(": Cairn\r", ": Other\r")
                .replace(": accepted\r", ": ........\r");
            responses.consume(text.len());
            to_client.write_all(text.as_bytes()).await?;
        }
        Ok(0)
    };
    tokio::select! {
        ended = tokio::io::copy(&mut requests, &mut to_server) => ended,
        ended = rewriting => ended,
    }
}
