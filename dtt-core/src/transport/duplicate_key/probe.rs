//! Both sides of the probe for a duplicate key.

use std::net::SocketAddr;

use iroh::{
    Endpoint, EndpointAddr, RelayMap, RelayMode, SecretKey, Signature, TransportAddr,
    endpoint::{Connection, PortmapperConfig},
};

use crate::{
    base::time::timeout,
    transport::{platform, relay::RelayAccess, relay_choice::without_address_discovery, timers, transport_config},
};

/// The protocol's name in the handshake (ALPN).
pub(crate) const ALPN: &[u8] = b"dtt/key/1";
const INSTANCE_ID_LEN: usize = 16;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// A random id that distinguishes processes with the same key.
pub(crate) type InstanceId = [u8; INSTANCE_ID_LEN];

/// An endpoint for one probe, with a temporary key. It uses the node's interfaces, and only those relays that are among the `targets`.
pub(super) async fn prober(
    access: &RelayAccess,
    bind_addresses: &[SocketAddr],
    targets: &[TransportAddr],
) -> Result<Endpoint> {
    let relays = access.list.configs().filter(|relay| targets.contains(&TransportAddr::Relay(relay.url.clone())));
    let relays: RelayMap = relays.map(|relay| without_address_discovery(&relay)).collect();
    let relays = if relays.is_empty() { RelayMode::Disabled } else { RelayMode::Custom(relays) };
    let builder = access.endpoint_builder()?.relay_mode(relays).portmapper_config(PortmapperConfig::Disabled);
    let builder = builder.transport_config(transport_config());

    let mut addresses = bind_addresses.to_vec();
    for address in &mut addresses {
        address.set_port(0);
    }
    Ok(platform::bind_to(builder, &addresses)?.bind().await?)
}

/// Returns the instance id of the process with this key at one of the addresses.
pub(crate) async fn ask(
    prober: &Endpoint,
    key: &SecretKey,
    own: &InstanceId,
    addresses: Vec<TransportAddr>,
) -> Result<InstanceId> {
    let exchange = async {
        let me = EndpointAddr::from_parts(key.public(), addresses);
        let connection = prober.connect(me, ALPN).await?;
        let (mut send, mut receive) = connection.open_bi().await?;
        send.write_all(own).await?;
        send.write_all(&key.sign(&to_sign(&connection, own)?).to_bytes()).await?;
        send.finish()?;
        let mut instance = [0; INSTANCE_ID_LEN];
        receive.read_exact(&mut instance).await?;
        connection.close(0u32.into(), b"asked");
        Ok(instance)
    };
    timeout(timers::KEY_PROBE_TIMEOUT, exchange).await?
}

/// The other side of [`ask`]. Returns the prober's instance id, if it has the key.
pub(crate) async fn respond(connection: &Connection, key: &SecretKey, own: &InstanceId) -> Result<InstanceId> {
    let exchange = async {
        let (mut send, mut receive) = connection.accept_bi().await?;
        let mut instance = [0; INSTANCE_ID_LEN];
        let mut signature = [0; Signature::LENGTH];
        receive.read_exact(&mut instance).await?;
        receive.read_exact(&mut signature).await?;
        let signed = to_sign(connection, &instance)?;
        key.public().verify(&signed, &Signature::from_bytes(&signature))?;
        send.write_all(own).await?;
        send.finish()?;
        Ok(instance)
    };
    timeout(timers::KEY_PROBE_TIMEOUT, exchange).await?
}

/// The bytes that prove the key on this connection and on no other.
fn to_sign(connection: &Connection, instance: &InstanceId) -> Result<Vec<u8>> {
    let mut secret = [0; 32];
    connection.export_keying_material(&mut secret, ALPN, instance).map_err(|_| "the connection exports no secret")?;
    Ok([ALPN, &secret, instance].concat())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use iroh::RelayUrl;
    use tokio::{
        io::{AsyncBufReadExt, BufReader},
        net::TcpListener,
    };

    use super::*;
    use crate::transport::relay_list::RelayList;

    #[tokio::test]
    async fn a_prober_has_the_nodes_proxy_and_ca_file() {
        let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let relay: RelayUrl = "https://127.0.0.1:1".parse().unwrap();
        let (url, list) = (format!("http://{}", proxy.local_addr().unwrap()), RelayList::from_iter([relay.clone()]));
        let (bind, targets) = ([([127, 0, 0, 1], 0).into()], [TransportAddr::Relay(relay)]);

        let access = RelayAccess::new(list.clone(), Some(&url), Some("no such file".into()));
        assert!(prober(&access, &bind, &targets).await.unwrap_err().to_string().starts_with("ca_file: "));

        let endpoint = prober(&RelayAccess::new(list, Some(&url), None), &bind, &targets).await.unwrap();
        let (client, _) = timeout(Duration::from_secs(120), proxy.accept()).await.unwrap().unwrap();
        let request = BufReader::new(client).lines().next_line().await.unwrap().unwrap();
        assert!(request.contains("127.0.0.1"), "{request}");
        endpoint.close().await;
    }
}
