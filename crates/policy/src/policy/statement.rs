//! Policy statements.

use crate::action::Action;
use crate::context::{KeySource, POLICY_ALLOWS_OBJECT, normalize_key};
use crate::requester::{PrincipalMatch, Requester};
use crate::resource::ResourceKind;

use super::condition::Condition;
use super::error::{PolicyError, quoted};
use super::json::Json;
use super::pattern::{Case, Pattern, PatternSyntax};
use super::principal::NamedPrincipal;
use super::resource::{ResourcePattern, ResourceScope};
use super::{Attachment, PolicyRequest, names, vocabulary};

/// Names of the elements of a statement.
const FIELDS: [&str; 9] = [
    "Sid",
    "Effect",
    "Principal",
    "NotPrincipal",
    "Action",
    "NotAction",
    "Resource",
    "NotResource",
    "Condition",
];

/// Effect of a statement that applies to a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    Allow,
    Deny,
}

/// Parsed statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Statement {
    pub(super) sid: Option<String>,
    pub(super) effect: Effect,
    pub(super) principals: Principals,
    pub(super) actions: Selection<Pattern>,
    pub(super) resources: Selection<ResourcePattern>,
    pub(super) conditions: Vec<Condition>,
}

/// Principals that a statement applies to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Principals {
    /// Identity that the policy belongs to.
    AttachedIdentity,
    Only(Vec<NamedPrincipal>),
    AllExcept(Vec<NamedPrincipal>),
}

/// Values that a statement selects: either those listed (as in `Action`), or all except those listed (as in
/// `NotAction`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Selection<T> {
    Only(Vec<T>),
    AllExcept(Vec<T>),
}

/// Elements of a statement, not parsed yet.
#[derive(Default)]
struct Fields<'a> {
    sid: Option<&'a Json>,
    effect: Option<&'a Json>,
    principal: Option<&'a Json>,
    not_principal: Option<&'a Json>,
    action: Option<&'a Json>,
    not_action: Option<&'a Json>,
    resource: Option<&'a Json>,
    not_resource: Option<&'a Json>,
    condition: Option<&'a Json>,
}

impl<T> Selection<T> {
    pub(super) fn listed(&self) -> &[T] {
        let (Self::Only(values) | Self::AllExcept(values)) = self;
        values
    }
}

impl<'a> Fields<'a> {
    fn parse(statement: &'a Json) -> Result<Self, PolicyError> {
        let Json::Object(elements) = statement else {
            let expected = "an object with Effect, Action and Resource";
            return Err(PolicyError::wrong_form("a statement", statement, expected));
        };
        let mut fields = Self::default();
        for (name, value) in elements {
            let field = match name.as_str() {
                "Sid" => &mut fields.sid,
                "Effect" => &mut fields.effect,
                "Principal" => &mut fields.principal,
                "NotPrincipal" => &mut fields.not_principal,
                "Action" => &mut fields.action,
                "NotAction" => &mut fields.not_action,
                "Resource" => &mut fields.resource,
                "NotResource" => &mut fields.not_resource,
                "Condition" => &mut fields.condition,
                _ => return Err(PolicyError::unknown_field(name, &FIELDS)),
            };
            *field = Some(value);
        }
        Ok(fields)
    }
}

impl Statement {
    pub(super) fn deny_all() -> Self {
        Self {
            sid: Some("MissingOrUnreadable".to_owned()),
            effect: Effect::Deny,
            principals: Principals::AttachedIdentity,
            actions: Selection::AllExcept(Vec::new()),
            resources: Selection::AllExcept(Vec::new()),
            conditions: Vec::new(),
        }
    }

    pub(super) fn needs_context(&self) -> bool {
        let mut patterns = self
            .resources
            .listed()
            .iter()
            .flat_map(ResourcePattern::patterns);
        // The decision itself supplies `POLICY_ALLOWS_OBJECT`.
        let mut keys = self.conditions.iter().flat_map(Condition::keys);
        keys.any(|key| key != POLICY_ALLOWS_OBJECT)
            || patterns.any(|pattern| pattern.variables().next().is_some())
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let resources = self.resources.listed();
        let patterns = resources
            .iter()
            .flat_map(ResourcePattern::patterns)
            .chain(self.actions.listed());
        let principals = self.principals.names().iter();
        let parts = patterns
            .map(Pattern::memory_bytes)
            .chain(self.conditions.iter().map(Condition::memory_bytes))
            .chain(principals.map(|name| size_of_val(name) + name.as_str().len()))
            .chain(self.sid.iter().map(String::len));
        size_of::<Self>() + size_of_val(resources) + parts.sum::<usize>()
    }

    /// Parses a statement.
    ///
    /// Source: AWS, "IAM JSON policy elements reference", "Grammar of the IAM JSON policy language".
    pub(super) fn parse(
        statement: &Json,
        has_variables: bool,
        attachment: Attachment<'_>,
    ) -> Result<Self, PolicyError> {
        let fields = Fields::parse(statement)?;
        let sid = match fields.sid {
            None => None,
            Some(Json::Text(text)) => Some(text.clone()),
            Some(other) => return Err(PolicyError::wrong_form("Sid", other, "a text in quotes")),
        };
        let effect = parse_effect(fields.effect)?;
        let principals = parse_principals(&fields, effect, attachment)?;
        let is_lax = matches!(attachment, Attachment::Bucket { is_lax: true, .. });
        let is_lax_grant = is_lax && effect == Effect::Allow;
        let mut parsed = Self {
            sid,
            effect,
            principals,
            actions: parse_actions(&fields, attachment, is_lax_grant)?,
            resources: match parse_resources(&fields, has_variables, attachment) {
                // Such a grant has no effect. A denial is rejected, because it would seem to protect something.
                Err(PolicyError::Missing(_)) if is_lax_grant => Selection::Only(Vec::new()),
                resources => resources?,
            },
            conditions: match fields.condition {
                Some(block) => Condition::parse_all(block, has_variables)?,
                None => Vec::new(),
            },
        };
        if let Attachment::Bucket { .. } = attachment {
            let mut conditions = parsed.conditions.iter();
            if let Some(invalid) = conditions.find(|condition| !vocabulary::is_key(condition.key()))
            {
                return Err(PolicyError::ConditionKey(invalid.written_key.clone()));
            }
            if !is_lax {
                parsed.check_applicable()?;
            }
        } else if has_variables {
            parsed
                .conditions
                .iter_mut()
                .for_each(Condition::join_arn_variables);
        }
        Ok(parsed)
    }

    /// Rejects a statement if one of its actions can never apply, as S3 does for bucket policies. There are
    /// two cases:
    /// - The action is for objects, but the resources are only buckets, or the other way round.
    /// - A condition uses a key that requests for the action never have.
    ///
    /// A statement with `NotAction` is not checked. `NotResource` counts as matching buckets and objects.
    fn check_applicable(&self) -> Result<(), PolicyError> {
        let Selection::Only(patterns) = &self.actions else {
            return Ok(());
        };
        let has_resource = |kind: ResourceKind| match &self.resources {
            Selection::Only(resources) => resources.iter().any(|resource| resource.can_match(kind)),
            Selection::AllExcept(_) => true,
        };
        for pattern in patterns {
            let actions = vocabulary::actions(pattern);
            let source = pattern.source();
            let applicable: Vec<&str> = actions
                .iter()
                .filter_map(|(action, kind)| has_resource(*kind).then_some(*action))
                .collect();
            if applicable.is_empty() {
                let target = match actions.first() {
                    Some((_, ResourceKind::Bucket)) => vocabulary::Target::Bucket,
                    _ => vocabulary::Target::Object,
                };
                let detail = format!("{source:.128} fits no Resource here; {}", target.advice());
                return Err(PolicyError::ActionWithoutResource.because(detail));
            }
            for condition in &self.conditions {
                let mut actions = applicable.iter();
                if !actions.any(|action| vocabulary::has_key(action, condition.key())) {
                    let key = &condition.written_key;
                    return Err(PolicyError::ConditionWithoutAction.because(format!(
                        "requests for {source:.128} never have {key:.128}; give the action a statement of its own"
                    )));
                }
            }
        }
        Ok(())
    }

    /// Returns the condition keys that the statement tests or uses as variables.
    pub(super) fn keys(&self) -> impl Iterator<Item = &str> {
        let resources = self.resources.listed();
        let variables = resources.iter().flat_map(ResourcePattern::variables);
        variables.chain(self.conditions.iter().flat_map(Condition::keys))
    }

    /// Returns the statement with only the listed actions that have this lowercase start, if there are any.
    pub(super) fn naming(&self, start: &str) -> Option<Self> {
        let Selection::Only(listed) = &self.actions else {
            return None;
        };
        let has_start = |action: &&Pattern| action.source().to_ascii_lowercase().starts_with(start);
        let named: Vec<_> = listed.iter().filter(has_start).cloned().collect();
        (!named.is_empty()).then(|| Self {
            actions: Selection::Only(named),
            ..self.clone()
        })
    }

    /// Returns the bucket and key of each resource that the statement denies or excepts.
    pub(super) fn withheld_keys(&self, context: &dyn KeySource) -> impl Iterator<Item = String> {
        let withheld = match (&self.resources, self.effect) {
            (Selection::Only(listed), Effect::Deny)
            | (Selection::AllExcept(listed), Effect::Allow) => listed.as_slice(),
            _ => &[],
        };
        let paths = withheld
            .iter()
            .filter_map(|resource| resource.patterns().last());
        paths.filter_map(move |path| path.example(context))
    }

    /// Returns the bucket and key of each listed resource, if the statement is about the requester.
    pub(super) fn named_keys(&self, request: &PolicyRequest<'_>) -> Vec<String> {
        if self
            .principals
            .matches(request.requester, self.effect)
            .is_none()
        {
            return Vec::new();
        }
        let listed = self.resources.listed().iter();
        listed
            .filter_map(|resource| resource.patterns().last()?.example(request.context))
            .collect()
    }

    /// Returns `None` if the statement does not apply to the request. Otherwise returns how its principal
    /// matches the requester.
    pub(super) fn applies(&self, request: &PolicyRequest<'_>) -> Option<PrincipalMatch> {
        if request.context.has_unknown_tags() && self.keys().any(is_object_tag) {
            return self.allows_with_some_tags(request);
        }
        let is_met = |condition: &Condition| {
            if request.context.is_unknown(condition.key()) {
                return self.effect == Effect::Allow;
            }
            condition.is_met(request.context)
        };
        self.concerns(request)
            .filter(|_| self.conditions.iter().all(is_met))
    }

    /// Like `applies`, for a statement that depends on unknown tags: a denial does not apply, and a grant applies
    /// if its other parts do.
    fn allows_with_some_tags(&self, request: &PolicyRequest<'_>) -> Option<PrincipalMatch> {
        let resources = self.resources.listed().iter();
        let mut variables = resources.flat_map(ResourcePattern::variables);
        let may_hold = |condition: &Condition| {
            condition.keys().any(is_object_tag) || condition.is_met(request.context)
        };
        let matched = self.principals.matches(request.requester, self.effect)?;
        let may_allow = self.effect == Effect::Allow
            && self.matches_action(request.action, request.context)
            && (variables.any(is_object_tag) || self.matches_resource(request))
            && self.conditions.iter().all(may_hold);
        may_allow.then_some(matched)
    }

    /// Like `applies`, but ignores the conditions.
    pub(super) fn concerns(&self, request: &PolicyRequest<'_>) -> Option<PrincipalMatch> {
        if !request
            .context
            .charge(self.principals.names().len() + self.conditions.len())
        {
            return None;
        }
        let matched = self.principals.matches(request.requester, self.effect)?;
        (self.matches_action(request.action, request.context) && self.matches_resource(request))
            .then_some(matched)
    }

    pub(super) fn matches_action(&self, action: Action, context: &dyn KeySource) -> bool {
        let fits = |pattern: &Pattern| {
            pattern.matches(action.as_str(), context, Case::Ignored) == Some(true)
        };
        match &self.actions {
            Selection::Only(patterns) => patterns.iter().any(fits),
            Selection::AllExcept(patterns) => !patterns.iter().any(fits),
        }
    }

    fn matches_resource(&self, request: &PolicyRequest<'_>) -> bool {
        let fits = |pattern: &ResourcePattern| {
            pattern.matches(request.resource, request.tenant, request.context)
        };
        match &self.resources {
            Selection::Only(patterns) => patterns.iter().any(|pattern| fits(pattern) == Some(true)),
            // If a variable cannot be replaced, it is unknown whether `NotResource` excludes the resource. To
            // be safe, `Deny` then applies and `Allow` does not.
            Selection::AllExcept(patterns) => patterns.iter().all(|pattern| match fits(pattern) {
                Some(is_excepted) => !is_excepted,
                None => self.effect == Effect::Deny,
            }),
        }
    }
}

impl Principals {
    /// Returns the principals listed in `Principal` or `NotPrincipal`.
    pub(super) fn names(&self) -> &[NamedPrincipal] {
        match self {
            Self::AttachedIdentity => &[],
            Self::Only(names) | Self::AllExcept(names) => names,
        }
    }

    fn matches(&self, requester: &Requester<'_>, effect: Effect) -> Option<PrincipalMatch> {
        match self {
            Self::AttachedIdentity => Some(PrincipalMatch::Direct),
            Self::Only(names) => {
                // `*` does not admit the users of identity providers: a trust policy must name the provider.
                let needs_name =
                    effect == Effect::Allow && matches!(requester, Requester::Federated(_));
                names
                    .iter()
                    .filter(|name| !needs_name || **name != NamedPrincipal::Everyone)
                    .filter_map(|name| name.matches(requester))
                    .max()
            }
            // Listing an account in `NotPrincipal` does not exempt its users: each must be listed.
            // The same holds for a role and its sessions. As on AWS, nobody with a boundary is exempt.
            Self::AllExcept(names) => {
                let is_direct =
                    |name: &NamedPrincipal| name.matches(requester) == Some(PrincipalMatch::Direct);
                let has_boundary = requester
                    .principal()
                    .is_some_and(|identity| identity.permissions().boundary.is_some());
                let is_excepted = !has_boundary && names.iter().any(is_direct);
                (effect == Effect::Deny && !is_excepted).then_some(PrincipalMatch::Direct)
            }
        }
    }
}

fn is_object_tag(key: &str) -> bool {
    normalize_key(key).starts_with("s3:existingobjecttag/")
}

fn parse_effect(value: Option<&Json>) -> Result<Effect, PolicyError> {
    let value = value.ok_or(PolicyError::Missing("Effect"))?;
    let error = match value {
        Json::Text(text) if text == "Allow" => return Ok(Effect::Allow),
        Json::Text(text) if text == "Deny" => return Ok(Effect::Deny),
        Json::Text(text) => PolicyError::Effect(format!("{text:.64}")),
        _ => PolicyError::Syntax,
    };
    Err(error.must_be("Effect", value, r#""Allow" or "Deny""#))
}

fn parse_principals(
    fields: &Fields<'_>,
    effect: Effect,
    attachment: Attachment<'_>,
) -> Result<Principals, PolicyError> {
    if matches!(attachment, Attachment::Trust) && fields.not_principal.is_some() {
        return Err(PolicyError::Prohibited("NotPrincipal"));
    }
    if let Attachment::Identity | Attachment::LaxIdentity = attachment {
        let is_lax = matches!(attachment, Attachment::LaxIdentity);
        return match (fields.principal, fields.not_principal) {
            (None, None) => Ok(Principals::AttachedIdentity),
            (Some(Json::Text(text)), None) if is_lax && text == "*" => {
                Ok(Principals::AttachedIdentity)
            }
            _ => Err(PolicyError::PrincipalInIdentityPolicy),
        };
    }
    match (fields.principal, fields.not_principal) {
        (Some(value), None) => NamedPrincipal::parse_all(value).map(Principals::Only),
        (None, Some(value)) => match effect {
            Effect::Deny => NamedPrincipal::parse_all(value).map(Principals::AllExcept),
            Effect::Allow => Err(PolicyError::AllowNotPrincipal),
        },
        (None, None) => Err(PolicyError::Missing("Principal")),
        (Some(_), Some(_)) => Err(both("Principal")),
    }
}

/// Returns the error for a statement with an element and its negation.
fn both(element: &str) -> PolicyError {
    PolicyError::Syntax.because(format!("use either {element} or Not{element}, not both"))
}

/// Returns the error for an action that is malformed, or that this kind of policy cannot name.
fn invalid_action(text: &str, attachment: Attachment<'_>) -> PolicyError {
    let meant = super::intended_action(text);
    let expected = match attachment {
        Attachment::Bucket { .. } => "action on a bucket or its objects",
        Attachment::Topic => "action of SNS",
        _ => "action of the form SERVICE:NAME",
    };
    let proposal = names::proposal(meant.as_deref());
    PolicyError::Action.because(format!("{} is no {expected}{proposal}", quoted(text)))
}

/// Parses `Action` or `NotAction`: `*`, or the prefix of a service, a colon, and a name with wildcards.
fn parse_actions(
    fields: &Fields<'_>,
    attachment: Attachment<'_>,
    is_lax_grant: bool,
) -> Result<Selection<Pattern>, PolicyError> {
    let syntax = PatternSyntax {
        has_wildcards: true,
        has_variables: false,
    };
    let parse = |text: &str| {
        let pattern = Pattern::parse(text, syntax);
        let (service, name) = match text {
            "*" => return Ok(pattern),
            _ => text
                .split_once(':')
                .ok_or_else(|| invalid_action(text, attachment))?,
        };
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || letter == '-';
        let is_action = !service.is_empty()
            && service.chars().all(is_plain)
            && !name.is_empty()
            && name
                .chars()
                .all(|letter| is_plain(letter) || matches!(letter, '*' | '?'));
        let is_known = match attachment {
            Attachment::Bucket { .. } => {
                !vocabulary::actions(&pattern).is_empty()
                    || (is_lax_grant && vocabulary::MINIO_ACTIONS.contains(&text))
            }
            Attachment::Trust if !service.eq_ignore_ascii_case("sts") => {
                let detail = format!("{} does not begin with sts:", quoted(text));
                return Err(PolicyError::ActionInTrustPolicy.because(detail));
            }
            Attachment::Topic => service.eq_ignore_ascii_case("sns"),
            Attachment::Identity | Attachment::LaxIdentity | Attachment::Trust => true,
        };
        (is_action && is_known)
            .then_some(pattern)
            .ok_or_else(|| invalid_action(text, attachment))
    };
    parse_list(("Action", fields.action), fields.not_action, parse)
}

fn parse_resources(
    fields: &Fields<'_>,
    has_variables: bool,
    attachment: Attachment<'_>,
) -> Result<Selection<ResourcePattern>, PolicyError> {
    let syntax = PatternSyntax {
        has_wildcards: true,
        has_variables,
    };
    let scope = match attachment {
        Attachment::Bucket { is_lax: true, .. } => ResourceScope::AnyOfS3,
        Attachment::Bucket { name, .. } => ResourceScope::Bucket(name),
        Attachment::Identity | Attachment::LaxIdentity | Attachment::Topic => ResourceScope::Any,
        Attachment::Trust => {
            return match fields.resource.or(fields.not_resource) {
                Some(_) => Err(PolicyError::Prohibited("Resource")),
                None => Ok(Selection::Only(vec![ResourcePattern::Everything])),
            };
        }
    };
    let parse = |text: &str| {
        ResourcePattern::parse(text, syntax, scope).map_err(|error| match scope {
            ResourceScope::Any => PolicyError::NoArn(text.chars().take(128).collect()),
            ResourceScope::AnyOfS3 => error.because(format!(
                "{} does not begin with arn:aws:s3:::",
                quoted(text)
            )),
            ResourceScope::Bucket(name) => error.because(format!(
                "Resource must be arn:aws:s3:::{name} or begin with arn:aws:s3:::{name}/, not {}",
                quoted(text)
            )),
        })
    };
    parse_list(("Resource", fields.resource), fields.not_resource, parse)
}

/// Parses an element or its negation, such as `Action` or `NotAction`. Exactly one of them must exist. The
/// value is a text or a list of texts.
fn parse_list<T>(
    (name, element): (&'static str, Option<&Json>),
    negation: Option<&Json>,
    parse: impl Fn(&str) -> Result<T, PolicyError>,
) -> Result<Selection<T>, PolicyError> {
    let value = match (element, negation) {
        (Some(value), None) | (None, Some(value)) => value,
        (None, None) => return Err(PolicyError::Missing(name)),
        (Some(_), Some(_)) => return Err(both(name)),
    };
    let values = match value {
        Json::List(values) => values.as_slice(),
        value => std::slice::from_ref(value),
    };
    if values.is_empty() {
        return Err(PolicyError::Empty(name));
    }
    let parse_one = |value: &Json| match value {
        Json::Text(text) => parse(text),
        other => Err(PolicyError::wrong_form(
            name,
            other,
            "a text in quotes, or a list of texts",
        )),
    };
    let mut parsed = values
        .iter()
        .map(parse_one)
        .collect::<Result<Vec<T>, _>>()?;
    parsed.shrink_to_fit();
    Ok(match element {
        Some(_) => Selection::Only(parsed),
        None => Selection::AllExcept(parsed),
    })
}
