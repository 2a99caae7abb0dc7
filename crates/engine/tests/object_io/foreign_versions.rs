//! The resumable writer of foreign versions: what an attempt keeps, writes again and aborts.

use std::sync::atomic::{AtomicUsize, Ordering};

use cairn_cluster_client::uploads::Completion;
use cairn_cluster_client::{MutateError, QueryError};
use cairn_engine::{EarlierUpload, FilledUpload, ForeignVersion, StageOptions, StagedBody};
use cairn_types::etag::ETag;
use cairn_types::id::UploadId;
use cairn_types::namespace::data::{ListUploads, UploadInfo};
use cairn_types::object::{NewUpload, PartSpan};
use cairn_types::replication::{ReplicationState, RestoredAs, VersionOrigin};

use super::cluster::{Cluster, Pieces, Setup, pattern};

const KEY: &str = "key";
const FIRST: PartSpan = PartSpan {
    number: 1,
    len: 5 << 20,
};
const LAST: PartSpan = PartSpan {
    number: 2,
    len: 100,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Failure {
    Temporary,
    Final,
    Metadata,
}

/// Attempt to restore a version whose parts consist of `pattern`.
struct Attempt<'a> {
    cluster: &'a Cluster,
    etag: ETag,
    parts: [PartSpan; 2],
    /// Failure of the last part.
    failure: Option<Failure>,
    resumes: bool,
    reuses: bool,
    staged_parts: &'a AtomicUsize,
}

/// Cluster with a count of the parts that attempts have staged.
struct Fixture {
    cluster: Cluster,
    staged_parts: AtomicUsize,
}

impl Fixture {
    async fn start() -> Self {
        Self {
            cluster: Cluster::start(Setup::default()).await,
            staged_parts: AtomicUsize::new(0),
        }
    }

    fn attempt(&self, failure: Option<Failure>) -> Attempt<'_> {
        Attempt {
            cluster: &self.cluster,
            etag: ETag::from_parts([1; 16], 2),
            parts: [FIRST, LAST],
            failure,
            resumes: true,
            reuses: true,
            staged_parts: &self.staged_parts,
        }
    }

    /// Runs an attempt, checks its result, and returns the number of parts that it has staged.
    async fn run(&self, attempt: Attempt<'_>) -> usize {
        let expected = attempt.failure;
        let target = self.cluster.target(KEY);
        let result = self.cluster.engine.write_in_parts(&target, attempt).await;
        assert_eq!(result.err(), expected);
        self.staged_parts.swap(0, Ordering::Relaxed)
    }

    async fn create_ordinary_upload(&self) -> UploadId {
        let target = self.cluster.target(KEY);
        let uploads = self.cluster.engine.uploads();
        let created = uploads
            .create(&target.bucket, &target.key, &NewUpload::default())
            .await;
        created.unwrap().value.upload
    }

    async fn open_uploads(&self) -> Vec<UploadId> {
        let bucket = &self.cluster.bucket;
        let query = ListUploads {
            bucket: bucket.bucket,
            prefix: String::new(),
            delimiter: String::new(),
            after_key: String::new(),
            after_upload: None,
            limit: 1000,
            hides_imports: false,
        };
        let page = self.cluster.engine.uploads().list(bucket, &query).await;
        let uploads = page.unwrap().value.uploads;
        uploads.iter().map(|listed| listed.upload).collect()
    }

    async fn assert_stored(&self, parts: [PartSpan; 2]) {
        let expected = parts.map(bytes_of).concat();
        assert!(self.cluster.get(KEY).await.unwrap() == expected);
    }
}

impl ForeignVersion for Attempt<'_> {
    type Part = PartSpan;
    type Output = ();
    type Error = Failure;

    fn parts(&self) -> &[PartSpan] {
        &self.parts
    }

    fn span(part: &PartSpan) -> PartSpan {
        *part
    }

    fn new_upload(&self) -> NewUpload {
        let etag = self.etag.clone();
        let origin = VersionOrigin::Restored(RestoredAs::NewVersion { etag });
        let mut upload = NewUpload::default();
        upload.settings.replication = Some(Box::new(ReplicationState::new(origin)));
        upload
    }

    fn is_earlier_attempt(&self, upload: &UploadInfo) -> bool {
        upload.settings.origin().kept_etag() == Some(&self.etag)
    }

    async fn resume(&mut self, _: &EarlierUpload) -> Result<bool, Failure> {
        Ok(self.resumes)
    }

    fn reuse(&self, _: &PartSpan, _: &ETag) -> bool {
        self.reuses
    }

    async fn stage(&self, part: &PartSpan) -> Result<StagedBody, Failure> {
        if let Some(failure) = self.failure.filter(|_| part.number == LAST.number) {
            return Err(failure);
        }
        self.staged_parts.fetch_add(1, Ordering::Relaxed);
        let target = self.cluster.target(KEY);
        let options = StageOptions {
            part: part.number,
            ..StageOptions::default()
        };
        let source = Pieces::of(&bytes_of(*part));
        let staged = self
            .cluster
            .engine
            .stage(&target, part.len, source, &options)
            .await;
        Ok(staged.unwrap())
    }

    async fn complete(&self, upload: FilledUpload) -> Result<(), Failure> {
        let completion = Completion {
            parts: upload.parts,
            ..Completion::default()
        };
        let uploads = self.cluster.engine.uploads();
        uploads
            .complete(&self.cluster.bucket, &upload.key, completion)
            .await?;
        Ok(())
    }

    fn is_final(error: &Failure) -> bool {
        *error == Failure::Final
    }
}

impl From<QueryError> for Failure {
    fn from(_: QueryError) -> Self {
        Self::Metadata
    }
}

impl From<MutateError> for Failure {
    fn from(_: MutateError) -> Self {
        Self::Metadata
    }
}

fn bytes_of(part: PartSpan) -> Vec<u8> {
    pattern(usize::try_from(part.len).unwrap())
}

#[tokio::test]
async fn next_attempt_keeps_a_stored_part_if_it_has_its_length_and_is_accepted() {
    let longer = PartSpan {
        len: FIRST.len + 1,
        ..FIRST
    };
    for (first, resumes, reuses, staged) in [
        (FIRST, true, true, 1),
        (longer, true, true, 2),
        (FIRST, true, false, 2),
        (FIRST, false, true, 2),
    ] {
        let fixture = Fixture::start().await;
        fixture.run(fixture.attempt(Some(Failure::Temporary))).await;
        assert_eq!(fixture.open_uploads().await.len(), 1);

        let parts = [first, LAST];
        let attempt = Attempt {
            parts,
            resumes,
            reuses,
            ..fixture.attempt(None)
        };
        assert_eq!(fixture.run(attempt).await, staged);

        fixture.assert_stored(parts).await;
        assert_eq!(fixture.open_uploads().await, []);
    }
}

#[tokio::test]
async fn final_error_aborts_only_the_upload_of_its_version() {
    let fixture = Fixture::start().await;
    fixture.create_ordinary_upload().await;
    let other_version = Attempt {
        etag: ETag::from_parts([2; 16], 2),
        ..fixture.attempt(Some(Failure::Temporary))
    };
    fixture.run(other_version).await;
    let others = fixture.open_uploads().await;
    assert_eq!(others.len(), 2);

    fixture.run(fixture.attempt(Some(Failure::Final))).await;

    assert_eq!(fixture.open_uploads().await, others);
    assert!(!fixture.cluster.exists(KEY).await);
}

#[tokio::test]
async fn earlier_attempt_is_found_behind_a_full_page_of_other_uploads() {
    let fixture = Fixture::start().await;
    for _ in 0..1000 {
        fixture.create_ordinary_upload().await;
    }
    fixture.run(fixture.attempt(Some(Failure::Temporary))).await;

    assert_eq!(fixture.run(fixture.attempt(None)).await, 1);

    fixture.assert_stored([FIRST, LAST]).await;
}

#[tokio::test]
async fn cleanup_aborts_only_uploads_of_the_selected_origin() {
    let fixture = Fixture::start().await;
    let ordinary = fixture.create_ordinary_upload().await;
    fixture.run(fixture.attempt(Some(Failure::Temporary))).await;
    let Cluster { engine, bucket, .. } = &fixture.cluster;
    let abort = |selected| engine.abort_foreign_uploads::<Failure>(bucket, selected);

    abort(VersionOrigin::is_imported).await.unwrap();
    assert_eq!(fixture.open_uploads().await.len(), 2);

    abort(VersionOrigin::is_restored).await.unwrap();
    assert_eq!(fixture.open_uploads().await, [ordinary]);
}
