//! Both ends of the HTTP gateway, by which a node without UDP uses the DHT. It passes signed items with sealed values, and has no secret.
//! `docs/languages/browser.md` has the requests. The `dtt` command is the HTTP server.

use std::{
    sync::{Mutex, OnceLock, atomic::Ordering},
    time::Duration,
};

use data_encoding::HEXLOWER;
use mainline::MutableItem;

use super::{
    client::Dht,
    lookups::{Found, Lookup},
    proto::{Effort, Item, Place, Urgency},
};
use crate::{
    base::{
        error::{Error, Result},
        platform,
        sync::Unpoisoned,
        time::timeout,
    },
    wire::gateway::{Signed, decode, encode},
};

/// Items in a response.
const MAX_ITEMS: usize = 32;
/// BEP 44's limit.
const MAX_SALT: usize = 64;

static URL: OnceLock<String> = OnceLock::new();
/// How the last lookup and the last store have ended. A proxy may pass only one of the two.
static LAST_LOOKUP: Outcome = Mutex::new(None);
static LAST_STORE: Outcome = Mutex::new(None);

type Outcome = Mutex<Option<Result<(), String>>>;

/// Names the gateway for all nodes of this process. Only the first call counts.
pub fn set_url(url: &str) {
    URL.get_or_init(|| url.trim_end_matches('/').to_owned());
}

/// Why a page cannot rely on its lookups or stores. A node with UDP has no gateway, and so no fault.
pub(crate) fn fault() -> Option<String> {
    match [&LAST_LOOKUP, &LAST_STORE].map(|last| last.lock().unpoisoned().clone()) {
        [Some(Err(fault)), _] | [_, Some(Err(fault))] => Some(fault),
        [None, _] => URL.get().map(|url| format!("the gateway {url} has not answered a lookup yet")),
        _ => None,
    }
}

/// The body of the response to a GET.
pub async fn get(dht: &Dht, key: [u8; 32], salt: Vec<u8>) -> Result<Vec<u8>> {
    let mut lookup = Lookup::new(dht, place(key, salt)?, Urgency::Lonely, Effort::Full);
    let mut items = Vec::new();
    while let Some(item) = lookup.next().await.map(signed) {
        if items.len() < MAX_ITEMS && !items.contains(&item) {
            items.push(item);
        }
    }

    // Only a lookup that has come to its end shows that a slot is empty.
    match (lookup.timed_out, lookup.end()) {
        _ if !items.is_empty() => Ok(encode(&items)),
        (true, _) => Err(Error::Timeout { what: "dht lookup", after: dht.config.get_timeout() }),
        (false, true) => Ok(Vec::new()),
        (false, false) => Err(Error::Dht { operation: "lookup", reason: "no DHT node answered".into() }),
    }
}

/// Stores the item in the body of a PUT.
pub async fn put(dht: &Dht, key: [u8; 32], salt: Vec<u8>, cas: Option<i64>, body: &[u8]) -> Result<()> {
    let place = place(key, salt)?;
    let [Item { seq, value, signature, .. }] = &verified(&place, body)[..] else {
        return Err(Error::argument("item", "it is malformed, or the key has not signed it"));
    };
    let salt = Some(&place.salt[..]).filter(|salt| !salt.is_empty());
    dht.store(MutableItem::new_signed_unchecked(key, *signature, value, *seq, salt), cas, Urgency::First, drop).await
}

impl Dht {
    pub(super) async fn lookup_by_gateway(self, place: Place) -> Vec<Found> {
        let counters = &self.shared.counters;
        counters.lookups.add(1);
        let items = self.request(&place, None, None, self.config.get_timeout()).await;
        let answered = items.is_ok();
        counters.answered.add(answered.into());
        counters.answers.store(answered, Ordering::Relaxed);
        items
            .into_iter()
            .flatten()
            .map(|item| Found::Value(item.value, item.seq))
            .chain([Found::End { answered }])
            .collect()
    }

    pub(super) async fn store_by_gateway(&self, item: Item, salt: Vec<u8>, cas: Option<i64>) -> Result<()> {
        let place = Place { key: item.key, salt };
        let body = encode(&[signed(item)]);
        let stored = self.request(&place, cas, Some(body), self.config.put_timeout()).await;
        stored.map_err(|reason| Error::Dht { operation: "store", reason })?;
        self.shared.counters.stored.add(1);
        Ok(())
    }

    async fn request(
        &self,
        place: &Place,
        cas: Option<i64>,
        body: Option<Vec<u8>>,
        limit: Duration,
    ) -> Result<Vec<Item>, String> {
        let last = if body.is_some() { &LAST_STORE } else { &LAST_LOOKUP };
        let cas = cas.map(|cas| format!("&cas={cas}")).unwrap_or_default();
        let path = format!("/v1/items/{}?salt={}{cas}", HEXLOWER.encode(&place.key), HEXLOWER.encode(&place.salt));

        let result = match URL.get() {
            // The gateway itself may take the whole limit.
            Some(url) => timeout(limit.saturating_mul(2), platform::http(url.clone() + &path, body))
                .await
                .unwrap_or_else(|_| Err("it does not answer".into()))
                .and_then(|body| match verified(place, &body) {
                    items if items.is_empty() && !body.is_empty() => {
                        Err("its answer has no item that the slot's key has signed".into())
                    }
                    items => Ok(items),
                })
                .map_err(|reason| format!("the gateway {url} cannot be used: {reason}")),
            None => {
                Err("no gateway is set, so this page finds only the members that a ticket names with their relay"
                    .into())
            }
        };

        *last.lock().unpoisoned() = Some(result.as_ref().map(drop).map_err(String::clone));
        if result.is_ok() {
            self.shared.counters.success();
        }
        result
    }
}

fn place(key: [u8; 32], salt: Vec<u8>) -> Result<Place> {
    match salt.len() {
        0..=MAX_SALT => Ok(Place { key, salt }),
        bytes => Err(Error::argument("salt", format!("{bytes} bytes, the limit is {MAX_SALT}"))),
    }
}

fn signed(Item { seq, value, signature, .. }: Item) -> Signed {
    Signed { signature, seq, value }
}

/// Neither end trusts the other.
fn verified(place: &Place, body: &[u8]) -> Vec<Item> {
    let item = |Signed { signature, seq, value }| Item { key: place.key, seq, value, signature };
    decode(body).take(MAX_ITEMS).map(item).filter(|item| item.is_signed(&place.salt)).collect()
}
