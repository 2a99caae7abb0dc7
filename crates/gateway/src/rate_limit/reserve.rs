//! Slow way past a limit on requests, for `RateClass::Administration`.
//!
//! The requests wait instead of being rejected. The users take turns, and so do the keys of a user and the addresses of a
//! key. So a flood with a leaked key delays the request that revokes the key by a few turns, and the flood itself gains
//! only the reserve's rate.

use std::net::IpAddr;
use std::time::Duration;

use cairn_identity::Signer;
use cairn_runtime::slots::{Claimant, Shares, network};

/// Length of a turn, which gives 20 requests per second for each limit and gateway.
const TURN_INTERVAL: Duration = Duration::from_millis(50);

/// Queues of all limits of a gateway.
pub(super) struct Reserve {
    /// Queue of each limit, of each user within a limit, of each key within a user, and of each address within a key.
    queues: Shares,
}

impl Reserve {
    pub(super) fn new() -> Self {
        Self {
            queues: Shares::new(1),
        }
    }

    /// Waits for the signer's turn at the limit with this name. Cancel safe.
    pub(super) async fn wait(&self, limit: &str, signer: Option<&Signer>, client: Option<IpAddr>) {
        let user = signer.map_or(Claimant::Anonymous, Signer::claimant);
        let key = signer.and_then(Signer::access_key).unwrap_or_default();
        self.wait_as(limit, &user, key, client).await;
    }

    async fn wait_as(&self, limit: &str, user: &Claimant, key: &str, client: Option<IpAddr>) {
        let client = client.map(network);
        let of_client = Claimant::User(format!("{limit} {user:?} {key:?} {client:?}"));
        let of_key = Claimant::User(format!("{limit} {user:?} {key:?}"));
        let of_user = Claimant::User(format!("{limit} {user:?}"));
        let of_limit = Claimant::User(limit.to_owned());
        let _client_turn = self.queues.take(&of_client, 1).await;
        let _key_turn = self.queues.take(&of_key, 1).await;
        let _user_turn = self.queues.take(&of_user, 1).await;
        // No number of users can delay the operator.
        let _limit_turn = match user {
            Claimant::Operator => None,
            _ => Some(self.queues.take(&of_limit, 1).await),
        };
        tokio::time::sleep(TURN_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use cairn_runtime::timer_now;
    use futures::future::join_all;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn flood_gets_the_rate_of_the_reserve_and_delays_others_by_a_few_turns() {
        let reserve = Reserve::new();
        let user = |name: &str| Claimant::User(name.to_owned());
        let flood = (0..100).flat_map(|number| {
            [
                (user("app"), "leaked".to_owned()),
                (user("many keys"), number.to_string()),
            ]
        });
        let others = [user("app"), user("admin"), Claimant::Operator];
        let requests = flood.chain(others.map(|user| (user, "own".to_owned())));
        let elsewhere = (
            user("app"),
            "leaked".to_owned(),
            Some([192, 0, 2, 1].into()),
        );
        let requests = requests
            .map(|(user, key)| (user, key, None))
            .chain([elsewhere]);
        let start = timer_now();
        let reserve = &reserve;
        let times = join_all(requests.map(|(user, key, client)| async move {
            reserve.wait_as("limit", &user, &key, client).await;
            timer_now() - start
        }))
        .await;
        let (flood, others) = times.split_at(200);
        assert!(*flood.iter().max().unwrap() >= 200 * TURN_INTERVAL);
        assert!(others.iter().all(|time| *time < 10 * TURN_INTERVAL));
    }
}
