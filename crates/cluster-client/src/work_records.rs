//! Client for the records in which background work keeps its progress and results.

use bytes::Bytes;
use cairn_types::cluster::ChosenVoters;
use cairn_types::namespace::{MaintenanceMutation, RootQuery, RootView, WorkRecord};

use crate::meta::{MetaClient, MutateError, QueryError};

/// Client for the work records in the root group. Clones share everything.
#[derive(Debug, Clone)]
pub struct WorkRecords {
    meta: MetaClient,
}

impl WorkRecords {
    /// Creates a client that sends its requests through `meta`.
    pub fn new(meta: MetaClient) -> Self {
        Self { meta }
    }

    /// Stores a record, replacing any record with that name. An empty value deletes the record.
    ///
    /// # Errors
    /// Refused if a limit of [`WorkRecord`] would be exceeded; otherwise see `MutateError`.
    pub async fn put(&self, name: &str, value: Bytes) -> Result<(), MutateError> {
        let name = name.to_owned();
        let put = MaintenanceMutation::PutWorkRecord { name, value };
        self.meta.maintain(put).await
    }

    /// Stores a record if it still has the value `expected`, which is empty for a record that does not exist.
    ///
    /// # Errors
    /// Refused with `TopologyConflict` if the record has another value. Otherwise like `put`.
    pub async fn replace(
        &self,
        name: &str,
        expected: Bytes,
        value: Bytes,
    ) -> Result<(), MutateError> {
        let replace = MaintenanceMutation::ReplaceWorkRecord {
            name: name.to_owned(),
            expected,
            value,
        };
        self.meta.maintain(replace).await
    }

    /// Returns the value of a record; `None` if the record does not exist.
    ///
    /// # Errors
    /// When no node replies.
    pub async fn get(&self, name: &str) -> Result<Option<Bytes>, QueryError> {
        let mut records = self.list(name).await?.into_iter();
        let record = records.find(|record| record.name == name);
        Ok(record.map(|record| record.value))
    }

    /// Returns the records whose names start with `prefix`, in the order of their names.
    ///
    /// # Errors
    /// When no node replies.
    pub async fn list(&self, prefix: &str) -> Result<Vec<WorkRecord>, QueryError> {
        let prefix = prefix.to_owned();
        let query = RootQuery::WorkRecords { prefix };
        match self.meta.query_root(query).await?.value {
            RootView::WorkRecords(records) => Ok(records),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    /// Returns the voters that an operator has chosen for data groups.
    ///
    /// # Errors
    /// Like `list`.
    pub async fn chosen_voters(&self) -> Result<ChosenVoters, QueryError> {
        let records = self.list(ChosenVoters::RECORD_PREFIX).await?;
        Ok(ChosenVoters::from_records(&records))
    }

    /// Deletes a record, if it exists.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn delete(&self, name: &str) -> Result<(), MutateError> {
        self.put(name, Bytes::new()).await
    }
}
