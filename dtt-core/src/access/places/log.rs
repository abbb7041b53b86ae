//! The record in the topic's log. Only one process has the log at a time.

use std::{fmt, io::ErrorKind, sync::Arc};

use bytes::Bytes;

use super::{Pending, Place, blocking, manifest_name};
use crate::{access::record::Record, base::probe, store::Log, wire::v2::access::ManifestId};

const RECORD: &str = "access";

pub(in crate::access) struct InLog(pub(in crate::access) Arc<Log>);

impl fmt::Display for InLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (log.path)", self.0.path().display())
    }
}

impl Place for InLog {
    /// A damaged record counts as missing. The log then serves nobody until it has a list again.
    fn load(self: Arc<Self>) -> Pending<Option<Record>> {
        blocking(move || match self.0.records().get(RECORD) {
            Err(error) if error.kind() == ErrorKind::InvalidData => Ok(None),
            read => Ok(read?.and_then(|bytes| Record::from_bytes(&bytes))),
        })
    }

    fn save(self: Arc<Self>, record: Record) -> Pending<bool> {
        let bytes = (!probe::ignores("record")).then(|| record.to_bytes());
        blocking(move || self.0.records().put(&[(RECORD, bytes.as_ref().map(|bytes| &bytes[..]))]).map(|()| true))
    }

    fn load_manifest(self: Arc<Self>, id: ManifestId) -> Pending<Option<Vec<u8>>> {
        blocking(move || Ok(self.0.records().get(&name(&id))?.map(|bytes| bytes.to_vec())))
    }

    fn save_manifest(self: Arc<Self>, id: ManifestId, bytes: Option<Bytes>) -> Pending<()> {
        blocking(move || self.0.records().put(&[(name(&id).as_str(), bytes.as_deref())]))
    }

    fn released_files(self: Arc<Self>) -> Pending<Vec<(String, Vec<u8>)>> {
        blocking(move || self.0.records().released_access_files())
    }

    fn forget_released_files(self: Arc<Self>, names: Vec<String>) -> Pending<()> {
        blocking(move || self.0.records().forget_released_access_files(&names))
    }
}

fn name(id: &ManifestId) -> String {
    format!("manifest {}", manifest_name(id))
}
