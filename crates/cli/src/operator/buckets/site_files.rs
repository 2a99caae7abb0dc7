//! Files of a website in a local directory, and their upload.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cairn_admin::website::{FILE_LEN_MAX, FileHead, UPLOAD_PATH};
use cairn_admin_api::units::Size;
use cairn_types::name::ObjectKey;
use http::Method;

use crate::operator::Cli;
use crate::operator::progress::{Progress, Unit};
use crate::operator::steps::Driver;

/// Maximum number of files, folders and other entries below the directory.
const ENTRIES_MAX: usize = 100_000;

const OTHER_CLIENT: &str = "upload the directory with an S3 client, such as `aws s3 sync`, and run this command without --from";

pub(super) struct SiteFiles {
    /// In the order of the upload: pages last, so that the files to which they refer are there first.
    files: Vec<SiteFile>,
    /// Relative paths of hidden files, symbolic links and special files. They may hold secrets, as `.git` does.
    pub(super) left_out: Vec<String>,
}

struct SiteFile {
    path: PathBuf,
    key: String,
    len_bytes: u64,
}

impl SiteFiles {
    /// Lists the files below a directory. Fails if there is none, or one cannot be uploaded.
    pub(super) fn find(directory: &Path) -> Result<Self> {
        let mut found = Self {
            files: Vec::new(),
            left_out: Vec::new(),
        };
        let mut folders = vec![(directory.to_owned(), String::new())];
        let mut count = 0;
        while let Some((folder, prefix)) = folders.pop() {
            let unreadable = || format!("cannot read the directory {}", folder.display());
            for entry in fs::read_dir(&folder).with_context(unreadable)? {
                count += 1;
                ensure!(
                    count <= ENTRIES_MAX,
                    "the directory has more than {ENTRIES_MAX} entries: {OTHER_CLIENT}"
                );
                let entry = entry.with_context(unreadable)?;
                let metadata = entry.metadata().with_context(unreadable)?;
                let path = entry.path();
                let name = entry.file_name().into_string().ok();
                let name = name.with_context(|| format!("{} is not UTF-8", path.display()))?;
                let key = format!("{prefix}{name}");
                let is_hidden = name.starts_with('.') && name != ".well-known";
                if is_hidden || !(metadata.is_dir() || metadata.is_file()) {
                    found.left_out.push(key);
                } else if metadata.is_dir() {
                    folders.push((path, key + "/"));
                } else {
                    found.files.push(SiteFile::new(path, key, metadata.len())?);
                }
            }
        }
        ensure!(
            !found.files.is_empty(),
            "the directory {} has no files to upload",
            directory.display()
        );
        found.left_out.sort_unstable();
        let is_page = |file: &SiteFile| file.path.extension().is_some_and(|end| end == "html");
        found
            .files
            .sort_by_cached_key(|file| (is_page(file), file.key.clone()));
        Ok(found)
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.files.iter().any(|file| file.key == key)
    }

    pub(super) const fn count(&self) -> u64 {
        self.files.len() as u64
    }

    pub(super) fn len_bytes(&self) -> u64 {
        self.files.iter().map(|file| file.len_bytes).sum()
    }

    pub(super) fn upload(&self, cli: &Cli, bucket: &str) -> Result<()> {
        let driver = Driver {
            pause: Duration::ZERO,
            shows_first_step: false,
            ..Driver::new("upload")
        };
        let mut left = self.files.as_slice();
        let step = async || {
            if let Some((file, rest)) = left.split_first() {
                let sending = cli.api.call(Method::POST, UPLOAD_PATH, file.body(bucket)?);
                let sent: Result<FileHead, _> = sending.await;
                sent.with_context(|| format!("cannot upload {}", file.path.display()))?;
                left = rest;
            }
            Ok(left.len() as u64)
        };
        let progress = |left: &u64| {
            (*left > 0).then(|| Progress {
                total: self.count(),
                ..Progress::left(*left, Unit::Items("files"), "")
            })
        };
        driver.run(step, progress).map(drop)
    }
}

impl SiteFile {
    fn new(path: PathBuf, key: String, len_bytes: u64) -> Result<Self> {
        ObjectKey::parse(&key).with_context(|| format!("cannot upload {}", path.display()))?;
        check_len(&path, len_bytes)?;
        Ok(Self {
            path,
            key,
            len_bytes,
        })
    }

    /// Reads the file, and returns the body of its request.
    fn body(&self, bucket: &str) -> Result<bytes::Bytes> {
        let mut content = Vec::new();
        File::open(&self.path)
            .and_then(|file| file.take(FILE_LEN_MAX as u64 + 1).read_to_end(&mut content))
            .with_context(|| format!("cannot read {}", self.path.display()))?;
        check_len(&self.path, content.len() as u64)?;
        let head = FileHead {
            bucket: bucket.to_owned(),
            key: self.key.clone(),
        };
        Ok(head.with_content(&content))
    }
}

fn check_len(path: &Path, len_bytes: u64) -> Result<()> {
    let limit = FILE_LEN_MAX as u64;
    ensure!(
        len_bytes <= limit,
        "{} has more than {}: {OTHER_CLIENT}",
        path.display(),
        Size(limit)
    );
    Ok(())
}
