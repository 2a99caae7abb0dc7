//! `ListObjectVersions`.

use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use super::rows::{ListParameters, Row, expect_text, observe_time};
use crate::call::{
    Access, Call, CheckResult, Difference, ErrorForm, FollowUp, INVALID_ARGUMENT, NextPage,
    Refusals, expect_equal, root,
};
use crate::document::Element;
use crate::draw::{Draw, INVALID_ID};
use crate::model::{Entry, Model, NULL, Page, Pattern, Position, Version};

#[derive(Clone, Debug)]
pub(crate) struct ListVersions {
    bucket: String,
    parameters: ListParameters,
    key_marker: String,
    version_marker: Option<Marker>,
    next_page: NextPage,
}

/// Version after which a listing continues.
#[derive(Clone, Debug)]
struct Marker {
    id: String,
    /// `None` for an invalid version id.
    sequence: Option<u64>,
}

type Listed<'a> = (&'a Version, bool);

impl ListVersions {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        let bucket = draw.bucket();
        let mut key_marker = String::new();
        let mut version_marker = None;
        match draw.below(10) {
            0..5 => {}
            5..7 => key_marker = draw.text(&bucket),
            7..9 => (key_marker, version_marker) = draw_marker(draw, &bucket),
            _ => (key_marker, version_marker) = draw_bad_marker(draw, &bucket),
        }
        Self {
            parameters: ListParameters {
                pattern: draw.pattern(&bucket),
                limit: draw.limit(),
                is_encoded: draw.chance(50),
            },
            next_page: NextPage::draw(draw),
            bucket,
            key_marker,
            version_marker,
        }
    }

    /// Creates a call that lists all pages of a bucket's versions.
    pub(crate) fn all(bucket: &str, limit: usize) -> Self {
        Self {
            bucket: bucket.to_owned(),
            parameters: ListParameters {
                pattern: Pattern::default(),
                limit: Some(limit),
                is_encoded: true,
            },
            key_marker: String::new(),
            version_marker: None,
            next_page: NextPage::Immediately,
        }
    }

    fn page<'a>(&self, model: &'a Model) -> Page<Listed<'a>> {
        let keys = model.buckets.get(&self.bucket).map(|bucket| &bucket.keys);
        let rows = keys.into_iter().flatten().flat_map(|(key, versions)| {
            let rows = versions.iter().enumerate();
            rows.map(|(at, version)| (key.clone(), position(version.sequence), (version, at == 0)))
        });
        let after = self
            .version_marker
            .as_ref()
            .and_then(|marker| marker.sequence);
        let after = (self.key_marker.as_str(), after.map(position));
        self.parameters
            .pattern
            .page(rows, after, self.parameters.page_len())
    }

    fn check_page(&self, root: &Element, page: &Page<Listed<'_>>) -> Result<(), Difference> {
        let row = |(key, (version, is_latest)): &(String, Listed<'_>)| {
            let element = version
                .object
                .as_ref()
                .map_or("DeleteMarker", |_| "Version");
            let is_latest = is_latest.to_string();
            let fields = [
                ("Key", key.as_str()),
                ("VersionId", &version.id),
                ("IsLatest", &is_latest),
            ];
            let mut row = Row::new(element, &fields);
            if let Some(object) = &version.object {
                row.describe(object);
            }
            row
        };
        let rows: Vec<Row> = page.rows.iter().map(row).collect();
        self.parameters.check(root, page, &rows, "MaxKeys")?;
        expect_text(root, "Name", Some(&self.bucket))?;
        self.parameters
            .expect_key(root, "KeyMarker", &self.key_marker)?;
        let marker = self.version_marker.as_ref().map_or("", |marker| &marker.id);
        let returned = root.child("VersionIdMarker").unwrap_or_default();
        expect_equal("VersionIdMarker", &marker, &returned)
    }

    fn next(
        &self,
        root: &Element,
        last: Option<&Entry<Listed<'_>>>,
    ) -> Result<Option<Self>, Difference> {
        let Some(last) = last else {
            let returned = ["NextKeyMarker", "NextVersionIdMarker"].map(|name| root.child(name));
            expect_equal(
                "next markers",
                &[""; 2],
                &returned.map(Option::unwrap_or_default),
            )?;
            return Ok(None);
        };
        self.parameters
            .expect_key(root, "NextKeyMarker", last.text())?;
        let mut marker = match last {
            Entry::Row(_, (version, _)) => Some(Marker::of(version)),
            Entry::Prefix(_) => None,
        };
        let returned = root.child("NextVersionIdMarker").unwrap_or_default();
        // The marker of an imported version is not its id. The next page shows whether the marker is right.
        if let Some(marker) = marker.as_mut().filter(|marker| marker.id != NULL)
            && !returned.is_empty()
        {
            returned.clone_into(&mut marker.id);
        }
        let id = marker.as_ref().map_or("", |marker| &marker.id);
        expect_equal("NextVersionIdMarker", &id, &returned)?;
        Ok(Some(Self {
            key_marker: last.text().to_owned(),
            version_marker: marker,
            ..self.clone()
        }))
    }

    /// Whether other calls may run before this page is requested. This is not allowed if the marker is the
    /// null version, because a write could replace that version.
    fn may_wait(&self) -> bool {
        let marker = self.version_marker.as_ref();
        marker.is_none_or(|marker| marker.id != NULL)
    }
}

impl Call for ListVersions {
    fn access(&self) -> Access {
        Access::Everything
    }

    fn request(&self) -> Request {
        let request = Request::new("GET", format!("/{}", self.bucket)).query("versions", "");
        let mut request = self.parameters.apply_to(request, "max-keys");
        if !self.key_marker.is_empty() {
            request = request.query("key-marker", self.key_marker.clone());
        }
        if let Some(marker) = &self.version_marker {
            request = request.query("version-id-marker", marker.id.clone());
        }
        request
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        let mut refusals = Refusals::of_bucket(model, &self.bucket);
        if let Some(marker) = &self.version_marker {
            let is_strange = self.key_marker.is_empty() || marker.sequence.is_none();
            refusals.add_if(is_strange, INVALID_ARGUMENT);
        }
        if refusals.check(response, 200, ErrorForm::Document)? {
            return Ok(FollowUp::None);
        }
        let root = root(response, "ListVersionsResult")?;
        let page = self.page(model);
        self.check_page(&root, &page)?;
        let next = self.next(&root, page.next.as_ref())?;
        let listed = page
            .rows
            .into_iter()
            .map(|(key, (version, _))| (key, version.id.clone()));
        let listed: Vec<(String, String)> = listed.collect();
        let rows = root.children.iter();
        let rows = rows.filter(|row| ["Version", "DeleteMarker"].contains(&row.name.as_str()));
        for ((key, id), row) in listed.iter().zip(rows) {
            if let Some(version) = model.find_mut(&self.bucket, key, Some(id)) {
                observe_time(&mut version.modified, row, "LastModified")?;
            }
        }
        Ok(match (next, self.next_page) {
            (Some(next), NextPage::Later) if next.may_wait() => FollowUp::Deferred(Box::new(next)),
            (Some(next), NextPage::Later | NextPage::Immediately) => {
                FollowUp::Immediate(Box::new(next))
            }
            _ => FollowUp::None,
        })
    }
}

impl Marker {
    fn of(version: &Version) -> Self {
        Self {
            id: version.id.clone(),
            sequence: Some(version.sequence),
        }
    }
}

/// Versions of a key are listed newest first.
fn position(sequence: u64) -> Position {
    Position(u64::MAX - sequence)
}

/// Draws an existing or a removed version.
fn draw_marker(draw: &mut Draw<'_>, bucket: &str) -> (String, Option<Marker>) {
    let removed = draw
        .model
        .buckets
        .get(bucket)
        .map(|bucket| bucket.removed_versions.iter());
    let removed = removed.and_then(|removed| draw.one_of(removed));
    if let Some(removed) = removed.filter(|_| draw.chance(30)) {
        let marker = Marker {
            id: removed.id.clone(),
            sequence: Some(removed.sequence),
        };
        return (removed.key.clone(), Some(marker));
    }
    let key = draw.known_key(bucket);
    let version = draw.one_of(draw.model.versions(bucket, &key).iter());
    (key, version.map(Marker::of))
}

/// Draws a version marker without a key marker, or an invalid version id.
fn draw_bad_marker(draw: &mut Draw<'_>, bucket: &str) -> (String, Option<Marker>) {
    let key = draw.known_key(bucket);
    if draw.chance(50) {
        let version = draw.model.versions(bucket, &key).first();
        return (String::new(), version.map(Marker::of));
    }
    let marker = Marker {
        id: INVALID_ID.to_owned(),
        sequence: None,
    };
    (key, Some(marker))
}
