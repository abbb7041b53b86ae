//! The values of a removed writer. Those that its manifest does not name are voided: a member hides them, and gives them to nobody but the
//! owner, who may still add them to the manifest.

use std::sync::Arc;

use futures_util::{StreamExt, stream};
use iroh::EndpointId;

use super::{
    client::{decode, verify},
    proto::{Machine, take_batch},
    service::Values,
};
use crate::{
    base::ids::PeerId,
    peers::{Control, ResponseBody, StreamError},
    wire::v2::{
        replication::Frame,
        values::{GetVoidedValues, Record, Update},
    },
};

/// While it exists, the table takes no further record of a writer.
pub(crate) struct Frozen {
    values: Arc<Values>,
    author: PeerId,
    /// The writer's records in the table.
    pub(crate) records: Vec<Record>,
}

impl Drop for Frozen {
    fn drop(&mut self) {
        self.values.update(|machine| machine.thaw(&self.author));
    }
}

impl Values {
    /// For the owner, from building a writer's manifest until the removal is installed.
    pub(crate) fn freeze(self: &Arc<Self>, author: PeerId) -> Frozen {
        Frozen { values: self.clone(), author, records: self.update(|machine| machine.freeze(author)) }
    }

    pub(crate) fn list_changed(&self) {
        self.update(|machine| self.review(machine));
    }

    pub(super) fn review(&self, machine: &mut Machine) {
        if let Some(authors) = &self.delivery.gate.authors {
            machine.review(|record| authors.voids(&record.author(), record.bytes()), |record| self.accepts(record));
        }
    }

    pub(super) fn accepts(&self, record: &Record) -> bool {
        self.delivery.gate.authors.as_ref().is_none_or(|authors| authors.accepts(&record.author(), record.bytes()))
    }

    /// Calls `take` with each genuine record of the author that a member, or this node, holds as voided.
    pub(crate) async fn fetch_voided(
        &self,
        control: &Control,
        peer: EndpointId,
        author: PeerId,
        take: impl Fn(&[u8]),
    ) -> Result<(), StreamError> {
        if peer == control.id() {
            for record in &self.voided_of(author) {
                take(record.bytes());
            }
            return Ok(());
        }

        let mut frames = control.call(peer, &GetVoidedValues { author }, None).await?;
        while let Some(frame) = frames.next().await {
            let records = match frame.map(|frame| Update::from_bytes(&frame)) {
                Ok(Some(Update::Records(records))) => decode(records)?,
                Ok(_) => return Err(StreamError::Malformed),
                Err(error) => return Err(error),
            };

            verify(&self.delivery.gate, &records).await?;
            if records.iter().any(|record| record.author() != author) {
                return Err(StreamError::Refused("the removed key has not signed it"));
            }
            for record in &records {
                take(record.bytes());
            }
        }
        Ok(())
    }

    /// The response to [`GetVoidedValues`].
    pub(super) fn serve_voided(&self, peer: EndpointId, author: PeerId) -> ResponseBody {
        if self.delivery.gate.authors.as_ref().is_none_or(|authors| authors.owner() != peer) {
            return stream::iter([None]).boxed();
        }
        let records = self.voided_of(author);
        let mut records = records.iter();
        let batches = std::iter::from_fn(|| Some(take_batch(&mut records)).filter(|batch| !batch.is_empty()));
        stream::iter(Vec::from_iter(batches)).map(|batch| Some(Update::Records(batch).to_bytes().into())).boxed()
    }

    fn voided_of(&self, author: PeerId) -> Vec<Record> {
        self.update(|machine| {
            // The removal may have been installed a moment ago.
            self.review(machine);
            machine.voided().filter(|record| record.author() == author).cloned().collect()
        })
    }
}
