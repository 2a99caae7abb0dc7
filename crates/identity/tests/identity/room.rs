//! Revocations in full records and full accounts.

use cairn_identity::{IdentityError, KeyTerms, ManagedPolicy, Tag, User};
use cairn_types::namespace::identity::VALUE_LEN_MAX;
use prost::Message;

use crate::cluster::{ALLOW, Cluster, edit, inline};

const DENY: &str = r#"{"Statement":{"Effect":"Deny","Action":"*","Resource":"*"}}"#;

type Change<'a> = &'a dyn Fn(&mut User);

/// Pads a user with a tag, up to the last byte.
fn fill(user: &mut User) {
    user.entity.tags = vec![Tag::new("padding", &"x".repeat(VALUE_LEN_MAX))];
    let excess = user.encoded_len() - VALUE_LEN_MAX;
    user.entity.tags[0].value.truncate(VALUE_LEN_MAX - excess);
}

#[tokio::test(start_paused = true)]
async fn full_user_in_a_full_account_can_lose_access_but_gain_nothing() {
    let cluster = Cluster::start().await;
    let user = cluster.user_with_key("user").await;
    let denial: ManagedPolicy = cluster.create("denial").await;
    let add_version = |policy: &mut ManagedPolicy| {
        policy.add_version(DENY.to_owned(), 0);
    };
    cluster.edit(&denial, add_version).await;
    cluster.edit(&user, fill).await;
    let service = cluster.process(|config| {
        config.limits.account_bytes = 1;
        config.limits.attached_policies = 0;
        config.limits.user_inline_len = 0;
    });
    let ended = KeyTerms {
        expires_ms: Some(1),
        ..KeyTerms::default()
    };
    let changes: [(Change<'_>, bool); 7] = [
        (&inline(ALLOW), false),
        (&inline(DENY), true),
        (
            &|user| user.permissions.attached.push(denial.entity.id.clone()),
            true,
        ),
        (
            &|user| user.permissions.boundary = Some(denial.entity.id.clone()),
            true,
        ),
        (
            &|user| user.key_terms = [("user".to_owned(), ended.clone())].into(),
            true,
        ),
        (&|user| user.is_suspended = true, true),
        (&|user| user.entity.tags.push(Tag::default()), false),
    ];
    for (index, (change, fits)) in changes.into_iter().enumerate() {
        let result = edit(&service, &user, change).await;
        let is_refused = matches!(result, Err(IdentityError::LimitExceeded { .. }));
        assert!(
            if fits { result.is_ok() } else { is_refused },
            "{index}: {result:?}"
        );
    }
}
