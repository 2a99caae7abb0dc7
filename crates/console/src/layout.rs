//! Frame around the content of every page. Its navigation offers only the pages that the person may use.

use std::collections::BTreeSet;
use std::fmt::Display;

use askama::Template;
use cairn_policy::Resource;
use cairn_types::name::BucketName;
use futures::future::BoxFuture;
use http::StatusCode;

use crate::access::policy::POLICY;
use crate::cluster::{self, Headline};
use crate::{Context, Link, PageError, Response, assets, format, people, response, settings, text};

/// Cookie that theme.js sets.
const THEME_COOKIE: &str = "cairn-theme";

/// Entry of the main navigation that a page belongs to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum MenuItem {
    Buckets,
    People,
    MyKeys,
    Health,
    Nodes,
    Activity,
    Backups,
    Alerts,
    Imports,
    /// No entry: signing in, and errors.
    Elsewhere,
}

/// Part of a bucket's navigation that a page belongs to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum BucketTab {
    Objects,
    Uploads,
    Access,
    Settings,
    Usage,
}

/// Rows of a navigation: identifier, route, icon, label.
type Menu<T> = &'static [(T, &'static str, &'static str, &'static str)];

#[rustfmt::skip]
const MENU_ITEMS: Menu<MenuItem> = &[
    (MenuItem::Buckets, "", "bucket", text::layout::buckets()),
    (MenuItem::People, "people", "users", text::layout::people()),
    (MenuItem::MyKeys, "my-keys", "key", text::layout::my_keys()),
    (MenuItem::Health, "cluster", "health", text::layout::health()),
    (MenuItem::Nodes, "nodes", "server", text::layout::nodes()),
    (MenuItem::Activity, "activity", "activity", text::layout::activity()),
    (MenuItem::Backups, "backups", "archive", text::backup::title()),
    (MenuItem::Alerts, "alert-settings", "bell", text::store_settings::alerts()),
    (MenuItem::Imports, "imports", "download", text::imports::title()),
];

#[rustfmt::skip]
const TABS: Menu<BucketTab> = &[
    (BucketTab::Objects, "objects", "folder", text::layout::objects()),
    (BucketTab::Uploads, "uploads", "upload", text::layout::uploads()),
    (BucketTab::Access, "access", "lock", text::layout::access()),
    (BucketTab::Settings, "settings", "edit", text::layout::settings()),
    (BucketTab::Usage, "usage", "disk", text::layout::usage()),
];

/// Title, status and position of a page.
pub(crate) struct Layout {
    item: MenuItem,
    bucket: Option<(BucketName, BucketTab)>,
    title: String,
    status: StatusCode,
}

impl Layout {
    pub(crate) fn new(item: MenuItem, title: impl Display) -> Self {
        Self {
            item,
            bucket: None,
            title: format::name(title),
            status: StatusCode::OK,
        }
    }

    /// Starts a page below the tabs of a bucket.
    pub(crate) fn bucket(bucket: &BucketName, tab: BucketTab, title: impl Display) -> Self {
        Self {
            bucket: Some((bucket.clone(), tab)),
            ..Self::new(MenuItem::Buckets, title)
        }
    }

    pub(crate) fn status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    /// Returns the whole document, with `page` in its `<main>`.
    pub(crate) fn render<'a>(
        self,
        context: &'a Context,
        page: &impl Template,
    ) -> BoxFuture<'a, Result<Response, PageError>> {
        // Rendered first, because the frame shows a form's error only if the content has not.
        Box::pin(self.frame(context, page.render()))
    }

    /// Adds the frame. Without a type parameter, it is compiled once for all pages.
    async fn frame(
        self,
        context: &Context,
        main: askama::Result<String>,
    ) -> Result<Response, PageError> {
        let main = main?;
        let (places, panel) = if context.is_signed_in() {
            let person = context.person_name();
            (self.places(context).await, Panel { person }.render()?)
        } else {
            (Vec::new(), String::new())
        };
        let tabs = self.tabs(context).await;
        let theme = context.cookie(THEME_COOKIE);
        let theme = theme.filter(|theme| ["light", "dark"].contains(theme));
        let mut response = response::html(&LayoutPage {
            context,
            layout: &self,
            theme: theme.unwrap_or_default(),
            modules: modules(&main).chain(modules(&panel)).collect(),
            places,
            tabs,
            headline: cluster::headline(context),
            content: &main,
            panel: &panel,
        })?;
        *response.status_mut() = self.status;
        Ok(response)
    }

    async fn places(&self, context: &Context) -> Vec<Entry> {
        let mut entries = Vec::new();
        for &(item, route, icon, label) in MENU_ITEMS {
            let is_current = item == self.item;
            let (icon, label) = match item {
                MenuItem::Nodes if context.services().admin.monitor.server().is_some() => {
                    ("disk", text::nodes::disks())
                }
                _ => (icon, label),
            };
            if is_current || item.is_offered(context).await {
                entries.push(Entry {
                    link: Link::to(route),
                    icon,
                    label,
                    is_current,
                });
            }
        }
        entries
    }

    async fn tabs(&self, context: &Context) -> Vec<Entry> {
        let mut entries = Vec::new();
        if let Some((bucket, current)) = &self.bucket {
            for &(tab, route, icon, label) in TABS {
                let is_current = tab == *current;
                if is_current || tab.is_offered(context, bucket).await {
                    entries.push(Entry {
                        link: Link::to(route).with("bucket", bucket),
                        icon,
                        label,
                        is_current,
                    });
                }
            }
        }
        entries
    }
}

impl MenuItem {
    async fn is_offered(self, context: &Context) -> bool {
        match self {
            Self::Buckets | Self::Elsewhere => true,
            Self::People => people::is_offered(context).await,
            Self::MyKeys => people::offers_own_keys(context).await,
            Self::Health | Self::Nodes | Self::Activity => context.may_view_cluster(),
            Self::Backups | Self::Alerts | Self::Imports => context.is_operator(),
        }
    }
}

impl BucketTab {
    async fn is_offered(self, context: &Context, bucket: &BucketName) -> bool {
        let may = |action| context.may(action, Resource::Bucket(bucket));
        match self {
            Self::Objects => context.may_list(bucket, "").await,
            Self::Uploads => may("s3:ListBucketMultipartUploads").await,
            Self::Access => may(POLICY.store.read_action()).await,
            Self::Settings => settings::is_offered(context, bucket).await,
            Self::Usage => may("s3:ListBucket").await,
        }
    }
}

/// Link of a navigation.
struct Entry {
    link: Link,
    icon: &'static str,
    label: &'static str,
    is_current: bool,
}

#[derive(Template)]
#[template(path = "layout.html")]
struct LayoutPage<'a> {
    context: &'a Context,
    layout: &'a Layout,
    /// Empty to follow the system.
    theme: &'a str,
    modules: BTreeSet<&'static str>,
    places: Vec<Entry>,
    tabs: Vec<Entry>,
    headline: Option<Headline>,
    content: &'a str,
    panel: &'a str,
}

/// List of transfers, which stays while the pages change.
#[derive(Template)]
#[template(path = "uploads/panel.html")]
struct Panel<'a> {
    person: &'a str,
}

/// Returns the URL of `NAME.js` for each `<cairn-NAME>`. Only templates can produce one: data is escaped.
fn modules(html: &str) -> impl Iterator<Item = &'static str> {
    html.split("<cairn-")
        .skip(1)
        .filter_map(|rest| rest.split([' ', '\n', '>']).next())
        .map(|name| assets::url(&format!("{name}.js")))
}
