//! Stream of any length in a bucket, written and read with the memory of one part.
//!
//! An S3 object has at most 10,000 parts, so a long stream is cut into a series of objects of 64 GiB: `name`,
//! `name.1`, `name.2` and so on. All objects but the last one are full. These names and lengths are a stored
//! format.

use std::io;
use std::ops::Range;

use bytes::{Bytes, BytesMut};

use crate::bucket::{Bucket, OpenUpload, Space};

/// Bytes per request. An object has 8,192 such parts, fewer than S3 allows.
const PART_LEN: usize = 8 << 20;

/// Length of a full object in bytes, a multiple of `PART_LEN`. A longer one would need longer parts, and so more
/// memory for each transfer.
const OBJECT_LEN: u64 = 64 << 30;

/// Maximum number of objects, which together hold more than the largest S3 object, which has 10,000 parts of 5 GiB.
const OBJECTS_MAX: u64 = 1024;

/// Objects that hold one stream.
#[derive(Debug)]
pub struct ObjectSeries<'a> {
    bucket: &'a Bucket,
    name: String,
    pub(crate) part_len: usize,
    pub(crate) object_len: u64,
}

/// Writer of a stream. After an error or a dropped future, the stream can only be deleted.
pub struct SeriesWriter<'a> {
    series: ObjectSeries<'a>,
    /// Bytes of the next part.
    part: BytesMut,
    /// Bytes that were sent.
    offset: u64,
    /// Upload of the current object, once a part of it was sent.
    upload: Option<OpenUpload>,
}

/// Reader of a stream, with one request per part.
pub struct SeriesReader<'a> {
    series: ObjectSeries<'a>,
    offset: u64,
    end: u64,
}

impl<'a> ObjectSeries<'a> {
    /// Refers to the stream with this name, which need not exist.
    pub fn new(bucket: &'a Bucket, name: String) -> Self {
        Self {
            bucket,
            name,
            part_len: PART_LEN,
            object_len: OBJECT_LEN,
        }
    }

    /// Returns a writer. A name must be written only once.
    pub fn writer(self) -> SeriesWriter<'a> {
        SeriesWriter {
            series: self,
            part: BytesMut::new(),
            offset: 0,
            upload: None,
        }
    }

    /// Returns a reader of the first `len` bytes.
    pub fn reader(self, len: u64) -> SeriesReader<'a> {
        self.range_reader(0..len)
    }

    /// Returns a reader of some bytes of the stream.
    pub fn range_reader(self, range: Range<u64>) -> SeriesReader<'a> {
        SeriesReader {
            series: self,
            offset: range.start,
            end: range.end,
        }
    }

    /// Returns the name of the stream that an object with this name belongs to. Names of streams have no dots.
    pub fn stream_of(object: &str) -> &str {
        object.split_once('.').map_or(object, |(stream, _)| stream)
    }

    /// Returns whether all objects of a stream of `len` bytes exist with their lengths. Also `false` if the bucket does
    /// not exist. Costs one HEAD request for each object.
    ///
    /// # Errors
    /// When the server does not reply, or rejects a request.
    pub async fn has_len(&self, len: u64) -> io::Result<bool> {
        for index in 0..len.div_ceil(self.object_len).max(1) {
            let offset = index * self.object_len;
            let expected = self.object_len.min(len - offset);
            if self.bucket.len_of(&self.name_at(offset)).await? != Some(expected) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns whether the stream's first object exists. Costs one HEAD request.
    ///
    /// # Errors
    /// When the server does not reply, or rejects the request.
    pub async fn exists(&self) -> io::Result<bool> {
        Ok(self.bucket.len_of(&self.name).await?.is_some())
    }

    /// Deletes whatever exists of the stream, including unfinished uploads.
    ///
    /// # Errors
    /// When the server does not reply, or rejects a request. Repeating the call continues the work.
    pub async fn delete(&self) -> io::Result<Space> {
        let mut existing = Vec::new();
        for index in 0..OBJECTS_MAX {
            let name = self.name_at(index * self.object_len);
            self.bucket.abort_uploads(&name).await?;
            let len = self.bucket.len_of(&name).await?;
            existing.extend(len.map(|_| name));
            if len != Some(self.object_len) {
                break;
            }
        }
        // The last object goes first, so that an interruption leaves no gap that would hide later ones.
        let mut space = Space::Freed;
        while let Some(name) = existing.pop() {
            if self.bucket.delete(&name).await? == Space::Kept {
                space = Space::Kept;
            }
        }
        Ok(space)
    }

    /// Returns the name of the object that holds the byte at `offset`.
    fn name_at(&self, offset: u64) -> String {
        match offset / self.object_len {
            0 => self.name.clone(),
            index => format!("{}.{index}", self.name),
        }
    }
}

impl SeriesWriter<'_> {
    /// Appends a copy of the bytes, because a part must be whole before it can be signed.
    ///
    /// # Errors
    /// When the server does not reply, or rejects a request.
    pub async fn write(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            if self.part.len() == self.series.part_len {
                let end = self.offset + self.part.len() as u64;
                self.send_part(end.is_multiple_of(self.series.object_len))
                    .await?;
                self.part.reserve(self.series.part_len);
            }
            let room = self.series.part_len - self.part.len();
            let (head, rest) = bytes.split_at(room.min(bytes.len()));
            self.part.extend_from_slice(head);
            bytes = rest;
        }
        Ok(())
    }

    /// Ends the stream and returns its length. By then, the server has confirmed the length of each object.
    ///
    /// # Errors
    /// When the server does not reply, rejects a request, or has not stored all bytes.
    pub async fn finish(mut self) -> io::Result<u64> {
        self.send_part(true).await?;
        Ok(self.offset)
    }

    async fn send_part(&mut self, ends_object: bool) -> io::Result<()> {
        let bucket = self.series.bucket;
        let name = self.series.name_at(self.offset);
        let part = self.part.split().freeze();
        let object_len = self.offset % self.series.object_len + part.len() as u64;
        self.offset += part.len() as u64;
        let mut upload = match self.upload.take() {
            Some(upload) => upload,
            None if ends_object => {
                bucket.put(&name, part).await?;
                return confirm(bucket, &name, object_len).await;
            }
            None => bucket.create_upload(&name).await?,
        };
        bucket.put_part(&mut upload, part).await?;
        if ends_object {
            bucket.complete_upload(upload).await?;
            return confirm(bucket, &name, object_len).await;
        }
        self.upload = Some(upload);
        Ok(())
    }
}

impl SeriesReader<'_> {
    /// Returns the next bytes, up to 8 MiB; `None` at the end. Cancel safe.
    ///
    /// # Errors
    /// When the server does not reply, or rejects the request; also if an object is missing or too short.
    pub async fn next(&mut self) -> io::Result<Option<Bytes>> {
        let series = &self.series;
        // No request crosses the end of a part, and so none the end of an object.
        let part_len = series.part_len as u64;
        let len = (self.end - self.offset).min(part_len - self.offset % part_len);
        if len == 0 {
            return Ok(None);
        }
        let name = series.name_at(self.offset);
        let start = self.offset % series.object_len;
        let bytes = series.bucket.get_range(&name, start..start + len).await?;
        self.offset += len;
        Ok(Some(bytes))
    }
}

/// Checks that an object exists with this length.
async fn confirm(bucket: &Bucket, name: &str, len: u64) -> io::Result<()> {
    if bucket.len_of(name).await? == Some(len) {
        return Ok(());
    }
    let reason = format!("the server does not have the {len} bytes that it has accepted");
    Err(io::Error::other(reason))
}
