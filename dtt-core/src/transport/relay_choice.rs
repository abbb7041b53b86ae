//! Which of a node's relays iroh probes.
//!
//! iroh makes a QUIC handshake with each relay of its map every 20 to 26 s (iroh 1.4, `run_probe_v4`), which costs 26 MB a day for
//! each. So the map has all relays only while there is a choice to make: at the start, when the home relay fails, and in another network.

use std::{collections::BTreeSet, net::IpAddr, pin::pin, sync::Arc};

use futures_util::{Stream, StreamExt, stream};
use iroh::{Endpoint, RelayConfig, RelayMap, RelayUrl, Watcher};

use super::{relay_list::RelayList, timers};
use crate::base::time::{Instant, timeout_at};

/// The relay map of a node's endpoint.
#[derive(Clone)]
pub(crate) struct RelayChoice {
    all: RelayList,
    /// iroh shares it, and reads it at each round of probes.
    map: RelayMap,
}

/// What a choice depends on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Situation {
    /// The home relay, if the node is connected to it.
    home: Option<RelayUrl>,
    /// Without ports, since behind a symmetric NAT each relay sees another one.
    ips: BTreeSet<IpAddr>,
}

impl RelayChoice {
    pub(super) fn new(all: RelayList) -> Self {
        Self { map: all.map(), all }
    }

    /// The map for a new endpoint of the node.
    pub(crate) fn full_map(&self) -> RelayMap {
        self.restore();
        self.map.clone()
    }

    /// Keeps the map small, and makes iroh choose again as soon as the home relay fails. `left` is told the failed relay once another one
    /// has taken its place.
    pub(super) async fn run(&self, endpoint: impl Fn() -> Option<Endpoint>, left: impl Fn(&RelayUrl)) {
        // Another endpoint may take the place of one whose sockets are lost.
        let endpoints = std::iter::from_fn(|| endpoint().filter(|it| self.all.map().len() > 1 && !it.is_closed()));
        let changes = stream::iter(endpoints).flat_map(|it| it.home_relay_status().or(it.watch_addr()).stream());
        let situations = changes.map(|(status, own)| Situation {
            home: status.iter().find(|relay| relay.is_connected()).map(|relay| relay.url().clone()),
            ips: own.ip_addrs().map(|address| address.ip()).collect(),
        });
        let probe_now = || {
            let change = endpoint().zip(self.map.relays::<Vec<_>>().pop());
            async move {
                if let Some((endpoint, config)) = change {
                    // Any change through the endpoint starts a round of probes.
                    endpoint.insert_relay(config.url.clone(), config).await;
                }
            }
        };
        self.follow(situations, probe_now, left).await;
    }

    async fn follow<F: Future<Output = ()>>(
        &self,
        situations: impl Stream<Item = Situation>,
        probe_now: impl Fn() -> F,
        left: impl Fn(&RelayUrl),
    ) {
        let mut situations = pin!(situations);
        let (mut last, mut failed, mut chosen) = (Situation::default(), None, None);
        loop {
            let next = match &chosen {
                Some((_, at)) => timeout_at(*at, situations.next()).await.ok(),
                None => Some(situations.next().await),
            };
            let now = match next {
                Some(Some(now)) if now == last => continue,
                Some(Some(now)) => now,
                Some(None) => return,
                None => {
                    chosen.take().iter().for_each(|(home, _)| self.keep_only(home));
                    continue;
                }
            };
            self.restore();
            chosen = now.home.clone().map(|home| (home, Instant::now() + timers::RELAY_CHOICE_TIME));
            if let Some(home) = &now.home {
                failed.take().filter(|failed| failed != home).iter().for_each(&left);
            } else if last.home.is_some() {
                failed = last.home;
                probe_now().await;
            }
            last = now;
        }
    }

    fn restore(&self) {
        for config in self.all.configs() {
            self.map.insert(config.url.clone(), config);
        }
    }

    fn keep_only(&self, home: &RelayUrl) {
        for config in self.all.configs().filter(|config| config.url != *home) {
            // To reach a peer at its own home relay, iroh takes the token from the map.
            match config.auth_token {
                Some(_) => self.map.insert(config.url.clone(), without_address_discovery(&config)),
                None => self.map.remove(&config.url),
            };
        }
    }
}

pub(super) fn without_address_discovery(config: &RelayConfig) -> Arc<RelayConfig> {
    let mut config = config.clone();
    config.quic = None;
    Arc::new(config)
}

#[cfg(test)]
mod tests {
    use std::{cell::RefCell, time::Duration};

    use super::*;
    use crate::base::time::sleep;

    #[tokio::test(start_paused = true)]
    async fn all_relays_are_probed_only_while_there_is_a_choice_to_make() {
        let url = |host: &str| format!("https://{host}").parse::<RelayUrl>().unwrap();
        let choice = RelayChoice::new(["a", "b", "c/?token=sesame"].map(url).into_iter().collect());
        let map = choice.full_map();
        let probed = || -> String {
            let relays = map.relays::<Vec<_>>();
            relays.iter().filter(|relay| relay.quic.is_some()).filter_map(|relay| relay.url.host_str()).collect()
        };
        let (changes, mut situations) = tokio::sync::mpsc::unbounded_channel();
        let calls = RefCell::new(Vec::new());
        let follow = choice.follow(
            stream::poll_fn(|cx| situations.poll_recv(cx)),
            || async { calls.borrow_mut().push(format!("probe {}", probed())) },
            |left| calls.borrow_mut().push(format!("left {left}")),
        );
        let script = async {
            for (home, network, seconds, expected) in [
                (None, 1, 600, "abc"),
                (Some("a"), 1, 29, "abc"),
                // Only a port has changed.
                (Some("a"), 1, 2, "a"),
                (Some("a"), 2, 29, "abc"),
                (Some("a"), 2, 600, "a"),
                (None, 2, 600, "abc"),
                (Some("b"), 2, 31, "b"),
                (None, 2, 1, "abc"),
                (Some("b"), 2, 31, "b"),
            ] {
                changes.send(Situation { home: home.map(url), ips: [[192, 0, 2, network].into()].into() }).unwrap();
                sleep(Duration::from_secs(seconds)).await;
                assert_eq!(probed(), expected, "{home:?} in network {network}, after {seconds} s");
                assert_eq!(map.get(&url("c")).unwrap().auth_token.as_deref(), Some("sesame"));
            }
            drop(changes);
        };
        tokio::join!(follow, script);
        assert_eq!(*calls.borrow(), ["probe abc", "left https://a/", "probe abc"]);
        assert_eq!(choice.full_map(), choice.all.map());
    }
}
