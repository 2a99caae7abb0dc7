//! Two versions of an object side by side.

use askama::Template;
use cairn_s3_client::Head;

use super::attributes;
use super::head::{Facts, Pairs};
use super::location::Object;
use crate::layout::{BucketTab, Layout};
use crate::{Context, PageError, Response, format, text};

#[derive(Template)]
#[template(path = "objects/compare.html")]
struct ComparePage<'a> {
    object: &'a Object,
    sides: [Side; 2],
}

struct Side {
    object: Object,
    head: Head,
    /// Labels and values of everything that is compared.
    facts: Pairs,
}

/// Compares the version `version` with the version `other`. A missing parameter selects the current one.
pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    let object = &Object::of(context)?;
    let other = object.at(Object::version_in(context.query("other"))?);
    let mut sides = [
        Side::load(context, other).await?,
        Side::load(context, object.clone()).await?,
    ];
    sides.sort_by_key(|side| side.head.modified());
    let title = text::versions::compare_title(object.label());
    Layout::bucket(&object.bucket, BucketTab::Objects, title)
        .render(context, &ComparePage { object, sides })
        .await
}

impl ComparePage<'_> {
    /// Returns each label that a side has, with the values of both sides.
    fn rows(&self) -> Vec<(&str, Option<&str>, Option<&str>)> {
        let [left, right] = &self.sides;
        let only_right = right
            .facts
            .iter()
            .filter(|(label, _)| left.value(label).is_none());
        let labels = left.facts.iter().chain(only_right);
        labels
            .map(|(label, _)| (label.as_str(), left.value(label), right.value(label)))
            .collect()
    }
}

impl Side {
    async fn load(context: &Context, object: Object) -> Result<Self, PageError> {
        let head = object.head(context).await?;
        let tags = attributes::tags(context, &object)
            .await?
            .unwrap_or_default();
        let mut facts = vec![(
            text::versions::bytes().to_owned(),
            format::count(head.size()),
        )];
        facts.extend(head.digests());
        facts.extend(head.properties());
        facts.extend(
            head.decoded_metadata()
                .into_iter()
                .filter(|(name, _)| name != "content-type"),
        );
        facts.extend(
            tags.into_iter()
                .map(|(name, value)| (text::versions::tag(name), value)),
        );
        Ok(Self {
            object,
            head,
            facts,
        })
    }

    fn title(&self) -> String {
        self.object.version.as_ref().map_or_else(
            || text::versions::current_version().to_owned(),
            text::versions::named,
        )
    }

    fn value(&self, label: &str) -> Option<&str> {
        self.facts
            .iter()
            .find(|(name, _)| name == label)
            .map(|(_, value)| value.as_str())
    }
}
