//! Parameters that describe a new session.

use std::collections::BTreeSet;
use std::time::Duration;

use cairn_identity::{AWS_ACCOUNT, Directory, ManagedPolicy, SessionDetails, Tag};
use cairn_policy::Action;
use cairn_policy::context::fold_case;
use cairn_policy::context::{Context, Value};
use cairn_policy::policy::Attachment;

use super::{SET_SOURCE_IDENTITY, TAG_SESSION};
use crate::query::{Alphabet, ErrorCode, Params, QueryError, Rule};
use crate::{Call, document};

pub(super) const HOUR_SECONDS: u32 = 3_600;
pub(super) const SESSION_NAME: Rule = Rule::new(2, 64, Alphabet::NAME);
const SOURCE_IDENTITY: Rule = Rule::new(2, 256, Alphabet::NAME);
const SECONDS_MIN: u32 = 900;
pub(super) const SECONDS_MAX: u32 = 36 * HOUR_SECONDS;
const TAGS_MAX: usize = 50;
const POLICY_ARNS_MAX: usize = 10;

/// Maximum number of characters in the inline policy, without white space, and the ARNs together.
const POLICIES_LEN_MAX: usize = 2_048;

/// Parameters that affect a session's rights. An action that does not support one of them must not ignore it.
const SIGNIFICANT_PARAMS: [&str; 8] = [
    "Policy",
    "PolicyArns",
    "ProvidedContexts",
    "SerialNumber",
    "SourceIdentity",
    "Tags",
    "TokenCode",
    "TransitiveTagKeys",
];

/// Validated description of a session that has not been authorized yet.
pub(super) struct SessionRequest<'a> {
    /// Contents of the token, except for the ids of the policies in `policy_arns`.
    pub(super) details: SessionDetails,
    pub(super) seconds: u32,
    policy_arns: Vec<&'a str>,
}

impl<'a> SessionRequest<'a> {
    /// Reads the duration, and those of [`SIGNIFICANT_PARAMS`] that the action supports.
    pub(super) fn parse(
        params: &'a Params,
        supported: &[&str],
        default_seconds: u32,
    ) -> Result<Self, QueryError> {
        Self::parse_within(params, supported, default_seconds, SECONDS_MAX)
    }

    /// Like `parse`, with another limit for the duration.
    pub(super) fn parse_within(
        params: &'a Params,
        supported: &[&str],
        default_seconds: u32,
        seconds_max: u32,
    ) -> Result<Self, QueryError> {
        for name in SIGNIFICANT_PARAMS {
            // Only an absent or empty parameter reads as a list without members.
            if !supported.contains(&name) && params.members(name, 0).is_err() {
                return Err(invalid_value(format!(
                    "This kind of session does not support the parameter {name}."
                )));
            }
        }
        let seconds = params.number("DurationSeconds", SECONDS_MIN..=seconds_max)?;
        let mut request = Self {
            details: SessionDetails::default(),
            seconds: seconds.unwrap_or(default_seconds),
            policy_arns: Vec::new(),
        };
        request.read_policies(params)?;
        for (key, value) in params.tags()? {
            request.add_tag(key, &[value])?;
        }
        for key in params.list("TransitiveTagKeys", TAGS_MAX, Rule::TAG_KEY)? {
            request.make_transitive(key)?;
        }
        request.set_source_identity(params.get("SourceIdentity"))?;
        Ok(request)
    }

    pub(super) fn add_tag(
        &mut self,
        key: &str,
        values: &[impl AsRef<str>],
    ) -> Result<(), QueryError> {
        if Rule::TAG_KEY
            .check("Tags", key)?
            .to_ascii_lowercase()
            .starts_with("aws:")
        {
            return Err(invalid_value("The prefix aws: of tag keys is reserved."));
        }
        if self.tag(key).is_some() {
            return Err(invalid_value(
                "Duplicate tag keys found. Please note that Tag keys are case insensitive.",
            ));
        }
        if self.details.tags.len() + values.len() > TAGS_MAX {
            return Err(invalid_value(format!(
                "A session has at most {TAGS_MAX} tag values."
            )));
        }
        for value in values {
            self.details.tags.push(Tag::new(
                key,
                Rule::TAG_VALUE.check("Tags", value.as_ref())?,
            ));
        }
        Ok(())
    }

    pub(super) fn make_transitive(&mut self, key: &str) -> Result<(), QueryError> {
        let tag = self.tag(key).ok_or_else(|| {
            invalid_value(
                "The specified transitive tag key must be included in the requested tags.",
            )
        })?;
        self.details.transitive_keys.push(tag.key.clone());
        Ok(())
    }

    /// Sets the source identity, if there is one. A source identity cannot be changed.
    pub(super) fn set_source_identity(&mut self, source: Option<&str>) -> Result<(), QueryError> {
        let Some(source) = source else {
            return Ok(());
        };
        SOURCE_IDENTITY.check("SourceIdentity", source)?;
        if self
            .details
            .source_identity
            .get_or_insert_with(|| source.to_owned())
            != source
        {
            return Err(QueryError::new(
                ErrorCode::AccessDenied,
                "The source identity of a session cannot be changed.",
            ));
        }
        Ok(())
    }

    /// Takes over the transitive tags and the source identity of the calling session. Trust policies then see
    /// them as requested, so that a role's limits on tags also hold for inherited ones.
    pub(super) fn inherit(&mut self, parent: &SessionDetails) -> Result<(), QueryError> {
        for key in parent.transitive_keys.iter().collect::<BTreeSet<_>>() {
            let tags = parent.tags.iter().filter(|tag| tag.key == *key);
            self.add_tag(key, &tags.map(|tag| &tag.value).collect::<Vec<_>>())?;
            self.make_transitive(key)?;
        }
        self.set_source_identity(parent.source_identity.as_deref())
    }

    /// Returns the actions that must be allowed.
    pub(super) fn actions(&self, call: &Call<'_>) -> Vec<Action> {
        let mut actions = vec![call.action.permission()];
        actions.extend(self.details.tags.first().map(|_| TAG_SESSION));
        actions.extend(
            self.details
                .source_identity
                .as_ref()
                .map(|_| SET_SOURCE_IDENTITY),
        );
        actions
    }

    /// Returns the condition keys of the call and of the requested session.
    pub(super) fn context(&self, call: &Call<'_>) -> Context {
        let mut context = call.context.clone();
        let details = &self.details;
        context.add("sts:DurationSeconds", Value::Number(self.seconds.into()));
        context.add_request_tags(&Tag::pairs(&details.tags));
        for key in &details.transitive_keys {
            context.add_text("sts:TransitiveTagKeys", key);
        }
        if let Some(source) = &details.source_identity {
            context.add_text("sts:SourceIdentity", source);
        }
        context
    }

    /// Looks up the managed policies, which must be built in or of `account`. Call this only after authorization,
    /// because the error reveals whether a policy exists.
    pub(super) fn resolve(
        mut self,
        directory: &Directory,
        account: &str,
    ) -> Result<(SessionDetails, Duration), QueryError> {
        for arn in self.policy_arns {
            let found = directory
                .by_arn::<ManagedPolicy>(arn)
                .map(|policy| &policy.entity);
            let found =
                found.filter(|policy| policy.account == account || policy.account == AWS_ACCOUNT);
            let policy = found.ok_or_else(|| {
                let message = format!("The policy {arn} does not exist in the session's account.");
                QueryError::new(ErrorCode::MalformedPolicyDocument, message)
            })?;
            self.details.policy_ids.push(policy.id.clone());
        }
        Ok((self.details, Duration::from_secs(self.seconds.into())))
    }

    fn read_policies(&mut self, params: &'a Params) -> Result<(), QueryError> {
        if let Some(text) = params.optional("Policy", Rule::DOCUMENT)? {
            // The length comes first, because unauthenticated clients can send a policy.
            self.details.policy = Some(cairn_policy::policy::compact(text));
        }
        for member in params.members("PolicyArns", POLICY_ARNS_MAX)? {
            self.policy_arns
                .push(params.required(&format!("{member}.arn"), Rule::ARN)?);
        }
        let texts = self
            .policy_arns
            .iter()
            .copied()
            .chain(self.details.policy.as_deref());
        let len = texts.flat_map(str::chars).count();
        if len > POLICIES_LEN_MAX {
            let message = format!(
                "The session policies have {len} characters; the limit is {POLICIES_LEN_MAX}."
            );
            return Err(QueryError::new(ErrorCode::PackedPolicyTooLarge, message));
        }
        if let Some(text) = params.get("Policy") {
            document::parse(text, Attachment::Identity)?;
        }
        Ok(())
    }

    fn tag(&self, key: &str) -> Option<&Tag> {
        let key = fold_case(key);
        self.details
            .tags
            .iter()
            .find(|tag| fold_case(&tag.key) == key)
    }
}

/// Reads `RoleSessionName`. Unlike other errors, that for a wrong character quotes the value, as on AWS.
pub(super) fn session_name(params: &Params) -> Result<&str, QueryError> {
    let name = params.required("RoleSessionName", Rule::new(2, 64, Alphabet::Printable))?;
    SESSION_NAME.check("RoleSessionName", name).map_err(|_| {
        let message = format!(
            "1 validation error detected: Value '{name}' at 'roleSessionName' failed to satisfy constraint: \
             Member must satisfy regular expression pattern: [\\w+=,.@-]*"
        );
        QueryError::new(ErrorCode::ValidationError, message)
    })
}

fn invalid_value(message: impl Into<String>) -> QueryError {
    QueryError::new(ErrorCode::InvalidParameterValue, message.into())
}
