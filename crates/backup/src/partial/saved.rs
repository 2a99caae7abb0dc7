//! Points of this store, and the buckets, versions and bytes in one of them.

use std::collections::{BTreeMap, BTreeSet};

use cairn_admin_api::ChangeError;
use cairn_admin_api::partial_restore::Cursor;
use cairn_admin_api::units::Time;
use cairn_identity::{Directory, IdentityService};
use cairn_runtime::command_line_note::CommandLineNote;
use cairn_types::account::{AccountEntry, CanonicalId};
use cairn_types::id::{Epoch, GroupId, VersionId};
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::data::{
    Counters, ListObjects, ListVersions, ListedObject, ListedVersion, PartContent, UploadKey,
};
use cairn_types::namespace::identity::{IdentityVersion, RecordChange};
use cairn_types::namespace::root::{BucketEntry, BucketState};
use cairn_types::namespace::{DataQuery, DataView, Query, RootQuery, RootView, View};
use cairn_types::object::{Content, ObjectVersion};
use cairn_types::settings::BucketSettings;
use cairn_types::time::Timestamp;
use cairn_types::version::NamedVersion;

use super::failure::{Failure, unreadable};
use crate::archive::Archive;
use crate::archive::point::Point;
use crate::points::PointReader;
use crate::site::Site;

/// Maximum number of rows that one query returns.
pub(super) const PAGE_LEN_MAX: u32 = 1000;

/// Maximum number of accounts that one query returns.
const ACCOUNTS_PAGE_LEN_MAX: u32 = 500;

/// Points of all histories of this store.
pub(crate) struct PointIndex {
    archives: BTreeMap<u64, Archive>,
    /// Newest point of the present history.
    newest_own: Option<u64>,
}

/// Point that is open for reading.
pub(super) struct SavedPoint {
    pub(super) number: u64,
    pub(super) time_ms: u64,
    /// Buckets that were being imported.
    pub(super) open_imports: BTreeSet<String>,
    pub(super) reader: PointReader,
}

/// Bucket at the time of a point.
pub(super) struct SavedBucket<'a> {
    pub(super) point: &'a SavedPoint,
    pub(super) entry: BucketEntry,
}

/// Object, earlier version or delete marker in a listing of a point.
pub(super) struct Entry {
    pub(super) key: ObjectKey,
    /// `None` in a listing of the current objects.
    pub(super) version: Option<VersionId>,
    pub(super) is_latest: bool,
    /// `None` for a delete marker.
    pub(super) len: Option<u64>,
    pub(super) modified: Timestamp,
    pub(super) owner: Option<CanonicalId>,
}

impl PointIndex {
    pub(crate) async fn read(site: &Site) -> Result<Self, ChangeError> {
        let unavailable = |error: anyhow::Error| ChangeError::Unavailable(format!("{error:#}"));
        let present = site.archive().map_err(unavailable)?;
        let mut index = Self {
            archives: BTreeMap::new(),
            newest_own: None,
        };
        for archive in site.archives().await.map_err(unreadable)? {
            let numbers = archive.numbers().await.map_err(unreadable)?;
            if archive.history_ms == present.history_ms {
                index.newest_own = numbers.last().copied();
            }
            let points = numbers.into_iter().map(|number| (number, archive.clone()));
            index.archives.extend(points);
        }
        Ok(index)
    }

    /// Returns the numbers of the points before `number`, newest first.
    pub(super) fn before(&self, number: u64) -> Vec<u64> {
        let earlier = self.archives.range(..number).rev();
        earlier.map(|(number, _)| *number).collect()
    }

    /// Reads the point with this number or time, or else the newest one. The present history has precedence, because a
    /// copy of the store may go on writing to the same place.
    pub(crate) async fn find(&self, name: Option<&str>) -> Result<(Archive, Point), ChangeError> {
        let is_named = |number: u64| match name.map(str::trim) {
            Some(name) => name.parse() == Ok(number) || name == Time(number).to_string(),
            None => self.newest_own.is_none_or(|newest| newest == number),
        };
        let found = self.archives.iter().rfind(|(number, _)| is_named(**number));
        let (&number, archive) = found.ok_or_else(|| {
            ChangeError::NoSuch(match name {
                Some(name) => format!(
                    "the backup has no point {name:?}{note}",
                    note =
                        CommandLineNote("give a number or a time from `cairn admin backup list`")
                ),
                None => "the backup has no point yet".to_owned(),
            })
        })?;
        let point = archive.point(number).await.map_err(unreadable)?;
        Ok((archive.clone(), point))
    }

    /// Opens the point that `find` returns.
    pub(super) async fn open(&self, name: Option<&str>) -> Result<SavedPoint, ChangeError> {
        let (archive, point) = self.find(name).await?;
        let reader = PointReader::open(&archive, &point).ok_or_else(|| {
            ChangeError::Refused(format!(
                "an earlier release has made the backup of {}, so it can be restored only as a whole: restore it \
                 into new directories with `cairn recover`, and copy the files from there",
                Time(point.time_ms)
            ))
        })?;
        Ok(SavedPoint {
            number: point.number,
            time_ms: point.time_ms,
            open_imports: point.dependencies.unwrap_or_default().open_imports,
            reader,
        })
    }
}

impl SavedPoint {
    /// Returns a page of buckets, and whether more follow.
    pub(super) async fn buckets(
        &self,
        after: &str,
        limit: u32,
    ) -> Result<(Vec<SavedBucket<'_>>, bool), ChangeError> {
        let query = RootQuery::Buckets {
            after: after.to_owned(),
            prefix: String::new(),
            owner: None,
            limit,
        };
        let RootView::Buckets { entries, truncated } = self.query_root(query).await? else {
            return Err(inconsistent());
        };
        let saved = |entry| SavedBucket { point: self, entry };
        Ok((entries.into_iter().map(saved).collect(), truncated))
    }

    /// Returns the bucket that had this name, if any.
    pub(super) async fn bucket(
        &self,
        name: &BucketName,
    ) -> Result<Option<SavedBucket<'_>>, ChangeError> {
        let query = Query::Root(RootQuery::Bucket { name: name.clone() });
        let view = self.reader.query(GroupId::ROOT, query).await;
        Ok(match view.map_err(unreadable)? {
            Ok(View::Root(RootView::Bucket(entry)))
                if matches!(entry.state, BucketState::Active | BucketState::Deleting) =>
            {
                Some(SavedBucket { point: self, entry })
            }
            _ => None,
        })
    }

    /// Returns the users and roles at the time of the point.
    pub(super) async fn directory(
        &self,
        identities: &IdentityService,
    ) -> Result<Directory, ChangeError> {
        let accounts = self.accounts().await?;
        Ok(identities.directory_of(accounts, self.identity_records().await?))
    }

    async fn accounts(&self) -> Result<Vec<AccountEntry>, ChangeError> {
        let mut all: Vec<AccountEntry> = Vec::new();
        loop {
            let query = RootQuery::Identities {
                known: Epoch::new(0),
                after: all.last().map(|last| last.account.id.clone()),
                limit: ACCOUNTS_PAGE_LEN_MAX,
            };
            let RootView::Identities(Some(page)) = self.query_root(query).await? else {
                return Err(inconsistent());
            };
            let is_last = !page.truncated || page.entries.is_empty();
            all.extend(page.entries);
            if is_last {
                return Ok(all);
            }
        }
    }

    async fn identity_records(&self) -> Result<Vec<RecordChange>, ChangeError> {
        let mut all: Vec<RecordChange> = Vec::new();
        let mut after = IdentityVersion::default();
        loop {
            let query = RootQuery::IdentityChanges { after };
            let RootView::IdentityChanges(page) = self.query_root(query).await? else {
                return Err(inconsistent());
            };
            let last = page.changes.last().map(|change| change.revision);
            all.extend(page.changes);
            match last.filter(|_| page.truncated) {
                Some(revision) => after.records = revision,
                None => return Ok(all),
            }
        }
    }

    async fn query_root(&self, query: RootQuery) -> Result<RootView, ChangeError> {
        let view = self.reader.query(GroupId::ROOT, Query::Root(query)).await;
        match view.map_err(unreadable)? {
            Ok(View::Root(view)) => Ok(view),
            _ => Err(inconsistent()),
        }
    }

    /// Returns the error for a bucket, folder or file that the point does not have.
    pub(super) fn lacks(&self, bucket: &str, path: &str) -> ChangeError {
        let time = Time(self.time_ms);
        ChangeError::NoSuch(match path {
            "" => format!("the backup of {time} has no bucket {bucket}"),
            _ => format!("the backup of {time} has no folder or file {bucket}/{path}"),
        })
    }
}

impl SavedBucket<'_> {
    pub(super) async fn settings(&self) -> Result<BucketSettings, ChangeError> {
        let bucket = self.entry.bucket;
        match self.query(DataQuery::Settings { bucket }).await? {
            DataView::Settings(settings) => Ok(*settings),
            _ => Err(inconsistent()),
        }
    }

    pub(super) async fn counters(&self) -> Result<Counters, ChangeError> {
        let bucket = self.entry.bucket;
        match self.query(DataQuery::Counters { bucket }).await? {
            DataView::Counters(counters) => Ok(counters),
            _ => Err(inconsistent()),
        }
    }

    /// Returns the file or the folder that `path` names, and whether it is a file; `None` if there is neither.
    pub(super) async fn resolve(
        &self,
        path: &str,
        has_all_versions: bool,
    ) -> Result<Option<(String, bool)>, ChangeError> {
        if path.is_empty() {
            return Ok(Some((String::new(), false)));
        }
        let start = Cursor::default();
        let mut folder = path.to_owned();
        if !path.ends_with('/') {
            let (first, _) = self.entries(path, &start, 1, has_all_versions).await?;
            if first.iter().any(|entry| entry.key.as_str() == path) {
                return Ok(Some((folder, true)));
            }
            folder.push('/');
        }
        let (first, _) = self.entries(&folder, &start, 1, has_all_versions).await?;
        Ok((!first.is_empty()).then_some((folder, false)))
    }

    /// Returns a page of the current objects or of all versions with a prefix, and whether more follow.
    pub(super) async fn entries(
        &self,
        prefix: &str,
        after: &Cursor,
        limit: u32,
        has_all_versions: bool,
    ) -> Result<(Vec<Entry>, bool), ChangeError> {
        let query = if has_all_versions {
            let version = after.after_version.as_deref().map(NamedVersion::parse);
            DataQuery::ListVersions(ListVersions {
                bucket: self.entry.bucket,
                prefix: prefix.to_owned(),
                delimiter: String::new(),
                after_key: after.after_key.clone(),
                after_version: version.transpose().map_err(ChangeError::refused)?,
                limit,
            })
        } else {
            self.objects_query(prefix, "", &after.after_key, limit)
        };
        match self.query(query).await? {
            DataView::Objects { objects, next, .. } => Ok((
                objects.into_iter().map(Entry::from).collect(),
                next.is_some(),
            )),
            DataView::Versions { versions, next, .. } => Ok((
                versions.into_iter().map(Entry::from).collect(),
                next.is_some(),
            )),
            _ => Err(inconsistent()),
        }
    }

    pub(super) fn objects_query(
        &self,
        prefix: &str,
        delimiter: &str,
        after: &str,
        limit: u32,
    ) -> DataQuery {
        DataQuery::ListObjects(ListObjects {
            bucket: self.entry.bucket,
            prefix: prefix.to_owned(),
            delimiter: delimiter.to_owned(),
            after: after.to_owned(),
            limit,
        })
    }

    /// Returns the whole record of an entry that is not a delete marker.
    pub(super) async fn version(&self, entry: &Entry) -> Result<ObjectVersion, ChangeError> {
        let query = DataQuery::Object {
            bucket: self.entry.bucket,
            key: entry.key.clone(),
            version: entry.version.map(NamedVersion::Id),
        };
        match self.query(query).await? {
            DataView::Object(version) => Ok(*version),
            _ => Err(inconsistent()),
        }
    }

    /// Returns the parts of a version, or else its only body under the number 0.
    pub(super) async fn bodies(
        &self,
        version: &ObjectVersion,
    ) -> Result<Vec<PartContent>, Failure> {
        let Content::Parts { upload, parts, .. } = &version.content else {
            return Ok(vec![whole_body(version)]);
        };
        let mut bodies = Vec::with_capacity(parts.len());
        while let Some(next) = parts.get(bodies.len()) {
            let query = DataQuery::PartContents {
                upload: UploadKey {
                    bucket: self.entry.bucket,
                    key: version.key.clone(),
                    upload: *upload,
                },
                from: next.number,
                limit: PAGE_LEN_MAX,
            };
            match self.query(query).await? {
                DataView::PartContents(page) if !page.is_empty() => bodies.extend(page),
                _ => return Err(Failure::Stop(inconsistent())),
            }
        }
        Ok(bodies)
    }

    /// Queries the group of the bucket's only key range.
    pub(super) async fn query(&self, query: DataQuery) -> Result<DataView, ChangeError> {
        let group = self.entry.group_of("");
        let view = self.point.reader.query(group, Query::Data(query)).await;
        match view.map_err(unreadable)? {
            Ok(View::Data(view)) => Ok(view),
            Ok(View::Root(_)) => Err(inconsistent()),
            Err(refusal) => Err(ChangeError::Refused(format!("read the backup: {refusal}"))),
        }
    }
}

impl From<ListedObject> for Entry {
    fn from(object: ListedObject) -> Self {
        Self {
            key: object.key,
            version: None,
            is_latest: true,
            len: Some(object.len),
            modified: object.last_modified,
            owner: object.owner,
        }
    }
}

impl From<ListedVersion> for Entry {
    fn from(listed: ListedVersion) -> Self {
        Self {
            key: listed.key,
            version: Some(listed.version),
            is_latest: listed.is_latest,
            len: listed.object.map(|object| object.len),
            modified: listed.last_modified,
            owner: listed.owner,
        }
    }
}

/// Describes a version without parts as a body with the number 0.
pub(crate) fn whole_body(version: &ObjectVersion) -> PartContent {
    PartContent {
        number: 0,
        len: version.len,
        etag: version.etag.clone(),
        checksum: version.checksum.clone(),
        content: version.content.clone(),
    }
}

pub(super) fn inconsistent() -> ChangeError {
    ChangeError::refused("the metadata in the backup is inconsistent")
}
