//! A page has no multicast DNS. The option `lan` is refused, so no value of these types exists.

use iroh::EndpointAddr;

use super::endpoint::SharedEndpoint;
use crate::{
    base::mode::NodeMode,
    wire::{LanKey, v2::Period},
};

#[derive(Debug, Clone)]
pub(crate) enum Lan {}

#[derive(Debug)]
pub(crate) enum Nearby {}

impl Lan {
    pub(crate) fn new(_: NodeMode) -> Self {
        unreachable!("the option lan was refused")
    }

    pub(crate) fn watch(&self, _: impl Fn(Period) -> LanKey) -> Nearby {
        match *self {}
    }

    pub(crate) fn refresh(&self) {}

    pub(crate) async fn run(self, _: SharedEndpoint) {}
}

impl Nearby {
    pub(crate) async fn next(&self) -> Option<EndpointAddr> {
        match *self {}
    }

    pub(crate) fn seen(&self) -> Vec<EndpointAddr> {
        match *self {}
    }

    pub(crate) fn has_seen_any_node(&self) -> bool {
        match *self {}
    }

    pub(crate) fn close(&self) {}
}
