//! One reader of the member list's changes.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use super::proto::Member;
use crate::{base::ids::PeerId, events::Queue};

pub(super) type List = BTreeMap<PeerId, Member>;

#[derive(Debug)]
pub(crate) struct Subscriber {
    pub(super) queue: Arc<Queue>,
    pub(super) capacity: usize,
    /// The list as its queue has it. Locked before the members.
    pub(super) reported: Mutex<List>,
}
