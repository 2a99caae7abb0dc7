//! Records and tokens of metadata format 7 keep their meaning. The golden file must never change.

use std::collections::BTreeMap;

use cairn_cluster_client::SealedKeys;
use cairn_identity::{
    DEFAULT_ACCOUNT, Group, ManagedPolicy, OidcProvider, Role, SessionDetails, Tag, User,
};
use cairn_policy::{CanonicalId, SessionKind};
use cairn_types::encryption::{ClusterKey, KeyVersion};
use cairn_types::key_names::IDENTITY_KEY;
use cairn_types::time::Timestamp;

use crate::cluster::{ALLOW, Cluster, DENY, START_MS, is_allowed};
use crate::permissions::trust;

/// Time at which everything in the file was created.
const CREATED_MS: u64 = START_MS + 1;

fn tags(key: &str) -> Vec<Tag> {
    vec![Tag {
        key: key.into(),
        value: "value".into(),
    }]
}

fn details(policy: &ManagedPolicy) -> SessionDetails {
    SessionDetails {
        name: "name".into(),
        policy: Some(ALLOW.into()),
        policy_ids: vec![policy.entity.id.clone()],
        tags: tags("tag"),
        transitive_keys: vec!["tag".into()],
        source_identity: Some("source".into()),
        claims: tags("sub"),
    }
}

/// Stores the identity key and the records of the file. Returns its access key ids and tokens by name.
async fn restore() -> (
    Cluster,
    BTreeMap<&'static str, (&'static str, &'static str)>,
) {
    let cluster = Cluster::start().await;
    let mut tokens = BTreeMap::new();
    let bob = cluster.add_account("bob").await.unwrap();
    cluster.add_key(&bob, "bob").await.unwrap();
    for line in include_str!("../golden/format-7.txt").lines() {
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["key", sealed] => {
                let version = KeyVersion {
                    created: Timestamp::default(),
                    sealed: hex::decode(sealed).unwrap().into(),
                };
                let key = ClusterKey {
                    name: IDENTITY_KEY.into(),
                    revision: 1,
                    is_enabled: true,
                    versions: vec![version],
                };
                SealedKeys::new(cluster.meta.clone())
                    .put_cluster_key(key)
                    .await
                    .unwrap();
            }
            ["record", owner, name, value] => {
                cluster
                    .write(
                        CanonicalId::parse(owner).unwrap(),
                        name,
                        &hex::decode(value).unwrap(),
                    )
                    .await;
            }
            ["token", name, key, token] => _ = tokens.insert(name, (key, token)),
            _ => panic!("unknown line: {line}"),
        }
    }
    (cluster, tokens)
}

#[tokio::test(start_paused = true)]
async fn stored_records_have_all_their_fields() {
    let (cluster, _) = restore().await;
    let directory = cluster.service.latest().await.unwrap();
    let [alice, bob, carol]: [&User; 3] =
        ["alice", "bob", "carol"].map(|name| directory.find(DEFAULT_ACCOUNT, name).unwrap());
    let group: &Group = directory.by_arn("arn:aws:iam:::group/team/group").unwrap();
    let role: &Role = directory.find(DEFAULT_ACCOUNT, "role").unwrap();
    let policy: &ManagedPolicy = directory.find(DEFAULT_ACCOUNT, "policy").unwrap();
    let provider: &OidcProvider = directory.find(DEFAULT_ACCOUNT, "idp").unwrap();
    let built_in: &ManagedPolicy = directory
        .by_arn("arn:aws:iam::aws:policy/AmazonS3FullAccess")
        .unwrap();
    let used = directory.key_last_use("alice").unwrap();

    assert_eq!(directory.alias(DEFAULT_ACCOUNT), Some("alias"));
    assert_eq!(alice.entity.tags, tags("key"));
    assert_eq!(alice.permissions.boundary.as_ref(), Some(&policy.entity.id));
    assert_eq!(bob.groups, [group.entity.id.as_str()]);
    assert!(carol.is_suspended);
    assert_eq!(group.permissions.attached, [built_in.entity.id.as_str()]);
    assert_eq!(role.permissions.inline()["only"], ALLOW);
    assert_eq!(
        (role.description.as_str(), role.max_session_seconds),
        ("about role", 7_200)
    );
    assert_eq!(
        directory.trust_document(role),
        trust("AWS", &directory.arn(carol))
    );
    assert_eq!(
        (
            policy.description.as_str(),
            policy.default_version,
            policy.last_version
        ),
        ("about policy", 1, 2)
    );
    assert_eq!(policy.version(2).unwrap().document, DENY);
    assert_eq!(
        [
            &provider.url,
            &provider.client_ids[0],
            &provider.thumbprints[0]
        ],
        ["https://idp", "client", "thumbprint"]
    );
    assert_eq!(used.service, "s3");
    assert_eq!(
        [
            alice.entity.created_ms,
            alice.keys[0].created_ms,
            policy.versions[0].created_ms,
            used.time_ms
        ],
        [CREATED_MS; 4]
    );
    assert_eq!(
        cluster.signer("alice").await.credential.secret.expose(),
        "secret of alice"
    );
}

#[tokio::test(start_paused = true)]
async fn issued_tokens_stay_valid() {
    let (cluster, tokens) = restore().await;
    let directory = cluster.service.latest().await.unwrap();
    let expected = details(directory.find(DEFAULT_ACCOUNT, "policy").unwrap());
    for (name, kind) in [
        ("root", SessionKind::Federated),
        ("bob", SessionKind::User),
        ("alice", SessionKind::Role),
        ("login", SessionKind::Role),
    ] {
        let (key, token) = tokens[name];
        let signer = cluster.service.signer(key, Some(token)).await.unwrap();
        let session = signer.credential.identity.session().unwrap();
        assert_eq!(
            (session.kind, session.issued.as_millis()),
            (kind, CREATED_MS)
        );
        assert_eq!(signer.session(), Some(&expected));
        assert_eq!(signer.credential.secret.expose().len(), 40);
        let login = session
            .web
            .as_ref()
            .and(signer.federation())
            .map(|login| [login.name.as_str(), &login.subject]);
        assert_eq!(login, (name == "login").then_some(["idp", "subject"]));
        assert!(is_allowed(&signer), "{name}");
    }
}
