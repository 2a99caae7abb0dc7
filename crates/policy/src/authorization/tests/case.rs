//! Requests of users, roles and sessions, with all inputs open to change.

use super::*;

pub(super) const GET: &str = "s3:GetObject";

/// Requester and bucket. ACLs are disabled.
#[derive(Debug, Clone)]
pub(super) struct Case {
    pub(super) subject: Subject,
    pub(super) permissions: Permissions,
    pub(super) session: Option<Session>,
    pub(super) convention: Convention,
    pub(super) owner: AccountFacts,
    pub(super) policy: Option<Policy>,
    pub(super) tags: Vec<(String, String)>,
    pub(super) public_access: PublicAccessBlock,
    pub(super) context: Context,
}

impl Case {
    /// Creates a case without policies, for a bucket of the account `OWNER`.
    pub(super) fn new(subject: Subject) -> Self {
        Self {
            session: matches!(subject, Subject::Role(_)).then(|| session(SessionKind::Role)),
            subject,
            permissions: Permissions::default(),
            convention: Convention::Aws,
            owner: account(OWNER, &id("a")),
            policy: None,
            tags: vec![],
            public_access: PublicAccessBlock::default(),
            context: Context::new(),
        }
    }

    pub(super) fn user(number: &str) -> Self {
        Self::new(Subject::User(entity(&numbered(number), "ann")))
    }

    pub(super) fn role(number: &str) -> Self {
        Self::new(Subject::Role(entity(&numbered(number), "reader")))
    }

    pub(super) fn standalone() -> Self {
        Self::new(Subject::Standalone {
            id: CanonicalId::parse("bob").unwrap(),
            tenant: String::new(),
            display_name: "Robert".to_owned(),
        })
    }

    /// Gives the bucket to a standalone user.
    pub(super) fn owned_by(mut self, user: &str) -> Self {
        self.owner = account(DEFAULT_ACCOUNT, &CanonicalId::parse(user).unwrap());
        self
    }

    pub(super) fn with(mut self, policy: NamedPolicy) -> Self {
        self.permissions.policies.push(policy);
        self
    }

    pub(super) fn bounded(mut self, policy: NamedPolicy) -> Self {
        self.permissions.boundary = Some(policy);
        self
    }

    pub(super) fn in_session(mut self, kind: SessionKind) -> Self {
        self.session = Some(session(kind));
        self
    }

    /// Sets the session policy.
    pub(super) fn scoped(mut self, policy: NamedPolicy) -> Self {
        self.session
            .get_or_insert(session(SessionKind::User))
            .policies = Some(vec![policy]);
        self
    }

    /// Sets a bucket policy about everything for one principal.
    pub(super) fn naming(mut self, effect: &str, principal: &str) -> Self {
        let statement = statement_for_all(effect, &format!("{{'AWS': '{principal}'}}"));
        self.policy = Some(bucket_policy(&statement));
        self
    }

    pub(super) fn identity(&self) -> Identity {
        Identity::new(
            self.subject.clone(),
            self.permissions.clone(),
            self.session.clone(),
            self.convention,
        )
    }

    pub(super) fn with_request<T>(&self, action: &'static str, run: fn(&Request<'_>) -> T) -> T {
        let name = bucket_name();
        let key = ObjectKey::parse("red/key").unwrap();
        run(&Request {
            requester: &Requester::Principal(&self.identity()),
            action: Action::new(action),
            resource: Resource::Object(&name, &key),
            bucket: Some(BucketFacts {
                id: BucketId::new(1),
                owner: &self.owner.owner,
                account: &self.owner.number,
                tags: &self.tags,
                tenant: "",
                policy: self.policy.as_ref(),
                acl: &Acl::private(&self.owner.owner),
                ownership: Ownership::BucketOwnerEnforced,
                public_access: self.public_access,
                is_owner_locked_out: false,
            }),
            object: None,
            context: &self.context,
        })
    }

    pub(super) fn decide(&self, action: &'static str) -> Decision {
        self.with_request(action, decide)
    }

    pub(super) fn reads(&self) -> bool {
        self.decide(GET).is_allowed()
    }

    pub(super) fn may(&self, action: &'static str, resource: &str) -> bool {
        decide_action(
            &self.identity(),
            Action::new(action),
            resource,
            &self.context,
        )
        .is_allowed()
    }
}

pub(super) fn everything() -> NamedPolicy {
    rule("Allow", "*")
}

/// Returns a policy that neither allows nor denies any tested action.
pub(super) fn unrelated() -> NamedPolicy {
    rule("Allow", "ec2:*")
}

fn numbered(number: &str) -> AccountFacts {
    account(
        number,
        &id(match number {
            OWNER => "a",
            OTHER => "b",
            _ => "c",
        }),
    )
}
