//! Helpers that write numbered inline objects, and that damage the metadata files which hold them.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use tokio::runtime::Runtime;

use crate::body::Pattern;
use crate::client::S3Client;
use crate::connection::Response;
use crate::request::Request;
use crate::wait;

/// Bucket of the objects.
pub const BUCKET: &str = "inline";

/// Length of each object: the default limit for inline objects.
const LEN_BYTES: u64 = 16 * 1024;

/// Timeout for a server to free space.
const ROOM_TIMEOUT: Duration = Duration::from_mins(1);

/// Blocking client for the objects.
#[derive(Debug)]
pub struct InlineObjects {
    client: S3Client,
    runtime: Runtime,
}

#[expect(
    clippy::missing_panics_doc,
    reason = "every method panics on an unexpected response"
)]
impl InlineObjects {
    /// Creates a client without sending a request.
    pub fn new(client: S3Client) -> Self {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        Self {
            client,
            runtime: runtime.expect("start a runtime"),
        }
    }

    /// Creates the bucket with the objects `0..count`.
    pub fn create(client: S3Client, count: u32) -> Self {
        let objects = Self::new(client);
        assert_eq!(
            objects
                .send(Request::new("PUT", format!("/{BUCKET}")))
                .status,
            200
        );
        (0..count).for_each(|number| objects.put(number));
        objects
    }

    /// Sends any request.
    pub fn send(&self, request: Request) -> Response {
        self.runtime
            .block_on(self.client.send(request))
            .expect("a response")
    }

    /// Writes an object. Returns `false` if the write is refused because a metadata disk is full.
    pub fn try_put(&self, number: u32) -> bool {
        let put = request("PUT", number).header("x-amz-meta-markers", markers(number).concat());
        let response = self.send(put.body(content(number)));
        if response.status != 200 {
            let refusal = (
                response.status,
                response.header("x-cairn-reason"),
                response.header("x-cairn-effect"),
            );
            assert_eq!(
                refusal,
                (503, Some("metadata-disk-full"), Some("none")),
                "{}",
                response.text()
            );
        }
        response.status == 200
    }

    /// Writes an object as soon as there is room for it.
    pub fn put(&self, number: u32) {
        assert!(
            wait::until(ROOM_TIMEOUT, || self.try_put(number)),
            "no room for object {number}"
        );
    }

    /// Writes objects, starting with number `first`, until a write is refused. Returns the number of the
    /// refused object.
    pub fn fill(&self, first: u32) -> u32 {
        (first..100_000)
            .find(|number| !self.try_put(*number))
            .expect("a small disk")
    }

    /// Reads an object and returns the status. Checks the content if the status is 200.
    pub fn get(&self, number: u32) -> u16 {
        let response = self.send(request("GET", number));
        assert!(
            response.status != 200 || response.body == content(number),
            "wrong content of object {number}"
        );
        response.status
    }

    /// Checks that the objects exist with their content.
    pub fn check(&self, numbers: impl IntoIterator<Item = u32>) {
        for number in numbers {
            assert_eq!(self.get(number), 200, "object {number}");
        }
    }

    /// Deletes objects.
    pub fn delete(&self, numbers: impl IntoIterator<Item = u32>) {
        for number in numbers {
            let response = self.send(request("DELETE", number));
            assert_eq!(response.status, 204, "{}", response.text());
        }
    }
}

/// Damages the record of an object by flipping the bits of `mask` in one byte. The record is searched for in those
/// files of the metadata directory `meta` that have this extension. Returns the path of the damaged file.
///
/// # Panics
/// If no such file contains the object.
pub fn damage(meta: &Path, extension: &str, number: u32, mask: u8) -> PathBuf {
    let markers = markers(number);
    let files = fs::read_dir(meta.join("db")).expect("list the database");
    let files = files.flatten().map(|file| file.path());
    for path in files.filter(|path| path.extension().is_some_and(|found| found == extension)) {
        let bytes = fs::read(&path).expect("read a file of the database");
        let found = bytes
            .windows(16)
            .position(|window| markers.iter().any(|marker| marker.as_bytes() == window));
        if let Some(offset) = found {
            flip(&path, offset as u64, mask);
            return path;
        }
    }
    panic!(
        "no .{extension} file in {} contains object {number}",
        meta.display()
    );
}

/// Flips the bits of `mask` in one byte of a file.
///
/// # Panics
/// If the file has no such byte.
pub fn flip(path: &Path, offset: u64, mask: u8) {
    let file = fs::File::options().read(true).write(true).open(path);
    let file = file.expect("open the file");
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset)
        .expect("read the byte");
    file.write_all_at(&[byte[0] ^ mask], offset)
        .expect("write the byte");
}

fn request(method: &'static str, number: u32) -> Request {
    Request::key(method, BUCKET, &number.to_string())
}

/// Returns texts of 16 bytes by which an object's record is found, since its content is encrypted. There are
/// two, because the file format may split one of them with a block header.
fn markers(number: u32) -> [String; 2] {
    ["first", "again"].map(|name| format!("{name}-{number:010}"))
}

fn content(number: u32) -> Bytes {
    Pattern::of(&number.to_string(), 0, LEN_BYTES).bytes()
}
