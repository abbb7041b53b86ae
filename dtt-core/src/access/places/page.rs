//! The record in a browser's database, which the tabs of an origin share.

use std::{
    fmt,
    io::{self, ErrorKind},
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use send_wrapper::SendWrapper;

use super::{Pending, Place, manifest_name, shared_name};
use crate::{
    access::record::Record,
    wire::{LogKey, v2::access::ManifestId},
};

/// Byte strings by name. An empty one is the same as none. Errors are for people.
pub trait Database: Send + Sync {
    /// Reads a value.
    fn read(&self, name: String) -> LocalBoxFuture<'static, Result<Vec<u8>, String>>;

    /// Writes a value durably. With `expected`, it does so only if that is the present value. Returns whether it has written.
    fn write(
        &self,
        name: String,
        value: &[u8],
        expected: Option<&[u8]>,
    ) -> LocalBoxFuture<'static, Result<bool, String>>;
}

static DATABASE: OnceLock<&'static dyn Database> = OnceLock::new();

/// Gives the engine its database. Only the first call counts.
pub fn set_database(database: &'static dyn Database) {
    DATABASE.get_or_init(|| database);
}

pub(in crate::access) struct InPage {
    database: &'static dyn Database,
    key: LogKey,
}

impl InPage {
    pub(in crate::access) fn new(key: LogKey) -> Option<Self> {
        Some(Self { database: *DATABASE.get()?, key })
    }

    fn name(&self, ending: &str) -> String {
        format!("{}.{ending}", shared_name(&self.key))
    }

    /// The record, also as it is stored.
    async fn read(&self) -> io::Result<(Option<Record>, Vec<u8>)> {
        let sealed = self.database.read(self.name("record")).await.map_err(io::Error::other)?;
        let record = Record::open(&self.key, &sealed);
        if record.is_none() && !sealed.is_empty() {
            let problem = "it is damaged; delete the database, and the list is fetched again";
            return Err(io::Error::new(ErrorKind::InvalidData, problem));
        }
        Ok((record, sealed))
    }
}

impl fmt::Display for InPage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("IndexedDB")
    }
}

impl Place for InPage {
    fn load(self: Arc<Self>) -> Pending<Option<Record>> {
        Box::pin(SendWrapper::new(async move { Ok(self.read().await?.0) }))
    }

    fn save(self: Arc<Self>, record: Record) -> Pending<bool> {
        Box::pin(SendWrapper::new(async move {
            let (stored, sealed) = self.read().await?;
            if stored.map_or(0, |it| it.generation) + 1 != record.generation {
                return Ok(false);
            }
            let written = self.database.write(self.name("record"), &record.seal(&self.key), Some(&sealed));
            written.await.map_err(io::Error::other)
        }))
    }

    fn load_manifest(self: Arc<Self>, id: ManifestId) -> Pending<Option<Vec<u8>>> {
        let read = self.database.read(self.name(&manifest_name(&id)));
        Box::pin(SendWrapper::new(async { read.await.map(Some).map_err(io::Error::other) }))
    }

    fn save_manifest(self: Arc<Self>, id: ManifestId, bytes: Option<Bytes>) -> Pending<()> {
        let written = self.database.write(self.name(&manifest_name(&id)), &bytes.unwrap_or_default(), None);
        Box::pin(SendWrapper::new(async { written.await.map(drop).map_err(io::Error::other) }))
    }
}
