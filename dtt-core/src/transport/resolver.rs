//! Resolves the names of relays and address services with `getaddrinfo`, as other programs on the machine do.
//!
//! iroh's own resolver sends plain queries to the name servers that it found at its start. It misses later changes of `resolv.conf`,
//! link-local name servers, a VPN's split DNS and the system's encrypted DNS, and it falls back to public name servers.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, ToSocketAddrs},
    num::NonZeroUsize,
    sync::{Arc, Mutex},
};

use futures_util::{FutureExt, future::BoxFuture};
use iroh::dns::{BoxIter, DNS_TIMEOUT, DnsError, DnsResolver, Resolver, TxtRecordData};
use lru::LruCache;
use tokio::sync::{Notify, watch};

use super::timers;
use crate::base::{
    sync::Unpoisoned,
    task,
    time::{Instant, timeout},
};

/// Names whose last answer is kept. Peers can name any number of relays.
const MAX_NAMES: NonZeroUsize = NonZeroUsize::new(64).unwrap();

type Lookup<T> = BoxFuture<'static, Result<BoxIter<T>, DnsError>>;
/// The addresses of a name, or why it has none.
type Answer = Result<Vec<IpAddr>, String>;
/// Starts a query for a name, and passes its answer to the callback.
type StartQuery = Arc<dyn Fn(String, Box<dyn FnOnce(Answer) + Send>) -> io::Result<()> + Send + Sync>;

/// What is known of a name.
#[derive(Debug, Default)]
struct Name {
    /// The last answer.
    answer: Option<Answer>,
    /// When the last query began.
    asked_at: Option<Instant>,
    is_pending: bool,
}

impl Name {
    fn keeps_callers_waiting(&self) -> bool {
        let is_slow = self.asked_at.is_some_and(|at| at.elapsed() > timers::STALE_ANSWER_AFTER);
        is_slow && !matches!(self.answer, Some(Ok(_)))
    }
}

/// iroh gives up a lookup after 3 s, and the system takes 5 s to pass over a dead name server. So a query outlives its callers, and its
/// answer serves later callers while the next query is slow (RFC 8767).
#[derive(Clone)]
struct SystemResolver {
    names: Arc<Mutex<LruCache<String, watch::Sender<Name>>>>,
    start_query: StartQuery,
    /// Notified when a slow query has found the first addresses of a name. Its callers may have given up.
    late_answer: Arc<Notify>,
}

impl std::fmt::Debug for SystemResolver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SystemResolver")
    }
}

pub(super) fn system_resolver(late_answer: Arc<Notify>) -> DnsResolver {
    DnsResolver::custom(SystemResolver::new(Arc::new(getaddrinfo), late_answer))
}

/// On a thread of its own, since the call cannot be canceled and a runtime waits for its blocking tasks.
fn getaddrinfo(host: String, done: Box<dyn FnOnce(Answer) + Send>) -> io::Result<()> {
    task::spawn_thread("dtt-resolve", move || match (host.as_str(), 0).to_socket_addrs() {
        Ok(found) => done(Ok(found.map(|address| address.ip()).collect())),
        Err(error) => done(Err(error.to_string())),
    })
}

impl SystemResolver {
    fn new(start_query: StartQuery, late_answer: Arc<Notify>) -> Self {
        Self { names: Arc::new(Mutex::new(LruCache::sparse(MAX_NAMES))), start_query, late_answer }
    }

    async fn resolve(&self, host: String) -> Answer {
        let name = self.names.lock().unpoisoned().get_or_insert(host.clone(), Default::default).clone();
        self.refresh(host, &name);
        let mut changes = name.subscribe();
        let has_addresses = matches!(name.borrow().answer, Some(Ok(_)));
        let answered = async { changes.wait_for(|name| !name.is_pending).await.is_ok() };
        if has_addresses {
            let _ = timeout(timers::STALE_ANSWER_AFTER, answered).await;
        } else {
            answered.await;
        }
        name.borrow().answer.clone().unwrap_or(Ok(Vec::new()))
    }

    /// Starts a query, unless one is pending or has just found addresses.
    fn refresh(&self, host: String, name: &watch::Sender<Name>) {
        let is_due = name.send_if_modified(|name| {
            let is_recent = name.asked_at.is_some_and(|at| at.elapsed() < timers::NAME_TTL);
            let has_fresh_answer = is_recent && matches!(name.answer, Some(Ok(_)));
            if name.is_pending || has_fresh_answer {
                return false;
            }
            name.is_pending = true;
            name.asked_at = Some(Instant::now());
            true
        });
        if !is_due {
            return;
        }

        let asked = name.clone();
        let late_answer = self.late_answer.clone();
        let done = move |answer: Answer| {
            let is_late = answer.is_ok() && asked.borrow().keeps_callers_waiting();
            complete(&asked, answer);
            if is_late {
                late_answer.notify_one();
            }
        };
        if let Err(error) = (self.start_query)(host, Box::new(done)) {
            complete(name, Err(error.to_string()));
        }
    }

    fn lookup<T: Send + 'static>(&self, host: String, of_family: fn(IpAddr) -> Option<T>) -> Lookup<T> {
        let resolver = self.clone();
        async move {
            match resolver.resolve(host).await {
                Ok(found) => Ok(Box::new(found.into_iter().filter_map(of_family)) as BoxIter<T>),
                Err(reason) => Err(DnsError::Resolve { source: reason.into(), meta: Default::default() }),
            }
        }
        .boxed()
    }
}

fn complete(name: &watch::Sender<Name>, answer: Answer) {
    name.send_modify(|name| {
        name.answer = Some(answer);
        name.is_pending = false;
    });
}

impl Resolver for SystemResolver {
    fn lookup_ipv4(&self, host: String) -> Lookup<Ipv4Addr> {
        self.lookup(host, |ip| if let IpAddr::V4(ip) = ip { Some(ip) } else { None })
    }

    fn lookup_ipv6(&self, host: String) -> Lookup<Ipv6Addr> {
        self.lookup(host, |ip| if let IpAddr::V6(ip) = ip { Some(ip) } else { None })
    }

    /// `getaddrinfo` has no TXT records, so this sends a plain query. The node never calls it: only a program does, on `Node::endpoint`.
    fn lookup_txt(&self, host: String) -> Lookup<TxtRecordData> {
        async move {
            let resolver = DnsResolver::builder().with_system_defaults().disable_fallback().build();
            let records = Vec::from_iter(resolver.lookup_txt(host, DNS_TIMEOUT).await?);
            Ok(Box::new(records.into_iter()) as BoxIter<_>)
        }
        .boxed()
    }

    fn clear_cache(&self) {
        self.names.lock().unpoisoned().clear();
    }

    fn reset(&self) -> Box<dyn Resolver> {
        Box::new(Self::new(self.start_query.clone(), self.late_answer.clone()))
    }
}

#[cfg(test)]
mod tests {
    use std::{
        sync::atomic::{AtomicU8, Ordering},
        time::Duration,
    };

    use super::*;
    use crate::base::time::sleep;

    /// A system that answers its nth query with 192.0.2.n after this delay. The query with the number `fails` finds nothing.
    fn resolver(delay: Duration, fails: u8, late_answer: Arc<Notify>) -> DnsResolver {
        let queries = AtomicU8::new(0);
        let start_query = move |_: String, done: Box<dyn FnOnce(Answer) + Send>| {
            let number = queries.fetch_add(1, Ordering::Relaxed) + 1;
            tokio::spawn(async move {
                sleep(delay).await;
                done(if number == fails { Err("unknown".into()) } else { Ok(vec![[192, 0, 2, number].into()]) });
            });
            Ok(())
        };
        DnsResolver::custom(SystemResolver::new(Arc::new(start_query), late_answer))
    }

    /// The number of the query whose answer iroh gets.
    async fn query_number(resolver: &DnsResolver) -> Option<u8> {
        match resolver.lookup_ipv4_ipv6("relay.test", DNS_TIMEOUT).await.ok()?.next()? {
            IpAddr::V4(ip) => Some(ip.octets()[3]),
            IpAddr::V6(ip) => panic!("{ip}"),
        }
    }

    #[tokio::test]
    async fn addresses_come_from_getaddrinfo() {
        // `getaddrinfo` answers this without a query.
        let resolver = system_resolver(Arc::default());
        let found = resolver.lookup_ipv4_ipv6("192.0.2.1", Duration::from_secs(600)).await.unwrap();
        assert_eq!(Vec::from_iter(found), [Ipv4Addr::new(192, 0, 2, 1)]);
    }

    #[tokio::test(start_paused = true)]
    async fn lookups_share_a_query_and_see_a_changed_answer_soon() {
        let resolver = resolver(Duration::from_millis(20), 2, Arc::default());
        assert_eq!(query_number(&resolver).await, Some(1));
        assert_eq!(query_number(&resolver).await, Some(1));
        sleep(timers::NAME_TTL).await;
        assert_eq!(query_number(&resolver).await, None);
        assert_eq!(query_number(&resolver).await, Some(3), "a failure is not cached");
        resolver.reset();
        assert_eq!(query_number(&resolver).await, Some(4), "another network has other answers");
    }

    #[tokio::test(start_paused = true)]
    async fn a_system_that_is_slower_than_irohs_timeout_still_resolves() {
        let resolver = resolver(Duration::from_secs(5), 0, Arc::default());
        assert_eq!(query_number(&resolver).await, None);
        for earlier_query in 1..4 {
            sleep(Duration::from_secs(25)).await;
            assert_eq!(query_number(&resolver).await, Some(earlier_query));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_slow_query_that_finds_the_first_addresses_is_announced() {
        for (milliseconds, expected) in [(20, [false; 3]), (5000, [false, true, false])] {
            let late_answer = Arc::new(Notify::new());
            let resolver = resolver(Duration::from_millis(milliseconds), 1, late_answer.clone());
            for is_announced in expected {
                query_number(&resolver).await;
                assert_eq!(timeout(Duration::from_secs(9), late_answer.notified()).await.is_ok(), is_announced);
            }
        }
    }
}
