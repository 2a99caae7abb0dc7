//! The configuration of a website. `access::website` has the switch that also makes its objects public.

use cairn_s3::operations::Operation;
use serde_json::{Value, json};

use super::{Section, Sentence};
use crate::settings::form::{Choices, Field, Form, Input};
use crate::settings::json::{prune, set, take};
use crate::settings::store::{Store, Subresource};
use crate::{Document, documents, pointer, text};

documents! {
    struct Configuration {
        IndexDocument: Index, ErrorDocument: ErrorPage, RedirectAllRequestsTo: Target, RoutingRules: Vec<Value>,
    }
    struct Index { Suffix: String }
    struct ErrorPage { Key: String }
    struct Target { HostName: String, Protocol: String }
}

pub(crate) const SECTION: Section = Section {
    name: "website",
    title: text::website::title(),
    about: text::website::about(),
    unset: text::website::unset(),
    store: Store::S3(Subresource {
        parameter: "website",
        root: Some("WebsiteConfiguration"),
        option: "--website-configuration",
        get: Operation::GetBucketWebsite,
        put: Operation::PutBucketWebsite,
        delete: Some(Operation::DeleteBucketWebsite),
    }),
    rules: None,
    form: Form {
        rows: FIELDS,
        prepare,
        finish,
    },
    describe,
    warning: |_, proposed| {
        proposed
            .is_null()
            .then_some(text::website::removal_warning())
    },
};

const RULES: &str = pointer!(Configuration: RoutingRules);

/// Field that stands for the last routing rule, if that is the rule of a single-page application.
const SINGLE_PAGE: &str = "/single_page";

#[rustfmt::skip]
const FIELDS: &[&[Field]] = &[
    &[
        Field::new(pointer!(Configuration: IndexDocument.Suffix), text::website::index(), Input::Text)
            .hint(text::website::index_hint()),
        Field::new(pointer!(Configuration: ErrorDocument.Key), text::website::error(), Input::Text)
            .hint(text::website::error_hint()),
    ],
    &[Field::new(SINGLE_PAGE, text::website::single_page(), Input::Switch).hint(text::website::serves_single_page())],
    &[
        Field::new(pointer!(Configuration: RedirectAllRequestsTo.HostName), text::website::host(), Input::Text)
            .hint(text::website::host_hint()),
        Field::new(pointer!(Configuration: RedirectAllRequestsTo.Protocol), text::website::protocol(), Input::Menu(PROTOCOLS)),
    ],
];

const PROTOCOLS: Choices = &[
    ("", text::website::same_protocol()),
    ("https", "HTTPS"),
    ("http", "HTTP"),
];

impl Configuration {
    pub(crate) fn redirects_all(&self) -> bool {
        !self.RedirectAllRequestsTo.HostName.is_empty()
    }

    fn single_page_rule(&self) -> Value {
        json!({
            "Condition": {"HttpErrorCodeReturnedEquals": "404"},
            "Redirect": {"HttpRedirectCode": "200", "ReplaceKeyWith": self.IndexDocument.Suffix},
        })
    }

    /// Removes the rule of `SINGLE_PAGE`, and returns whether it was present.
    fn take_single_page(&mut self) -> bool {
        let rule = self.single_page_rule();
        self.RoutingRules.pop_if(|last| *last == rule).is_some()
    }
}

fn prepare(document: &mut Value) {
    let mut website = Configuration::read(document);
    if website.take_single_page() {
        set(document, SINGLE_PAGE, true.into());
        set(document, RULES, website.RoutingRules.into());
    }
}

fn finish(document: &mut Value) -> Result<(), &'static str> {
    let mut website = Configuration::read(document);
    if take(document, SINGLE_PAGE).is_some() {
        website.RoutingRules.push(website.single_page_rule());
    }
    let has_index = !website.IndexDocument.Suffix.is_empty();
    let has_rules = !website.RoutingRules.is_empty();
    let is_consistent = if website.redirects_all() {
        !has_index && !has_rules && website.ErrorDocument.Key.is_empty()
    } else {
        take(document, pointer!(Configuration: RedirectAllRequestsTo));
        has_index
    };
    set(
        document,
        RULES,
        has_rules.then_some(website.RoutingRules).into(),
    );
    prune(document);
    is_consistent
        .then_some(())
        .ok_or(text::website::index_or_host())
}

fn describe(document: &Value) -> Sentence {
    let mut website = Configuration::read(document);
    if website.redirects_all() {
        return Sentence::new(text::website::redirects(
            website.RedirectAllRequestsTo.HostName,
        ));
    }
    let mut parts = vec![text::website::serves_index(&website.IndexDocument.Suffix)];
    if website.take_single_page() {
        parts.push(text::website::serves_single_page().to_owned());
    }
    if !website.ErrorDocument.Key.is_empty() {
        parts.push(text::website::serves_error(website.ErrorDocument.Key));
    }
    if !website.RoutingRules.is_empty() {
        parts.push(text::website::rules(website.RoutingRules.len()));
    }
    Sentence::new(parts.join(" "))
}
