//! Mistakes in valid policies: parts that cannot have the effect that their author intended.
//!
//! AWS accepts such policies, and stored ones must stay in effect, so a mistake is reported and never rejected.

use std::borrow::Cow;
use std::cell::Cell;
use std::fmt;

use super::condition::Condition;
use super::error::{place, quoted, sentence};
use super::pattern::{Case, Pattern};
use super::resource::ResourcePattern;
use super::statement::{Effect, Selection, Statement};
use super::vocabulary::{self, Target};
use super::{Attachment, Policy, StatementName, names};
use crate::context::{Context, KeySource, Value};

/// Most mistakes that are reported for one policy.
const MISTAKES_MAX: usize = 20;

/// Steps for one policy, a few milliseconds. Enough for several hundred actions with wildcards.
const STEPS_MAX: usize = 1_000_000;

/// Steps that the search for a similar name counts as.
const PROPOSAL_STEPS: usize = 10_000;

/// Steps that the lookup of a name counts as.
const LOOKUP_STEPS: usize = 100;

/// Keys that only listings have.
const LISTING_KEYS: [&str; 3] = ["s3:delimiter", "s3:max-keys", "s3:prefix"];

/// Mistake in a statement. It is displayed as a sentence with the place and the cure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mistake {
    /// Statement with the mistake.
    pub statement: StatementName,
    /// Whether the statement is a denial that never matches, or never matches one of the names in it.
    pub is_void_denial: bool,
    /// Action that fits none of the resources, in a statement whose other actions do. Often this is harmless.
    pub surplus_action: Option<String>,
    problem: String,
}

/// Search for the mistakes of one policy.
#[derive(Debug)]
struct Review {
    steps_left: Cell<usize>,
}

/// Problem in the statement under review.
struct Problem {
    text: String,
    /// Whether the statement matches fewer requests than intended.
    is_narrowing: bool,
    surplus_action: Option<String>,
}

impl Policy {
    /// Returns the first mistakes: unknown actions, condition keys and variables, and actions that do not fit
    /// their resources or conditions. Actions of AWS and MinIO that Cairn lacks are no mistakes.
    ///
    /// Cost: at most a few milliseconds. What has not been checked by then is taken to be right.
    pub fn mistakes(&self) -> Vec<Mistake> {
        let review = Review {
            steps_left: Cell::new(STEPS_MAX),
        };
        let mut mistakes = Vec::new();
        for (index, statement) in self.statements.iter().enumerate() {
            let mut problems = review.actions(statement);
            problems.extend(review.resources(statement));
            problems.extend(review.conditions(statement));
            mistakes.extend(problems.into_iter().map(|problem| Mistake {
                statement: StatementName {
                    index,
                    sid: statement.sid.as_ref().map(|sid| format!("{sid:.64}")),
                },
                is_void_denial: problem.is_narrowing && statement.effect == Effect::Deny,
                surplus_action: problem.surplus_action,
                problem: problem.text,
            }));
        }
        mistakes.dedup();
        mistakes.sort_by_key(|mistake| !mistake.is_void_denial);
        mistakes.truncate(MISTAKES_MAX);
        mistakes
    }
}

/// Returns the [mistakes](Policy::mistakes) of a document; none if the document is malformed.
pub fn mistakes_in(document: &[u8], attachment: Attachment<'_>) -> Vec<Mistake> {
    let parsed = Policy::parse(document, attachment);
    parsed.map_or_default(|policy| policy.mistakes())
}

/// Returns the action that a misspelt name probably means.
pub fn intended_action(typed: &str) -> Option<String> {
    if names::action(typed).is_some() {
        return None;
    }
    names::unknown_action(typed)?.meant
}

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&place(self.statement.index))?;
        if let Some(sid) = self.statement.sid.as_ref().filter(|sid| !sid.is_empty()) {
            write!(f, " ({sid})")?;
        }
        write!(f, ": {}", sentence(&self.problem))
    }
}

impl Problem {
    const fn new(text: String, is_narrowing: bool) -> Self {
        Self {
            text,
            is_narrowing,
            surplus_action: None,
        }
    }
}

impl Review {
    fn actions(&self, statement: &Statement) -> Vec<Problem> {
        let is_listed = matches!(statement.actions, Selection::Only(_));
        let reached = Target::ALL.map(|target| reaches(statement, target).then_some(target));
        let mut problems = Vec::new();
        let mut has_effect = false;
        for pattern in statement.actions.listed() {
            let targets = self.targets(pattern);
            let source = pattern.source();
            let needs_search = targets.is_empty() && names::has_listed_service(source);
            if !self.charge(if needs_search { PROPOSAL_STEPS } else { 1 }) {
                return problems;
            }
            let fits = |target: &Target| reached.contains(&Some(*target));
            let Some(first) = targets.first() else {
                let unknown = names::unknown_action(source);
                has_effect |= unknown.is_none();
                problems.extend(unknown.map(|unknown| {
                    let proposal = names::proposal(unknown.meant.as_deref());
                    let text = format!("there is no action {}{proposal}", quoted(source));
                    Problem::new(text, is_listed)
                }));
                continue;
            };
            if !is_listed || targets.iter().any(fits) {
                has_effect = true;
            } else {
                let text = format!("{source:.128} fits no Resource here; {}", first.advice());
                problems.push(Problem {
                    surplus_action: Some(source.to_owned()),
                    ..Problem::new(text, false)
                });
            }
        }
        for problem in problems.iter_mut().filter(|_| !has_effect) {
            problem.is_narrowing |= problem.surplus_action.take().is_some();
        }
        problems
    }

    /// Returns the kinds of resources of the actions that a pattern matches; empty if it matches none.
    fn targets(&self, pattern: &Pattern) -> Vec<Target> {
        if pattern.source() == "*" {
            return vec![Target::Unknown];
        }
        if pattern.is_constant() {
            self.charge(LOOKUP_STEPS);
            let action = names::action(pattern.source());
            return action.map(vocabulary::target).into_iter().collect();
        }
        let mut targets = Vec::new();
        for name in names::actions().take_while(|_| self.charge(1)) {
            if pattern.matches(name, self, Case::Ignored) == Some(true) {
                let target = vocabulary::target(name);
                // An action that Cairn lacks must not hide that those which it has fit no resource.
                if !targets.contains(&target) && (target != Target::Unknown || targets.is_empty()) {
                    targets.push(target);
                }
            }
        }
        targets
    }

    fn resources(&self, statement: &Statement) -> Vec<Problem> {
        let is_listed = matches!(statement.resources, Selection::Only(_));
        let resources = statement.resources.listed().iter();
        let patterns = resources.flat_map(ResourcePattern::patterns);
        let texts = patterns.filter_map(|pattern| self.variables(pattern));
        texts.map(|text| Problem::new(text, is_listed)).collect()
    }

    fn conditions(&self, statement: &Statement) -> Vec<Problem> {
        let mut problems = Vec::new();
        for condition in &statement.conditions {
            if let Some(missing) = self.missing_key(statement, condition) {
                let is_met = condition.is_met(&Context::new());
                let result = if is_met { "always" } else { "never" };
                let text = format!("a condition {result} holds, because {missing}");
                problems.push(Problem::new(text, !is_met));
            }
            let texts = condition.patterns().filter_map(|one| self.variables(one));
            problems.extend(texts.map(|text| Problem::new(text, !condition.is_negated())));
        }
        problems
    }

    /// Returns the reason why no request for the statement's actions has the key of a condition.
    fn missing_key(&self, statement: &Statement, condition: &Condition) -> Option<String> {
        let key = &condition.written_key;
        if !LISTING_KEYS.contains(&condition.key()) {
            return Some(format!("Cairn has no key {}", self.unknown_key(key)?));
        }
        let Selection::Only(actions) = &statement.actions else {
            return None;
        };
        let is_on_objects = |action: &Pattern| self.targets(action) == [Target::Object];
        (actions.iter().all(is_on_objects) && self.charge(1)).then(|| {
            format!("only listings have {key}; name the folder in Resource: arn:aws:s3:::BUCKET/FOLDER/*")
        })
    }

    /// Describes the first variable in a pattern that is never replaced.
    fn variables(&self, pattern: &Pattern) -> Option<String> {
        let source = pattern.source();
        if pattern.variables().next().is_none() && source.contains("${aws:") {
            return Some(format!(
                "{} is plain text; a variable needs the form ${{aws:username}} and \"Version\": \"2012-10-17\"",
                quoted(source)
            ));
        }
        let unknown = pattern.variables().find_map(|key| self.unknown_key(key))?;
        Some(format!("Cairn has no variable {unknown}"))
    }

    /// Returns a key that no request has, in quotes and with a proposal.
    fn unknown_key(&self, key: &str) -> Option<String> {
        let unknown = self
            .charge(10 * LOOKUP_STEPS)
            .then(|| names::unknown_key(key))??;
        self.charge(PROPOSAL_STEPS);
        Some(quoted(key) + &names::proposal(unknown.meant.as_deref()))
    }
}

impl KeySource for Review {
    fn values(&self, _: &str) -> Cow<'_, [Value]> {
        Cow::Borrowed(&[])
    }

    fn charge(&self, steps: usize) -> bool {
        self.steps_left
            .set(self.steps_left.get().saturating_sub(steps));
        self.steps_left.get() > 0
    }
}

/// Whether a statement may match a resource of this kind.
fn reaches(statement: &Statement, target: Target) -> bool {
    match &statement.resources {
        Selection::Only(resources) => resources.iter().any(|one| one.may_match(target)),
        Selection::AllExcept(_) => true,
    }
}

#[cfg(test)]
mod tests;
