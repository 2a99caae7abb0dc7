//! ARNs of records, and records by ARN.

use cairn_policy::user_names::UserNames;
use cairn_policy::{AccountNumber, Arn, ArnKind, Convention};
use cairn_types::account::CanonicalId;

use super::{AWS_ACCOUNT, DEFAULT_ACCOUNT, Directory};
use crate::{Entity, IamRecord, OidcProvider, Record, Role, User, UserKind};

/// Start of the ARNs of the built-in policies.
const BUILT_IN_PREFIX: &str = "arn:aws:iam::aws:policy/";

impl Directory {
    /// Returns the ARN of a record as the dialect prints it.
    pub fn arn<R: IamRecord>(&self, record: &R) -> String {
        if record.entity().account == AWS_ACCOUNT {
            return [BUILT_IN_PREFIX, &record.entity().name].concat();
        }
        self.arn_of(record).to_text(self.convention)
    }

    /// Returns the ARN of a record that is not a built-in policy.
    pub fn arn_of<R: IamRecord>(&self, record: &R) -> Arn {
        let entity = record.entity();
        let account = AccountNumber::parse(&entity.account).unwrap_or_default();
        if self.account_root(&entity.id).is_some() {
            return Arn::root(&account);
        }
        Arn::new(&account, R::ARN_KIND, &entity.path, &entity.name)
    }

    /// Returns the account field of an account's ARNs as the dialect prints it.
    pub fn printed_account<'a>(&self, account: &'a str) -> &'a str {
        match (self.convention, account) {
            (Convention::Ceph, DEFAULT_ACCOUNT) => "",
            _ => account,
        }
    }

    /// Returns the ARN of an account's root as the dialect prints it.
    pub fn root_arn(&self, account: &str) -> String {
        format!("arn:aws:iam::{}:root", self.printed_account(account))
    }

    /// Returns the record, of any account, that has exactly this ARN in either dialect.
    pub fn by_arn<R: IamRecord>(&self, arn: &str) -> Option<&R> {
        if let Some(name) = arn.strip_prefix(BUILT_IN_PREFIX) {
            return self.find_exactly(AWS_ACCOUNT, name);
        }
        let record = Arn::parse(arn).and_then(|arn| self.by_parsed_arn(&arn));
        record.or_else(|| self.get(&self.standalone_by_arn(arn)?.entity.id))
    }

    /// Whether the account, user, role or stored provider exists that a principal of a policy names. A session
    /// counts if its role exists, and a federated user if its account does.
    pub fn has_principal(&self, arn: &Arn) -> bool {
        match arn.kind {
            ArnKind::Root | ArnKind::FederatedUser => self.has_account(arn.account.as_str()),
            ArnKind::OidcProvider => self.by_parsed_arn::<OidcProvider>(arn).is_some(),
            ArnKind::User | ArnKind::Role | ArnKind::AssumedRole => {
                self.principal(&arn.to_string()).is_some()
            }
            ArnKind::Group | ArnKind::Policy => false,
        }
    }

    /// Returns the user or role with this ARN, or the role of the session with this ARN.
    pub(super) fn principal(&self, text: &str) -> Option<&Entity> {
        if let Some(user) = self.by_arn::<User>(text) {
            return Some(&user.entity);
        }
        let arn = Arn::parse(text)?;
        let role: &Role = match arn.kind {
            ArnKind::AssumedRole => {
                self.find_exactly(arn.account.as_str(), arn.path.trim_matches('/'))?
            }
            _ => self.by_parsed_arn(&arn)?,
        };
        Some(&role.entity)
    }

    fn by_parsed_arn<R: IamRecord>(&self, arn: &Arn) -> Option<&R> {
        let record: &R = self.find_exactly(arn.account.as_str(), &arn.name)?;
        (arn.kind == R::ARN_KIND && arn.path == record.entity().path).then_some(record)
    }

    pub(crate) fn find_exactly<R: Record>(&self, account: &str, name: &str) -> Option<&R> {
        self.find::<R>(account, name)
            .filter(|record| record.entity().name == name)
    }

    /// Finds a standalone user by an ARN that has its tenant, or whose name has a `/`.
    fn standalone_by_arn(&self, arn: &str) -> Option<&User> {
        let (tenant, name) = arn.strip_prefix("arn:aws:iam::")?.split_once(":user/")?;
        let tenant = if tenant == DEFAULT_ACCOUNT {
            ""
        } else {
            tenant
        };
        [&format!("{tenant}${name}"), name]
            .into_iter()
            .find_map(|id| {
                let id = CanonicalId::parse(id).ok()?;
                let names = UserNames::new(&id, &self.accounts.account(&id)?.account.tenant);
                let user = self.stored_user(&id)?;
                let has_tenant = tenant.is_empty() || tenant == names.tenant;
                (has_tenant && user.kind() == UserKind::Standalone).then_some(user)
            })
    }
}
