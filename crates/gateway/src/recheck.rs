//! Decides again about requests that stay open, so that a revocation ends them.
//!
//! A request that ends within `RECHECK_INTERVAL` causes no look-up here. Only a definite denial ends a request:
//! while the metadata or an identity provider is unavailable, the last decision stands. As on AWS, the expiry of a key
//! or session is no revocation: it ends only requests that have no end of their own.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_runtime::{SharedClock, Tasks, polling, timer_now};
use cairn_s3::code::Code;
use futures::future::{BoxFuture, RemoteHandle};
use futures::{FutureExt, Stream, TryStreamExt};
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::api_error::ApiError;
use crate::authorize::{BucketAccess, RequestCaller};
use crate::response_body::StreamError;
use crate::{Gateway, Identities, own_task};

/// Time between two decisions. With the time for a decision, it gives the 5 seconds that the manual promises.
pub(crate) const RECHECK_INTERVAL: Duration = Duration::from_secs(3);

/// Time for which a request pauses for a decision. Without a pause, a client that reads rarely could make each
/// decision run into its deadline, which looks like an outage.
pub(crate) const DECISION_GRACE: Duration = Duration::from_secs(1);

/// Future that ends when a request is denied. It holds nothing that others need, so it may stay unpolled.
pub(crate) type Denial = BoxFuture<'static, ()>;

/// Repeated authorization of one request.
pub(crate) struct Recheck {
    request: OpenRequest,
    /// Start of the latest decision.
    decided_at: Instant,
    /// Decision whose result has not been taken. It can outlast its grace, and so needs a task of its own.
    running: Option<RemoteHandle<Result<(), ApiError>>>,
}

/// Inputs of a decision.
#[derive(Clone)]
struct OpenRequest {
    identities: Arc<Identities>,
    clock: SharedClock,
    tasks: Arc<Tasks>,
    caller: Arc<RequestCaller>,
    access: Option<Arc<BucketAccess>>,
    ends_at_expiry: bool,
}

impl Gateway {
    /// Returns the repeated authorization of a request, whose `access` is `None` if it addresses no bucket.
    pub(crate) fn recheck(
        &self,
        caller: &Arc<RequestCaller>,
        access: Option<&Arc<BucketAccess>>,
    ) -> Recheck {
        Recheck {
            request: OpenRequest {
                identities: Arc::clone(&self.identities),
                clock: Arc::clone(&self.clock),
                tasks: Arc::clone(&self.tasks),
                caller: Arc::clone(caller),
                access: access.cloned(),
                ends_at_expiry: false,
            },
            decided_at: caller.authenticated_at,
            running: None,
        }
    }
}

impl Recheck {
    /// Makes the expiry of the key or session count as a denial, for a stream that would otherwise never end.
    pub(crate) fn ending_at_expiry(mut self) -> Self {
        self.request.ends_at_expiry = true;
        self
    }

    /// Runs `work`, which must be cancel safe and must not commit anything.
    ///
    /// # Errors
    /// That of `work`, or the denial of the request.
    pub(crate) async fn during<T, E: From<ApiError>>(
        &mut self,
        mut work: impl Future<Output = Result<T, E>> + Unpin,
    ) -> Result<T, E> {
        let value = loop {
            tokio::select! {
                biased;
                result = &mut work => break result?,
                decided = self.next_decision() => decided?,
            }
        };
        self.confirm_if_due().await?;
        Ok(value)
    }

    /// Returns a stream that fails instead of passing on further bytes once the request is denied.
    pub(crate) fn guard(
        self,
        bytes: impl Stream<Item = Result<Bytes, StreamError>> + Unpin + Send + 'static,
    ) -> impl Stream<Item = Result<Bytes, StreamError>> + Send + 'static {
        futures::stream::try_unfold((self, bytes), |(mut recheck, mut bytes)| async move {
            let Some(chunk) = bytes.try_next().await? else {
                return Ok(None);
            };
            match recheck.confirm_if_due().await {
                Ok(()) => Ok(Some((chunk, (recheck, bytes)))),
                Err(denial) => Err(StreamError(denial.s3_error.message().into())),
            }
        })
    }

    /// Returns a wait for the request's denial. `guard` is polled only when the client has taken the last chunk, so a
    /// connection awaits this beside each wait for its client.
    pub(crate) fn denial(&self) -> Denial {
        let mut recheck = Self {
            request: self.request.clone(),
            decided_at: self.decided_at,
            running: None,
        };
        Box::pin(async move { while recheck.next_decision().await.is_ok() {} })
    }

    /// Decides again if the interval has passed. Cancel safe.
    ///
    /// # Errors
    /// The request is denied.
    pub(crate) async fn confirm_if_due(&mut self) -> Result<(), ApiError> {
        self.take_finished()?;
        if self.running.is_none() && timer_now() < self.due() {
            return Ok(());
        }
        self.confirm().await
    }

    /// Decides again now. Cancel safe.
    ///
    /// # Errors
    /// The request is denied.
    pub(crate) async fn confirm(&mut self) -> Result<(), ApiError> {
        self.take_finished()?;
        self.start();
        let decided = timeout_at(self.decided_at + DECISION_GRACE, self.finish()).await;
        decided.unwrap_or(Ok(()))
    }

    async fn next_decision(&mut self) -> Result<(), ApiError> {
        if self.running.is_none() {
            sleep_until(self.due()).await;
            self.start();
        }
        self.finish().await
    }

    fn due(&self) -> Instant {
        self.decided_at + polling::scaled(RECHECK_INTERVAL)
    }

    fn start(&mut self) {
        if self.running.is_none() {
            self.run(self.request.clone().decide().boxed());
        }
    }

    fn run(&mut self, decision: BoxFuture<'static, Result<(), ApiError>>) {
        self.decided_at = timer_now();
        let tasks = &self.request.tasks;
        self.running = Some(own_task::start(tasks, "decide again", decision));
    }

    /// Takes the result of a decision that has ended meanwhile, so that it does not pass for a new one.
    fn take_finished(&mut self) -> Result<(), ApiError> {
        self.finish().now_or_never().unwrap_or(Ok(()))
    }

    async fn finish(&mut self) -> Result<(), ApiError> {
        let Some(running) = &mut self.running else {
            return Ok(());
        };
        let decided = running.await;
        self.running = None;
        decided.inspect_err(|denial| {
            let reason = denial.s3_error.message();
            tracing::debug!(reason, "ended a request whose right has ended");
        })
    }
}

impl OpenRequest {
    /// Fails only with a denial.
    async fn decide(self) -> Result<(), ApiError> {
        let mut identity = self.caller.current_identity();
        if let Some(earlier) = &self.caller.signer {
            let found = if self.ends_at_expiry {
                let signer = self.identities.signer_again(earlier).await;
                signer.map(|signer| Arc::clone(&signer.credential.identity))
            } else {
                self.identities.running_identity(earlier).await
            };
            identity = unless_unavailable(found)?.or(identity);
        }
        self.caller.renew(identity, self.clock.now());
        let source = self.access.as_ref().and_then(|access| access.copy_source());
        for access in self.access.iter().chain(&source) {
            unless_unavailable(access.decide_again().await)?;
        }
        Ok(())
    }
}

/// Passes a denial on, and turns any other failure into `None`.
fn unless_unavailable<T>(result: Result<T, ApiError>) -> Result<Option<T>, ApiError> {
    match result {
        Err(error) if !is_denial(&error) => Ok(None),
        result => result.map(Some),
    }
}

fn is_denial(error: &ApiError) -> bool {
    matches!(
        error.code(),
        Code::AccessDenied
            | Code::MethodNotAllowed
            | Code::InvalidAccessKeyId
            | Code::InvalidToken
            | Code::ExpiredToken
    )
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use cairn_policy::Identity;
    use cairn_runtime::SystemClock;
    use cairn_s3::route::RequestTarget;

    use super::*;
    use crate::test_gateway;

    /// Returns a recheck that is in the middle of a decision.
    fn deciding(decision: impl Future<Output = Result<(), ApiError>> + Send + 'static) -> Recheck {
        let gateway = test_gateway::without_metadata(&SystemClock::shared());
        let root = Identity::root(gateway.identities.root_id().clone());
        let environment = gateway.own_environment();
        let caller = RequestCaller::of_background_work(
            Arc::new(root),
            RequestTarget::Service,
            environment,
            gateway.config.compatibility,
        );
        let mut recheck = gateway.recheck(&Arc::new(caller), None);
        recheck.run(decision.boxed());
        recheck
    }

    #[tokio::test(start_paused = true)]
    async fn slow_decision_of_an_unread_download_releases_its_lock() {
        let lock = Arc::new(tokio::sync::Mutex::new(()));
        let held = Arc::clone(&lock).lock_owned().await;
        let decision = async move {
            tokio::time::sleep(2 * DECISION_GRACE).await;
            drop(held);
            Err(Code::AccessDenied.into())
        };
        let chunks = futures::stream::repeat_with(|| Ok(Bytes::from_static(b"x")));
        let mut download = pin!(deciding(decision).guard(chunks));
        download.try_next().await.unwrap();

        let other = tokio::time::timeout(Duration::from_mins(1), lock.lock());
        drop(other.await.unwrap());
        assert!(download.try_next().await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn decision_that_hangs_delays_a_download_only_once() {
        let chunks = futures::stream::iter([(); 9].map(|()| Ok(Bytes::from_static(b"x"))));
        let start = timer_now();
        let guarded = deciding(std::future::pending()).guard(chunks);
        assert_eq!(guarded.try_collect::<Vec<_>>().await.unwrap().len(), 9);
        assert!(timer_now() - start < 2 * DECISION_GRACE);
    }

    #[tokio::test(start_paused = true)]
    async fn denial_ends_work_and_an_outage_does_not() {
        for (code, is_ended) in [
            (Code::AccessDenied, true),
            (Code::ServiceUnavailable, false),
        ] {
            let decision = async move { unless_unavailable::<()>(Err(code.into())).map(drop) };
            let work = pin!(tokio::time::sleep(Duration::from_mins(1)).map(Ok::<(), ApiError>));
            assert_eq!(deciding(decision).during(work).await.is_err(), is_ended);
        }
    }
}
