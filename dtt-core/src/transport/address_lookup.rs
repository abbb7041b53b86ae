//! The services in which an endpoint looks its peers up.

use futures_util::StreamExt;
use iroh::{
    Endpoint, EndpointId,
    address_lookup::{AddressLookup, AddressLookupBuilder, AddressLookupBuilderError, EndpointData, Error, Item},
};

use crate::base::platform::LookupStream;

/// A lookup service, and whether the node uses relays. If not, relay URLs are filtered out, since an endpoint connects
/// to any relay that a peer names.
#[derive(Debug)]
pub(crate) struct Lookup<T>(pub(crate) T, pub(crate) bool);

/// The same for a service that is built with the endpoint.
#[derive(Debug)]
pub(crate) struct BuildLookup<T>(pub(crate) T, pub(crate) bool);

impl<T: AddressLookup> AddressLookup for Lookup<T> {
    fn publish(&self, data: &EndpointData) {
        self.0.publish(data);
    }

    fn resolve(&self, id: EndpointId) -> Option<LookupStream<'static, Result<Item, Error>>> {
        let (found, has_relays) = (self.0.resolve(id)?, self.1);
        Some(Box::pin(found.map(move |item| item.map(|item| if has_relays { item } else { without_relays(&item) }))))
    }
}

impl<T: AddressLookupBuilder> AddressLookupBuilder for BuildLookup<T> {
    fn into_address_lookup(self, endpoint: &Endpoint) -> Result<impl AddressLookup, AddressLookupBuilderError> {
        let has_relays = self.1;
        self.0.into_address_lookup(endpoint).map(|service| Lookup(service, has_relays))
    }
}

fn without_relays(item: &Item) -> Item {
    let mut info = item.endpoint_info().clone();
    info.data.clear_relay_urls();
    Item::new(info, item.provenance(), item.last_updated())
}

#[cfg(test)]
mod tests {
    use iroh::{EndpointAddr, address_lookup::memory::MemoryLookup};

    use super::*;

    #[tokio::test]
    async fn a_node_without_relays_hears_of_none() {
        let id = iroh::SecretKey::from_bytes(&[1; 32]).public();
        let direct = EndpointAddr::new(id).with_ip_addr(([192, 0, 2, 1], 4433).into());
        let all = direct.clone().with_relay_url("https://relay.example/".parse().unwrap());
        let known = MemoryLookup::new();
        known.add_endpoint_info(all.clone());
        for (has_relays, heard) in [(true, all), (false, direct)] {
            let found: Vec<_> = Lookup(known.clone(), has_relays).resolve(id).unwrap().collect().await;
            assert_eq!(found.into_iter().map(|item| item.unwrap().into_endpoint_addr()).collect::<Vec<_>>(), [heard]);
        }
    }
}
