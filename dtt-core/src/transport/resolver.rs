//! Resolves the names of relays and address services, by the system's name servers alone.
//!
//! iroh's default resolver falls back to Cloudflare, Google and Quad9. It has to on iOS, and on Android without a `Context`, where it
//! cannot learn the system's name servers. There, this one calls `getaddrinfo`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, ToSocketAddrs};

use futures_util::{FutureExt, future::BoxFuture};
use iroh::dns::{BoxIter, DNS_TIMEOUT, DnsError, DnsResolver, Resolver, TxtRecordData};
use tokio::sync::oneshot;

use crate::base::task;

type Lookup<T> = BoxFuture<'static, Result<BoxIter<T>, DnsError>>;

#[derive(Debug)]
struct SystemResolver(DnsResolver);

pub(super) fn system_resolver() -> DnsResolver {
    DnsResolver::custom(SystemResolver::new())
}

impl SystemResolver {
    fn new() -> Self {
        Self(DnsResolver::builder().with_system_defaults().disable_fallback().build())
    }
}

impl Resolver for SystemResolver {
    fn lookup_ipv4(&self, host: String) -> Lookup<Ipv4Addr> {
        let resolver = self.0.clone();
        let ipv4 = |ip| if let IpAddr::V4(ip) = ip { Some(ip) } else { None };
        async move {
            or_getaddrinfo(resolver.lookup_ipv4(host.clone(), DNS_TIMEOUT).await.map(Vec::from_iter), host, ipv4).await
        }
        .boxed()
    }

    fn lookup_ipv6(&self, host: String) -> Lookup<Ipv6Addr> {
        let resolver = self.0.clone();
        let ipv6 = |ip| if let IpAddr::V6(ip) = ip { Some(ip) } else { None };
        async move {
            or_getaddrinfo(resolver.lookup_ipv6(host.clone(), DNS_TIMEOUT).await.map(Vec::from_iter), host, ipv6).await
        }
        .boxed()
    }

    /// It fails without name servers. The address service has the same records over HTTPS.
    fn lookup_txt(&self, host: String) -> Lookup<TxtRecordData> {
        let resolver = self.0.clone();
        async move {
            let records = Vec::from_iter(resolver.lookup_txt(host, DNS_TIMEOUT).await?);
            Ok(Box::new(records.into_iter()) as BoxIter<_>)
        }
        .boxed()
    }

    fn clear_cache(&self) {
        self.0.clear_cache();
    }

    fn reset(&self) -> Box<dyn Resolver> {
        Box::new(Self::new())
    }
}

async fn or_getaddrinfo<T: 'static>(
    found: Result<Vec<IpAddr>, DnsError>,
    host: String,
    of_family: fn(IpAddr) -> Option<T>,
) -> Result<BoxIter<T>, DnsError> {
    let found = match found {
        Err(error) if lacks_name_servers(&error) => getaddrinfo(host).await.ok_or(error)?,
        found => found?,
    };
    Ok(Box::new(found.into_iter().filter_map(of_family)))
}

fn lacks_name_servers(error: &DnsError) -> bool {
    let DnsError::Resolve { source, .. } = error else { return false };
    matches!(source.downcast_ref(), Some(n0_dns_resolver::Error::NoNameservers { .. }))
}

/// On a thread of its own, since the call cannot be canceled and a runtime waits for its blocking tasks.
async fn getaddrinfo(host: String) -> Option<Vec<IpAddr>> {
    let (sender, found) = oneshot::channel();
    task::spawn_thread("dtt-resolve", move || drop(sender.send((host.as_str(), 0).to_socket_addrs()))).ok()?;
    let log = |error: &std::io::Error| tracing::debug!(target: "dtt::node", %error, "cannot resolve a name");
    Some(found.await.ok()?.inspect_err(log).ok()?.map(|address| address.ip()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn without_name_servers_the_system_is_asked() {
        // `getaddrinfo` answers this without a query.
        let (without, name) = (DnsResolver::builder().disable_fallback().build(), "192.0.2.1");
        assert!(without.lookup_ipv4(name, DNS_TIMEOUT).await.is_err());
        let resolver = SystemResolver(without);
        assert_eq!(Vec::from_iter(resolver.lookup_ipv4(name.into()).await.unwrap()), [Ipv4Addr::new(192, 0, 2, 1)]);
        assert_eq!(resolver.lookup_ipv6(name.into()).await.unwrap().count(), 0);
    }
}
