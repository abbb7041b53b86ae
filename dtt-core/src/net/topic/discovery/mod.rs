//! How a topic finds members: records in the DHT (`slots`, `store`, `own_address`), dials (`connector`, `reunion`), and why nobody
//! was found (`search`, `other_slots`, `machine`, `why_alone`).

pub(super) mod connector;
pub(super) mod machine;
pub(super) mod other_slots;
pub(super) mod own_address;
pub(super) mod reunion;
pub(super) mod search;
pub(super) mod slots;
pub(super) mod store;
pub(super) mod why_alone;
