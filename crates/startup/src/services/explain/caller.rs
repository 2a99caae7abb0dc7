//! Finds the caller that the argument `USER` names.

use cairn_access_admin::users::Subject;
use cairn_admin_api::ChangeError;
use cairn_identity::{DEFAULT_ACCOUNT, Directory, IdentityService, Role, User, managed};
use cairn_policy::{Arn, ArnKind, Identity};

/// Caller of a described request.
pub(super) struct Caller {
    /// `None` for a caller without a signature.
    pub(super) identity: Option<Identity>,
    /// Reason why the caller's requests are rejected before any policy is read.
    pub(super) rejection: Option<&'static str>,
}

impl Caller {
    pub(super) const UNSIGNED: Self = Self {
        identity: None,
        rejection: None,
    };

    /// Interprets `typed` as the first of the following that exists: `anonymous` or `root`, an ARN, the name of a
    /// user, an access key, an account.
    pub(super) fn find(
        service: &IdentityService,
        directory: &Directory,
        typed: &str,
    ) -> Result<Self, ChangeError> {
        let config = service.config();
        let root = || Self::new(directory, Identity::clone(&config.root.identity), None);
        let suspension = |user: &User| user.is_suspended.then_some("the user is suspended");
        let of_user = |user: &User| {
            let identity = service.user_identity(directory, user)?;
            Ok(Self::new(directory, identity, suspension(user)))
        };
        match typed {
            "anonymous" => return Ok(Self::UNSIGNED),
            "root" => return Ok(root()),
            _ => {}
        }
        if let Some(role) = directory.by_arn::<Role>(typed) {
            return Ok(Self::new(
                directory,
                service.role_identity(directory, role)?,
                None,
            ));
        }
        if let Some(user) = directory
            .by_arn(typed)
            .or_else(|| directory.find(DEFAULT_ACCOUNT, typed))
        {
            return of_user(user);
        }
        if let Some((user, key)) = directory.key(typed).filter(|_| typed != config.root_key) {
            let is_expired = service.is_expired(user.key_terms.get(typed));
            let rejection = (!key.is_active)
                .then_some("the access key is inactive")
                .or(is_expired.then_some("the access key has expired"))
                .or(suspension(user));
            let identity = service.key_identity(directory, user, typed)?;
            return Ok(Self::new(directory, identity, rejection));
        }
        let root_arn = Arn::parse(typed).filter(|arn| arn.kind == ArnKind::Root);
        let account = root_arn.as_ref().map_or(typed, |arn| arn.account.as_str());
        let is_root_key = typed == config.root_key
            || config.further_root_keys.iter().any(|(key, _)| key == typed);
        if is_root_key || account == DEFAULT_ACCOUNT {
            return Ok(root());
        }
        let account = Subject::Account.find(directory, account).ok();
        match account.and_then(|account| directory.stored_user(&account.id)) {
            Some(user) => of_user(user),
            None => Err(ChangeError::NoSuch(format!(
                "there is no user, role, account or access key {typed:?}: name a role or a user of another account by its ARN, \
                 and a session by its role or user"
            ))),
        }
    }

    fn new(directory: &Directory, identity: Identity, rejection: Option<&'static str>) -> Self {
        let root = directory.account_root(identity.account().as_str());
        let is_suspended = root.is_some_and(|root| root.is_suspended);
        let namespace = managed::charged_owner(&identity).and_then(|id| directory.stored_user(&id));
        let is_namespace_suspended = namespace.is_some_and(|owner| owner.is_suspended);
        Self {
            identity: Some(identity),
            rejection: is_suspended
                .then_some("the account is suspended")
                .or(is_namespace_suspended.then_some("the namespace is suspended"))
                .or(rejection),
        }
    }
}
