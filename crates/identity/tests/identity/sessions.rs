//! Lifetime and revocation of sessions.

use std::sync::Arc;
use std::time::Duration;

use cairn_identity::{
    FederatedProvenance, IdentityError, IdentityService, IssuedSession, KeyTerms, LookupError,
    OidcProvider, Role, SessionDetails, SessionSource, SessionSubject, Signer, User,
};
use cairn_policy::SecretKey;
use cairn_types::key_names::IDENTITY_KEY;

use crate::cluster::{ALLOW, Cluster, OTHER_ACCOUNT, START_MS, create, inline, keys};

const HOUR: Duration = Duration::from_hours(1);
const INVALID: Option<LookupError> = Some(LookupError::InvalidToken);

async fn issue(
    cluster: &Cluster,
    source: SessionSource<'_>,
    subject: SessionSubject<'_>,
) -> Result<IssuedSession, IdentityError> {
    cluster
        .service
        .issue_session(source, subject, SessionDetails::default(), HOUR)
        .await
}

pub(crate) async fn of_key(
    cluster: &Cluster,
    access_key: &str,
) -> Result<IssuedSession, IdentityError> {
    let signer = cluster.signer(access_key).await;
    issue(
        cluster,
        SessionSource::Signer(&signer),
        SessionSubject::Caller,
    )
    .await
}

async fn open(
    service: &IdentityService,
    session: &IssuedSession,
) -> Result<Arc<Signer>, LookupError> {
    service
        .signer(session.key.id.as_str(), Some(session.token.expose()))
        .await
}

/// Assumes a role from a session. The new session is in the cache.
async fn chain(cluster: &Cluster, from: &IssuedSession, role: &Role) -> IssuedSession {
    let signer = open(&cluster.service, from).await.unwrap();
    let session = issue(
        cluster,
        SessionSource::Signer(&signer),
        SessionSubject::Role(role),
    )
    .await
    .unwrap();
    open(&cluster.service, &session).await.unwrap();
    session
}

#[tokio::test(start_paused = true)]
async fn session_works_in_every_process_until_its_last_millisecond() {
    let cluster = Cluster::start().await;
    let session = of_key(&cluster, "root").await.unwrap();
    let gateway = cluster.process(|_| {});
    gateway.watch(&cluster.tasks);
    cluster.clock.advance(Duration::from_millis(3_599_999));
    let signer = open(&gateway, &session).await.unwrap();
    assert_eq!(
        signer.credential.secret.expose(),
        session.key.secret.expose()
    );
    cluster.clock.advance(Duration::from_millis(1));
    for service in [&gateway, &cluster.service] {
        assert_eq!(
            open(service, &session).await.err(),
            Some(LookupError::ExpiredToken)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn running_request_outlasts_the_expiry_that_it_began_with_but_no_revocation() {
    let cluster = Cluster::start().await;
    let user: User = cluster.create("ann").await;
    cluster.add_key(&user, "key-of-ann").await.unwrap();
    let expire_at = |minutes: u64| {
        move |user: &mut User| {
            let terms = KeyTerms {
                expires_ms: Some(START_MS + minutes * 60_000),
                ..KeyTerms::default()
            };
            user.key_terms.insert("key-of-ann".to_owned(), terms);
        }
    };
    let without_expiry = cluster.signer("key-of-ann").await;
    cluster.edit(&user, expire_at(90)).await;
    let key = cluster.signer("key-of-ann").await;
    let issued = of_key(&cluster, "key-of-ann").await.unwrap();
    let session = open(&cluster.service, &issued).await.unwrap();
    // The number of policies of each request that goes on.
    let running = async || {
        let mut counts = Vec::new();
        for signer in [&without_expiry, &key, &session] {
            let found = cluster.service.running_identity(signer).await.ok();
            counts.push(found.map(|identity| identity.permissions().policies.len()));
        }
        counts
    };

    assert_eq!(running().await, [Some(0); 3]);
    cluster.clock.advance(2 * HOUR);
    assert_eq!(running().await, [None, Some(0), Some(0)]);
    assert!(cluster.service.signer_again(&key).await.is_err());
    assert!(cluster.service.signer_again(&session).await.is_err());
    cluster.edit(&user, inline(ALLOW)).await;
    assert_eq!(running().await, [None, Some(1), Some(1)]);
    cluster.edit(&user, expire_at(89)).await;
    assert_eq!(running().await, [None; 3]);
    cluster.edit(&user, expire_at(91)).await;
    assert_eq!(running().await, [None, Some(1), Some(1)]);
    cluster.edit(&user, |user| user.keys.clear()).await;
    assert_eq!(running().await, [None; 3]);
}

#[tokio::test(start_paused = true)]
async fn token_is_needed_unchanged_and_with_its_own_key_even_if_the_session_is_cached() {
    let cluster = Cluster::start().await;
    cluster.user_with_key("alice").await;
    let service = &cluster.service;
    let session = of_key(&cluster, "alice").await.unwrap();
    open(service, &session).await.unwrap();
    let key = session.key.id.as_str();
    let token = session.token.expose();
    assert_eq!(
        service.signer(key, None).await.err(),
        Some(LookupError::UnknownKey)
    );
    for other in ["alice", "root", "further", "ASIAOTHER"] {
        assert_eq!(service.signer(other, Some(token)).await.err(), INVALID);
    }
    for (index, letter) in token.char_indices() {
        let mut changed = token.clone();
        changed.replace_range(index..=index, if letter == 'A' { "B" } else { "A" });
        for text in [&changed, &token[..index]] {
            assert_eq!(
                service.signer(key, Some(text)).await.err(),
                INVALID,
                "{index}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn chained_session_ends_with_everything_that_it_came_from() {
    for is_standalone in [false, true] {
        for cause in [
            "user",
            "suspension",
            "inactive key",
            "same key again",
            "first role",
            "last role",
            "account",
        ] {
            let cluster = Cluster::start().await;
            let account = cluster.add_account(OTHER_ACCOUNT).await.unwrap();
            let user: User = if is_standalone {
                cluster.add_account("bob").await.unwrap()
            } else {
                cluster.create("bob").await
            };
            cluster.add_key(&user, "bob").await.unwrap();
            let first: Role = create(&cluster.service, OTHER_ACCOUNT, "first")
                .await
                .unwrap();
            let last: Role = cluster.create("last").await;
            let session = chain(&cluster, &of_key(&cluster, "bob").await.unwrap(), &first).await;
            let session = chain(&cluster, &session, &last).await;
            match cause {
                "user" => cluster.delete(&user).await,
                "suspension" => cluster.edit(&user, |user| user.is_suspended = true).await,
                "inactive key" => {
                    cluster
                        .edit(&user, |user| user.keys[0].is_active = false)
                        .await;
                }
                "same key again" => {
                    cluster.edit(&user, |user| user.keys.clear()).await;
                    cluster.clock.advance(Duration::from_millis(1));
                    cluster.add_key(&user, "bob").await.unwrap();
                }
                "first role" => cluster.delete(&first).await,
                "last role" => {
                    cluster.delete(&last).await;
                    cluster.create::<Role>("last").await;
                }
                _ => {
                    cluster
                        .edit(&account, |root| root.is_suspended = true)
                        .await;
                }
            }
            assert_eq!(
                open(&cluster.service, &session).await.err(),
                INVALID,
                "{cause}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn session_ends_with_its_provider() {
    let cluster = Cluster::start().await;
    let role: Role = cluster.create("r").await;
    let stored: OidcProvider = cluster.create("idp").await;
    let mut sessions = Vec::new();
    for provider in [stored.entity.id.clone(), "configured".to_owned()] {
        let login = SessionSource::Federation(FederatedProvenance {
            provider,
            ..FederatedProvenance::default()
        });
        let session = issue(&cluster, login, SessionSubject::Role(&role))
            .await
            .unwrap();
        sessions.push(chain(&cluster, &session, &role).await);
    }
    cluster.delete(&stored).await;
    assert_eq!(open(&cluster.service, &sessions[0]).await.err(), INVALID);
    let restarted = cluster.process(|config| config.configured_providers.clear());
    assert_eq!(open(&restarted, &sessions[1]).await.err(), INVALID);
}

#[tokio::test(start_paused = true)]
async fn session_of_the_root_user_ends_with_its_key() {
    let cluster = Cluster::start().await;
    let restarted = cluster.process(|config| config.root.secret = SecretKey::new("another"));
    assert_eq!(
        open(&restarted, &of_key(&cluster, "root").await.unwrap())
            .await
            .err(),
        INVALID
    );
    let session = of_key(&cluster, "further").await.unwrap();
    open(&cluster.service, &session).await.unwrap();
    cluster.user_with_key("further").await;
    assert_eq!(open(&cluster.service, &session).await.err(), INVALID);
    assert!(!cluster.signer("further").await.credential.identity.is_root);
}

#[tokio::test(start_paused = true)]
async fn token_that_is_made_with_an_old_version_of_the_identity_key_is_rejected() {
    let cluster = Cluster::start().await;
    of_key(&cluster, "root").await.unwrap();
    keys(&cluster.meta)
        .cluster_keys()
        .rotate(IDENTITY_KEY)
        .await
        .unwrap();
    // The manual clock stands still, so this process still has the old version.
    let session = of_key(&cluster, "root").await.unwrap();
    assert_eq!(
        open(&cluster.process(|_| {}), &session).await.err(),
        INVALID
    );
}

#[tokio::test(start_paused = true)]
async fn session_cannot_renew_itself_or_exceed_the_length_of_a_token() {
    let cluster = Cluster::start().await;
    let session = open(&cluster.service, &of_key(&cluster, "root").await.unwrap())
        .await
        .unwrap();
    for subject in [SessionSubject::Caller, SessionSubject::FederatedUser] {
        let renewed = issue(&cluster, SessionSource::Signer(&session), subject).await;
        assert_eq!(renewed.err(), Some(IdentityError::SessionRefused));
    }
    let root = cluster.signer("root").await;
    let details = SessionDetails {
        policy: Some("x".repeat(5_400)),
        ..SessionDetails::default()
    };
    let issued = cluster.service.issue_session(
        SessionSource::Signer(&root),
        SessionSubject::Caller,
        details,
        HOUR,
    );
    assert!(matches!(
        issued.await,
        Err(IdentityError::TokenTooLarge { percent: 101.. })
    ));
}
