//! What a member of a managed topic keeps on disk: one sealed record in two copies, and the manifests. Every call blocks.

use std::{io, path::PathBuf};

use data_encoding::HEXLOWER;
use iroh::EndpointAddr;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::{manifest::Manifest, names::Names, owner::Invitation};
use crate::{
    base::ids::PeerId,
    store::disk,
    wire::{
        LogKey,
        v2::access::{List, ManifestId},
    },
};

const ASSOCIATED_DATA: &[u8] = b"access 1";
const COPIES: [&str; 2] = ["0", "1"];
/// No file of ours is larger.
const MAX_BYTES: u64 = 8 << 20;

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    /// Counts the writes.
    generation: u64,
    pub(super) lists: Vec<List>,
    pub(super) invitations: Vec<Invitation>,
    /// Former neighbors, the newest first.
    pub(super) peers: Vec<EndpointAddr>,
    pub(super) names: Names,
}

#[derive(Debug)]
pub(super) struct Files {
    pub(super) prefix: PathBuf,
    key: LogKey,
}

impl Files {
    pub(super) fn new(mut prefix: PathBuf, key: LogKey, member: &PeerId) -> Self {
        prefix.as_mut_os_string().push(format!("-access-{}", HEXLOWER.encode(&key.name_of(member, 0, false)[..8])));
        Self { prefix, key }
    }

    /// The newest record, and the number of a copy that has it.
    pub(super) fn load(&self) -> io::Result<(Record, usize)> {
        let (mut newest, mut damaged) = ((Record::default(), 1), 0);
        for (copy, ending) in COPIES.into_iter().enumerate() {
            let sealed = self.read(ending)?;
            let bytes = self.key.open(ASSOCIATED_DATA, &sealed).map(Zeroizing::new);
            // A record of release 5 ends before the names. Two zeros stand for empty ones, and are ignored after any.
            match bytes.map(|bytes| postcard::from_bytes::<Record>(&Zeroizing::new([&bytes[..], &[0; 2]].concat()))) {
                Some(Ok(record)) if record.generation > newest.0.generation => newest = (record, copy),
                Some(Ok(_)) => {}
                _ => damaged += usize::from(!sealed.is_empty()),
            }
        }
        if damaged == COPIES.len() {
            return Err(io::Error::other("both copies are damaged; delete them, and the list is fetched again"));
        }
        Ok(newest)
    }

    /// Overwrites the copy `newest` last, so that a crash always leaves a whole one.
    pub(super) fn save(&self, mut record: Record, newest: usize) -> io::Result<()> {
        record.generation += 1;
        let bytes = Zeroizing::new(postcard::to_allocvec(&record).map_err(io::Error::other)?);
        let sealed = self.key.seal(ASSOCIATED_DATA, &bytes);
        self.write(COPIES[1 - newest], &sealed)?;
        if let Err(error) = self.write(COPIES[newest], &sealed) {
            tracing::debug!(target: "dtt::topic", %error, "the access list has only one copy");
        }
        Ok(())
    }

    /// `None` if it is missing or damaged. Then the next peer sends it.
    pub(super) fn load_manifest(&self, id: ManifestId) -> io::Result<Option<Manifest>> {
        Ok(Manifest::new(id, self.read(&HEXLOWER.encode(&id.hash[..8]))?))
    }

    pub(super) fn save_manifest(&self, manifest: &Manifest) -> io::Result<()> {
        self.write(&HEXLOWER.encode(&manifest.id.hash[..8]), &manifest.bytes)
    }

    fn read(&self, ending: &str) -> io::Result<Vec<u8>> {
        let file = disk::open_durably(&self.path(ending))?;
        let mut bytes = vec![0; file.len()?.min(MAX_BYTES) as usize];
        file.read(0, &mut bytes)?;
        Ok(bytes)
    }

    fn write(&self, ending: &str, bytes: &[u8]) -> io::Result<()> {
        let file = disk::open_durably(&self.path(ending))?;
        file.write(0, bytes)?;
        file.set_len(bytes.len() as u64)?;
        Ok(file.sync_data()?)
    }

    fn path(&self, ending: &str) -> PathBuf {
        let mut path = self.prefix.clone();
        path.as_mut_os_string().push(format!(".{ending}"));
        path
    }
}
