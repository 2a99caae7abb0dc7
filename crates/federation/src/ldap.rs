//! Logins with the password of an LDAP directory, and their limits.

mod directory;
#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::slots::{Claimant, Slots, network};
use cairn_runtime::{Secret, SharedClock};
use futures::future::BoxFuture;
use quick_cache::sync::Cache;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{sleep, timeout};

use crate::{ConfigError, LdapConfig, Throttle};
use directory::Directory;

/// Maximum number of concurrent logins, and also of concurrent checks of sessions.
const CONNECTIONS_MAX: usize = 16;

/// Maximum number of concurrent logins of one client.
const LOGINS_PER_CLIENT_MAX: u32 = 4;

/// Maximum wait for one of the connections.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);

/// Minimum duration of a failed login, so that the time does not reveal whether the user exists.
const FAILURE_INTERVAL: Duration = Duration::from_millis(500);

/// Time for which a user's sessions go on while the directory fails.
const OUTAGE_GRACE: Duration = Duration::from_mins(15);

/// Pause after a check of a user has failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Maximum number of users whose last check is kept.
const CHECKED_USERS_MAX: usize = 10_000;

/// Maximum number of pairs of client and user name whose logins take turns.
const TURNS_MAX: usize = 256;

/// Maximum length of a user name or password in bytes.
const CREDENTIAL_LEN_MAX: usize = 1024;

/// Entry of the directory. Has no `Debug`, because its contents must not reach a log.
pub struct LdapUser {
    /// Login name, in the directory's spelling.
    pub name: String,
    /// Distinguished name.
    pub dn: String,
    /// Digest that differs for a later entry with the same name.
    pub id: String,
    /// Distinguished names of the user's groups.
    pub groups: Vec<String>,
}

/// Reason why the directory has not confirmed a user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum LoginError {
    /// Unknown, ambiguous or locked user, or wrong password.
    #[error("the user name or the password is wrong")]
    Rejected,
    /// The password was not checked, because of a limit.
    #[error("there are too many logins; try again later")]
    Throttled,
    /// The directory failed or did not reply.
    #[error("the directory is not available; the server's log has the reason")]
    Unavailable,
}

/// Client of the cluster's directory.
pub struct Ldap {
    directory: Directory,
    clock: SharedClock,
    logins: Slots,
    /// Separate from `logins`, so that anonymous clients cannot hold up existing sessions.
    checks: Semaphore,
    /// Failures by client and user name. A limit by name alone would let anybody lock a user out.
    user_failures: Throttle,
    client_failures: Throttle,
    /// One login at a time by client and user name, so that concurrent ones cannot exceed `user_failures`.
    turns: Cache<(IpAddr, String), Arc<Semaphore>>,
    /// Last check of each user, by id.
    checked: Cache<String, Arc<UserCheck>>,
}

#[derive(Default)]
struct UserCheck {
    /// Held while the directory is queried.
    turn: Mutex<()>,
    result: cairn_runtime::Mutex<CheckResult>,
}

/// Result of the checks of a user so far. Times are monotonic.
#[derive(Clone, Copy, Default)]
struct CheckResult {
    exists: bool,
    /// End of the grace for `exists`.
    usable_until: Duration,
    next_check: Duration,
    has_failed: bool,
}

impl Ldap {
    pub(crate) fn new(config: LdapConfig, clock: SharedClock) -> Result<Self, ConfigError> {
        Ok(Self {
            directory: Directory::new(config)?,
            logins: Slots::new(CONNECTIONS_MAX, LOGINS_PER_CLIENT_MAX),
            checks: Semaphore::new(CONNECTIONS_MAX),
            user_failures: Throttle::new(5, Duration::from_mins(1), Arc::clone(&clock)),
            client_failures: Throttle::new(50, Duration::from_secs(2), Arc::clone(&clock)),
            turns: Cache::new(TURNS_MAX),
            checked: Cache::new(CHECKED_USERS_MAX),
            clock,
        })
    }

    /// Returns the ARNs of the roles for logins that name none, in order of preference.
    pub fn roles(&self) -> &[String] {
        &self.directory.config.roles
    }

    /// Checks a password, and returns its user. Cancel safe: an abandoned login counts as failed.
    ///
    /// # Errors
    /// When the login is wrong, `client` has failed too often, or the directory is not available.
    pub fn login<'a>(
        &'a self,
        name: &'a str,
        password: Secret<&'a str>,
        client: IpAddr,
    ) -> BoxFuture<'a, Result<LdapUser, LoginError>> {
        Box::pin(async move {
            let delay = sleep(FAILURE_INTERVAL);
            let Some(user) = self
                .attempt(name, password.expose(), network(client))
                .await?
            else {
                delay.await;
                return Err(LoginError::Rejected);
            };
            *self.check_of(&user.id).result() = self.fresh_result(true);
            Ok(user)
        })
    }

    /// Checks that the user of a session may still log in. Queries the directory once per `recheck_interval`.
    /// Cancel safe.
    ///
    /// # Errors
    /// `Rejected` when the entry is gone or no longer matches the filter; `Unavailable` when that is not known.
    pub fn confirm<'a>(
        &'a self,
        name: &'a str,
        id: &'a str,
    ) -> BoxFuture<'a, Result<(), LoginError>> {
        Box::pin(async move {
            let check = self.check_of(id);
            let last = *check.result();
            let now = self.clock.monotonic();
            if now < last.next_check {
                return last.at(now);
            }
            let _turn = match check.turn.try_lock() {
                Ok(turn) => turn,
                // During an outage, only one request of a user waits for the timeout.
                Err(_) if last.has_failed => return last.at(now),
                Err(_) => check.turn.lock().await,
            };
            let is_due = now >= check.result().next_check;
            if is_due {
                let lookup = async {
                    let _permit = in_time(self.checks.acquire()).await?;
                    self.directory.find(name, None).await
                };
                let found = Box::pin(lookup).await;
                let mut result = check.result();
                let now = self.clock.monotonic();
                match found {
                    Ok(user) => *result = self.fresh_result(user.is_some_and(|user| user.id == id)),
                    Err(_) => result.postpone(now, self.directory.config.recheck_interval),
                }
            }
            check.result().at(now)
        })
    }

    async fn attempt(
        &self,
        name: &str,
        password: &str,
        client: IpAddr,
    ) -> Result<Option<LdapUser>, LoginError> {
        // The limits are checked after the wait, so that queued attempts see the failures before them.
        let key = (client, name.to_lowercase());
        let Ok(turn) = self
            .turns
            .get_or_insert_with(&key, || Ok::<_, Infallible>(Arc::new(Semaphore::new(1))));
        let _turn = in_time(turn.acquire()).await?;
        let _slot = in_time(self.logins.take(&Claimant::Client(client))).await?;
        if !self.user_failures.permits(&key) || !self.client_failures.permits(client) {
            return Err(LoginError::Throttled);
        }
        let mut attempt = Attempt {
            ldap: self,
            key,
            is_failure: true,
        };
        // With an empty password, a bind is anonymous and succeeds (RFC 4513, 5.1.2). Some servers cut text at NUL.
        let is_valid =
            |text: &str| (1..=CREDENTIAL_LEN_MAX).contains(&text.len()) && !text.contains('\0');
        if !is_valid(name) || !is_valid(password) {
            return Ok(None);
        }
        let found = Box::pin(self.directory.find(name, Some(password))).await;
        attempt.end(matches!(found, Ok(None)));
        found
    }

    fn check_of(&self, id: &str) -> Arc<UserCheck> {
        let Ok(check) = self
            .checked
            .get_or_insert_with(id, || Ok::<_, Infallible>(Arc::default()));
        check
    }

    fn fresh_result(&self, exists: bool) -> CheckResult {
        let next_check = self.clock.monotonic() + self.directory.config.recheck_interval;
        CheckResult {
            exists,
            usable_until: next_check + OUTAGE_GRACE,
            next_check,
            has_failed: false,
        }
    }
}

/// Guard that counts a failed login, also if the client disconnects once a success would have arrived.
struct Attempt<'a> {
    ldap: &'a Ldap,
    key: (IpAddr, String),
    is_failure: bool,
}

impl Attempt<'_> {
    fn end(&mut self, is_failure: bool) {
        self.is_failure = is_failure;
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        if self.is_failure {
            self.ldap.user_failures.record(&self.key);
            self.ldap.client_failures.record(self.key.0);
        }
    }
}

impl UserCheck {
    fn result(&self) -> std::sync::MutexGuard<'_, CheckResult> {
        self.result.lock()
    }
}

impl CheckResult {
    fn at(self, now: Duration) -> Result<(), LoginError> {
        if now >= self.usable_until {
            return Err(LoginError::Unavailable);
        }
        self.exists.then_some(()).ok_or(LoginError::Rejected)
    }

    /// Schedules the check after a failed one: in `interval` while the grace lasts, otherwise soon.
    fn postpone(&mut self, now: Duration, interval: Duration) {
        self.has_failed = true;
        self.next_check = (now + interval)
            .min(self.usable_until)
            .max(now + RETRY_INTERVAL);
    }
}

async fn in_time<T>(waiting: impl Future<Output = T>) -> Result<T, LoginError> {
    let taken = timeout(QUEUE_TIMEOUT, waiting).await;
    taken.map_err(|_| LoginError::Throttled)
}
