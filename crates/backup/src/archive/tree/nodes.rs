//! Fetches and caches the nodes of trees, for code that blocks, as the catalog's queries do.
//!
//! A scan reads each volume from front to back, but alternates between the volumes of many backups. So the cache has
//! *windows* into volumes, and a window that is read to its end is replaced by a longer one.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use cairn_runtime::threads;
use tokio::sync::{Mutex, OwnedMutexGuard, mpsc, oneshot};

use crate::archive::Archive;
use crate::archive::layout::ItemPosition;
use crate::archive::sealing::FRAME_LEN;
use crate::error::Error;

/// Bytes of all windows together. A window counts as one frame at least.
const CACHE_LEN: usize = 32 * 1024 * 1024;

/// Length in bytes beyond which a window does not grow.
const WINDOW_LEN_MAX: usize = 4 * 1024 * 1024;

/// Cache of the nodes in one archive. Clones share it.
#[derive(Clone)]
pub(crate) struct NodeCache {
    archive: Archive,
    /// Windows, of which the first was used last.
    windows: Arc<Mutex<VecDeque<Window>>>,
}

/// Access to the nodes from a thread that may block.
pub(crate) struct Nodes {
    windows: RefCell<OwnedMutexGuard<VecDeque<Window>>>,
    requests: mpsc::Sender<WindowRequest>,
}

struct Window {
    volume: String,
    offset: usize,
    bytes: Bytes,
}

struct WindowRequest {
    position: ItemPosition,
    /// Length that the window should have, unless a pack ends earlier.
    len: usize,
    reply: oneshot::Sender<Result<Window, Error>>,
}

impl NodeCache {
    pub(crate) fn new(archive: &Archive) -> Self {
        Self {
            archive: archive.clone(),
            windows: Arc::default(),
        }
    }

    /// Runs `work` on another thread, and fetches the nodes that it needs. Calls take turns.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Nodes) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let (requests, mut incoming) = mpsc::channel(1);
        let nodes = Nodes {
            windows: RefCell::new(Arc::clone(&self.windows).lock_owned().await),
            requests,
        };
        let worker = threads::spawn_blocking(move || work(&nodes));
        while let Some(request) = incoming.recv().await {
            let window = self.fetch(&request.position, request.len).await;
            // The worker waits for the reply, unless it has panicked.
            drop(request.reply.send(window));
        }
        worker.await.map_err(io::Error::from)?
    }

    async fn fetch(&self, position: &ItemPosition, len: usize) -> Result<Window, Error> {
        let offset = position.offset - position.offset % FRAME_LEN;
        let goal = position.range().end.max(offset + len);
        let mut parts = Vec::new();
        let mut reached = offset;
        while reached < position.range().end {
            let part = self.archive.read_volume(&position.volume, reached..goal);
            let part = part.await?;
            reached += part.len();
            parts.push(part);
        }
        let bytes = match <[Bytes; 1]>::try_from(parts) {
            Ok([only]) => only,
            Err(parts) => parts.concat().into(),
        };
        Ok(Window {
            volume: position.volume.clone(),
            offset,
            bytes,
        })
    }
}

impl Nodes {
    /// Returns the stored bytes of a node. Blocks.
    pub(super) fn get(&self, position: &ItemPosition) -> Result<Bytes, Error> {
        let mut windows = self.windows.borrow_mut();
        let mut take = |fits: fn(&Window, Range<usize>) -> bool| {
            let is_wanted = |window: &Window| {
                window.volume == position.volume && fits(window, position.range())
            };
            let index = windows.iter().position(is_wanted)?;
            windows.remove(index)
        };
        if let Some(window) = take(Window::contains) {
            let node = window.slice(position.range());
            windows.push_front(window);
            return Ok(node);
        }
        let len = take(Window::precedes).map_or(FRAME_LEN, |ended| 2 * ended.bytes.len());
        let window = self.fetch(position, len.min(WINDOW_LEN_MAX))?;
        let node = window.slice(position.range());
        let mut total_len = window.bytes.len();
        windows.retain(|older| {
            total_len += older.bytes.len().max(FRAME_LEN);
            total_len <= CACHE_LEN
        });
        windows.push_front(window);
        Ok(node)
    }

    fn fetch(&self, position: &ItemPosition, len: usize) -> Result<Window, Error> {
        let (reply, replied) = oneshot::channel();
        let position = position.clone();
        // If the caller of `read` is gone, the request is dropped together with the sender of its reply.
        drop(self.requests.try_send(WindowRequest {
            position,
            len,
            reply,
        }));
        threads::wait(replied).map_err(io::Error::other)?
    }
}

impl Window {
    fn contains(&self, range: Range<usize>) -> bool {
        self.offset <= range.start && range.end <= self.offset + self.bytes.len()
    }

    /// Whether `range` begins in the window or soon after it.
    fn precedes(&self, range: Range<usize>) -> bool {
        (self.offset..self.offset + 2 * self.bytes.len()).contains(&range.start)
    }

    fn slice(&self, range: Range<usize>) -> Bytes {
        self.bytes
            .slice(range.start - self.offset..range.end - self.offset)
    }
}
