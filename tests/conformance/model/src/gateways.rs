//! Connections to all gateways, with several per gateway for concurrent calls.

use std::io;
use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

use cairn_cluster_tests::description::{Description, Role};
use cairn_dev_tests::connection::{Connection, Response};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::sign::Signer;

const TIMEOUT: Duration = Duration::from_mins(1);
/// Idle time after which a connection is not used again, because the server may be about to close it.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// Connections to all gateways, one set per thread.
#[derive(Debug)]
pub(crate) struct Gateways {
    hosts: Vec<SocketAddr>,
    signer: Signer,
    threads: Vec<ThreadConnections>,
}

/// Connections of one thread, at most one per gateway.
#[derive(Debug, Default)]
struct ThreadConnections {
    open: Vec<Option<(Connection, Instant)>>,
}

impl Gateways {
    pub(crate) fn new(hosts: Vec<SocketAddr>, signer: Signer) -> Self {
        Self {
            hosts,
            signer,
            threads: Vec::new(),
        }
    }

    pub(crate) fn of(cluster: &Description) -> Self {
        let gateways = cluster.of_role(Role::Gateway);
        let hosts = gateways.map(|gateway| gateway.address).collect();
        Self::new(hosts, cluster.signer())
    }

    pub(crate) fn count(&self) -> usize {
        self.hosts.len()
    }

    /// Sends all requests concurrently, each to the gateway with the given index. Returns the responses in
    /// the order of the requests.
    pub(crate) fn exchange(
        &mut self,
        requests: Vec<(usize, Request)>,
    ) -> Vec<io::Result<Response>> {
        while self.threads.len() < requests.len() {
            self.threads.push(ThreadConnections::default());
        }
        let hosts = &self.hosts;
        let signer = &self.signer;
        let mut jobs: Vec<_> = self.threads.iter_mut().zip(requests).collect();
        if jobs.len() == 1 {
            let job = jobs.pop();
            let job = job.map(|(connections, (gateway, request))| {
                connections.send(hosts, signer, gateway, request)
            });
            return job.into_iter().collect();
        }
        thread::scope(|scope| {
            let running: Vec<_> = jobs
                .into_iter()
                .map(|(connections, (gateway, request))| {
                    scope.spawn(move || connections.send(hosts, signer, gateway, request))
                })
                .collect();
            let join = |thread: thread::ScopedJoinHandle<'_, _>| {
                let response = thread.join();
                response.unwrap_or_else(|_| Err(io::Error::other("the client panicked")))
            };
            running.into_iter().map(join).collect()
        })
    }
}

impl ThreadConnections {
    fn send(
        &mut self,
        hosts: &[SocketAddr],
        signer: &Signer,
        gateway: usize,
        request: Request,
    ) -> io::Result<Response> {
        let absent = || io::Error::other("unknown gateway");
        let host = *hosts.get(gateway).ok_or_else(absent)?;
        let request = request.signed(signer, &host.to_string());
        self.open.resize_with(hosts.len(), || None);
        let slot = self.open.get_mut(gateway).ok_or_else(absent)?;
        let kept = slot
            .take()
            .filter(|(_, used)| used.elapsed() < IDLE_TIMEOUT);
        let mut connection = match kept {
            Some((connection, _)) => connection,
            None => Connection::try_connect(host, TIMEOUT)?,
        };
        connection.try_send(&request.head())?;
        // An error is ignored here: the server may respond and close the connection before it has read the
        // whole body.
        let sent = connection.try_send(&request.body);
        let response = connection.read_response(request.method)?;
        let closes = response.header("connection") == Some("close");
        if sent.is_ok() && !closes {
            *slot = Some((connection, Instant::now()));
        }
        Ok(response)
    }
}
