//! The services in which an endpoint looks its peers up.

use std::sync::Arc;

use futures_util::{StreamExt, stream};
use iroh::{
    Endpoint, EndpointAddr, EndpointId, TransportAddr,
    address_lookup::{AddressLookup, AddressLookupBuilder, AddressLookupBuilderError, EndpointData, Error, Item},
};

use super::{AddressBook, relay_choice::RelayChoice};
use crate::base::platform::LookupStream;

/// A lookup service, and the node's relays. The service gets no relay's token. A node without relays hears of none from it, since an
/// endpoint connects to any relay that a peer names.
#[derive(Debug)]
pub(crate) struct Lookup<T>(pub(crate) T, pub(crate) RelayChoice);

/// The same for a service that is built with the endpoint.
#[derive(Debug)]
pub(crate) struct BuildLookup<T>(pub(crate) T, pub(crate) RelayChoice);

impl<T: AddressLookup> AddressLookup for Lookup<T> {
    fn publish(&self, data: &EndpointData) {
        self.0.publish(&with_addresses(data, |address| Some(self.1.own_relays().for_services(address))));
    }

    fn resolve(&self, id: EndpointId) -> Option<LookupStream<'static, Result<Item, Error>>> {
        if self.1.own_relays().is_probe_key(&id) {
            return None;
        }
        let found = self.0.resolve(id)?;
        let relays = self.1.clone();
        Some(Box::pin(found.map(move |item| item.map(|item| for_iroh(&item, &relays)))))
    }
}

impl<T: AddressLookupBuilder> AddressLookupBuilder for BuildLookup<T> {
    fn into_address_lookup(self, endpoint: &Endpoint) -> Result<impl AddressLookup, AddressLookupBuilderError> {
        let relays = self.1;
        self.0.into_address_lookup(endpoint).map(|service| Lookup(service, relays))
    }
}

/// Stands in for the address service on a node with relays of its own. A peer without a known relay most likely uses one of them.
/// Its IP addresses may be out of reach, as in a ticket that it has made before it had a home relay.
#[derive(Debug)]
pub(crate) struct AtOwnRelays(pub(crate) Arc<AddressBook>, pub(crate) RelayChoice);

impl AddressLookup for AtOwnRelays {
    fn resolve(&self, id: EndpointId) -> Option<LookupStream<'static, Result<Item, Error>>> {
        let Self(book, relays) = self;
        if book.addresses(id).iter().any(TransportAddr::is_relay) {
            return None;
        }
        let addresses = relays.own_relays().configs().map(|relay| TransportAddr::Relay(relay.url.clone()));
        let item = Item::new(EndpointAddr::from_parts(id, addresses).into(), "own relays", None);
        Some(Box::pin(stream::iter([Ok(item)])))
    }
}

fn for_iroh(item: &Item, choice: &RelayChoice) -> Item {
    let relays = choice.own_relays();
    let mut info = item.endpoint_info().clone();
    let usable = |address: TransportAddr| (!address.is_relay() || !relays.is_empty()).then(|| relays.for_iroh(address));
    info.data = with_addresses(&info.data, usable);
    for url in info.data.relay_urls() {
        choice.prepare_dial_through(url);
    }
    Item::new(info, item.provenance(), item.last_updated())
}

fn with_addresses(data: &EndpointData, change: impl Fn(TransportAddr) -> Option<TransportAddr>) -> EndpointData {
    let mut changed = EndpointData::new(data.addrs().cloned().filter_map(change).collect());
    changed.set_user_data(data.user_data().cloned());
    changed
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use iroh::{EndpointAddr, RelayUrl, address_lookup::memory::MemoryLookup};

    use super::*;
    use crate::transport::relay_list::RelayList;

    fn url(query: &str) -> RelayUrl {
        format!("https://relay.example/{query}").parse().unwrap()
    }

    #[tokio::test]
    async fn a_node_hears_of_its_relay_without_the_token_and_of_none_if_it_has_none() {
        let id = iroh::SecretKey::from_bytes(&[1; 32]).public();
        let direct = EndpointAddr::new(id).with_ip_addr(([192, 0, 2, 1], 4433).into());
        let known = MemoryLookup::new();
        known.add_endpoint_info(direct.clone().with_relay_url(url("?token=sesame")));
        for (own, heard) in [(Some(url("?token=sesame")), direct.clone().with_relay_url(url(""))), (None, direct)] {
            let found: Vec<_> =
                Lookup(known.clone(), RelayChoice::new(RelayList::from_iter(own))).resolve(id).unwrap().collect().await;
            assert_eq!(found.into_iter().map(|item| item.unwrap().into_endpoint_addr()).collect::<Vec<_>>(), [heard]);
        }
    }

    #[test]
    fn a_peer_is_tried_at_the_own_relays_unless_its_relay_is_known() {
        let id = iroh::SecretKey::from_bytes(&[1; 32]).public();
        let direct = EndpointAddr::new(id).with_ip_addr(([192, 0, 2, 1], 4433).into());
        let relayed = direct.clone().with_relay_url(url(""));
        for (known, is_tried) in [(EndpointAddr::new(id), true), (direct, true), (relayed, false)] {
            let book = Arc::new(AddressBook::new());
            book.add(known);
            let lookup = AtOwnRelays(book, RelayChoice::new(RelayList::from_iter([url("")])));
            assert_eq!(lookup.resolve(id).is_some(), is_tried);
        }
    }

    #[test]
    fn a_service_gets_no_token() {
        #[derive(Debug, Default)]
        struct Service(Mutex<Vec<RelayUrl>>);
        impl AddressLookup for Service {
            fn publish(&self, data: &EndpointData) {
                self.0.lock().unwrap().extend(data.relay_urls().cloned());
            }
        }
        let service = Arc::new(Service::default());
        let own = EndpointData::new(vec![TransportAddr::Relay(url("?token=sésame"))]);
        Lookup(service.clone(), RelayChoice::new(RelayList::default())).publish(&own);
        assert_eq!(*service.0.lock().unwrap(), [url("")]);
    }

    #[test]
    fn a_probe_of_the_home_relay_asks_no_service() {
        let relays = RelayList::from_iter([url("?token=sesame")]);
        let key = relays.probe_key(&url("")).unwrap();
        let known = MemoryLookup::new();
        known.add_endpoint_info(EndpointAddr::new(key).with_relay_url(url("")));
        assert!(known.resolve(key).is_some());
        assert!(Lookup(known, RelayChoice::new(relays)).resolve(key).is_none());
    }
}
