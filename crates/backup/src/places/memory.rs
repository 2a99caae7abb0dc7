//! Place in memory, for tests.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use bytes::Bytes;
use cairn_meta::BackupStore;
use cairn_runtime::Mutex;

#[derive(Default)]
pub(crate) struct MemoryStore {
    pub(crate) files: Mutex<BTreeMap<String, Bytes>>,
    /// Name of a file whose reads fail.
    pub(crate) failing: Mutex<Option<String>>,
}

#[tonic::async_trait]
impl BackupStore for MemoryStore {
    fn location(&self) -> String {
        "memory".to_owned()
    }

    async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        self.files.lock().insert(name.to_owned(), content);
        Ok(())
    }

    async fn get(&self, name: &str) -> io::Result<Option<Bytes>> {
        if self.failing.lock().as_deref() == Some(name) {
            return Err(io::ErrorKind::TimedOut.into());
        }
        Ok(self.files.lock().get(name).cloned())
    }

    async fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let files = self.files.lock();
        let names = files
            .keys()
            .filter_map(|name| name.strip_prefix(folder)?.split('/').next());
        let names: BTreeSet<_> = names.collect();
        Ok(names.into_iter().map(str::to_owned).collect())
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        self.files.lock().remove(name);
        Ok(())
    }
}
