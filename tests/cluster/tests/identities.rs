//! Changes of identities reach all gateways before they are acknowledged, and outlast the processes.

use std::thread;
use std::time::{Duration, Instant};

use cairn_cluster_tests::cluster::Cluster;
use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::policy;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::wait;
use rustix::process::{Pid, Signal, kill_process};

use crate::fixture::{TIMEOUT, start_cluster};

/// Interval at which a gateway renews its lease on the identities.
const RENEW_INTERVAL: Duration = Duration::from_secs(1);

/// Starts a cluster, and returns its root user at each of the two gateways.
fn start(label: &str) -> (Cluster, [Caller; 2]) {
    let arguments = [
        "--meta=3",
        "--storage=1",
        "--gateways=2",
        "--profile=1+0",
        "--set=meta.data_groups=1",
    ];
    let cluster = start_cluster(label, &arguments);
    let roots = cluster.roots().try_into().unwrap();
    (cluster, roots)
}

fn signal(cluster: &Cluster, name: &str, signal: Signal) {
    let pid = cluster.description().process(name).pid.unwrap();
    kill_process(Pid::from_raw(pid.cast_signed()).unwrap(), signal).unwrap();
}

/// Returns the status of `ListBuckets`.
pub(crate) fn status(caller: &Caller) -> u16 {
    caller.send(Request::new("GET", "/")).status
}

/// Creates a user and a role of this name that may list buckets. Returns the user and a session of the role.
pub(crate) fn user_and_session(root: &Caller, name: &str) -> [Caller; 2] {
    let user = root.create_user(name);
    let session = user.assume_role(&root.create_role(name, &user), &[]);
    for kind in ["User", "Role"] {
        root.put_policy(kind, name, &policy::allow("s3:*", "*"));
    }
    [user, session]
}

#[test]
fn changed_policy_holds_for_the_next_request_on_another_gateway() {
    let (cluster, [changing, other]) = start("identity-barrier");
    let user = changing.create_user("alice").at(other.address);
    let allow = || {
        changing.put_policy("User", "alice", &policy::allow("s3:*", "*"));
        assert_eq!(status(&user), 200);
    };
    let deny = || changing.put_policy("User", "alice", &policy::deny("s3:*", "*"));
    let time_round = || {
        let started = Instant::now();
        allow();
        deny();
        assert_eq!(status(&user), 403);
        started.elapsed()
    };
    for _ in 0..20 {
        time_round();
    }
    // Two changes that each wait for a renewal take at least the interval, so one quicker round is proof.
    let is_quick = wait::until(TIMEOUT, || time_round() < RENEW_INTERVAL / 2);
    assert!(is_quick, "changes wait for the renewal of leases");

    for (pauses_gateway, leader_fault) in [
        (true, None),
        (false, Some(Signal::KILL)),
        (false, Some(Signal::STOP)),
        (true, Some(Signal::KILL)),
    ] {
        let state = cluster.wait_for_status("all nodes are up", |state| {
            state.is_led()
                && state
                    .groups
                    .iter()
                    .all(|group| group.agrees() == Some(true))
        });
        let leader = state.group(0).unwrap().leader.clone().unwrap();
        allow();
        if pauses_gateway {
            signal(&cluster, "gateway-2", Signal::STOP);
        }
        if let Some(fault) = leader_fault {
            signal(&cluster, &leader, fault);
        }
        deny();
        thread::scope(|scope| {
            // The request waits in the socket of a paused gateway, and so races with its first renewal.
            let next = scope.spawn(|| status(&user));
            if pauses_gateway {
                signal(&cluster, "gateway-2", Signal::CONT);
            }
            assert_eq!(next.join().unwrap(), 403, "{leader_fault:?}");
        });
        match leader_fault {
            Some(Signal::STOP) => signal(&cluster, &leader, Signal::CONT),
            Some(_) => cluster.control("start", &[leader]),
            None => {}
        }
    }
    cluster.finish(&[]);
}

#[test]
fn session_works_on_every_gateway_after_a_restart_until_its_key_is_deleted() {
    let (cluster, roots) = start("identity-restart");
    let [user, session] = user_and_session(&roots[0], "alice");
    let statuses = || {
        roots
            .each_ref()
            .map(|root| status(&session.at(root.address)))
    };
    assert_eq!(statuses(), [200, 200]);

    cluster.kill(&["gateway-1", "gateway-2", "meta-1", "meta-2", "meta-3"]);
    cluster.run(&["up"]);
    assert_eq!(statuses(), [200, 200]);

    let key = [
        ("UserName", "alice"),
        ("AccessKeyId", &user.signer.access_key),
    ];
    roots[1].iam("DeleteAccessKey", &key).ok();
    assert_eq!(statuses(), [400, 400]);
    cluster.finish(&[]);
}

#[test]
fn name_is_created_once_by_concurrent_requests_to_two_gateways() {
    let (cluster, roots) = start("identity-race");
    for round in 0..10 {
        let mut responses = thread::scope(|scope| {
            let requests = [(0, "user"), (1, "user"), (0, "USER"), (1, "User")];
            let running = requests.map(|(gateway, name)| {
                let root = &roots[gateway];
                let name = format!("{name}-{round}");
                scope.spawn(move || root.iam("CreateUser", &[("UserName", &name)]))
            });
            running.map(|request| request.join().unwrap())
        });
        responses.sort_by_key(|response| response.status);
        for refused in &responses[1..] {
            refused.assert_error(409, "EntityAlreadyExists");
        }
        for root in &roots {
            let stored = root.iam("GetUser", &[("UserName", &format!("user-{round}"))]);
            assert_eq!(stored.field("UserId"), responses[0].field("UserId"));
        }
    }
    cluster.finish(&[]);
}
