//! The DHT's messages (BEP 5, 32, 43 and 44) that a read-only node and a testnet's bootstrap server need.

use std::{
    collections::HashMap,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

use ed25519_dalek::{Signature, VerifyingKey};
use serde_bencode::value::Value;

use super::id::{Id, is_local};

/// The size of a packet that is read. Larger ones are cut off, and then are no messages.
pub const MAX_PACKET: usize = 2048;
/// The largest value of an item, as its bencoded bytes count (BEP 44).
const MAX_VALUE: usize = 1000;
/// A store repeats the node's token. A longer one could make it too large for one packet.
const MAX_TOKEN: usize = 64;
/// Messages have dictionaries in a dictionary, and lists in these. The decoder would follow deeper ones until its stack ends.
const MAX_DEPTH: usize = 8;
/// Nodes that are taken from one answer. Most nodes name 8, and some 20.
const MAX_NAMED: usize = 20;
/// The version prefix of the crate mainline, whose nodes have no rate limit.
const UNLIMITED_VERSION: &[u8] = b"RS";

type Dict = HashMap<Vec<u8>, Value>;

/// A mutable item (BEP 44).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Item {
    /// The key that signs it.
    pub key: [u8; 32],
    /// Its sequence number.
    pub seq: i64,
    /// Its value.
    pub value: Box<[u8]>,
    /// The signature of all but the key.
    pub signature: [u8; 64],
}

impl Item {
    /// Whether the key has signed the item for this salt.
    pub fn is_signed(&self, salt: &[u8]) -> bool {
        let mut signed = Vec::with_capacity(self.value.len() + 128);
        if !salt.is_empty() {
            signed.extend_from_slice(format!("4:salt{}:", salt.len()).as_bytes());
            signed.extend_from_slice(salt);
        }
        signed.extend_from_slice(format!("3:seqi{}e1:v{}:", self.seq, self.value.len()).as_bytes());
        signed.extend_from_slice(&self.value);
        let signature = Signature::from_bytes(&self.signature);
        VerifyingKey::from_bytes(&self.key).is_ok_and(|key| key.verify_strict(&signed, &signature).is_ok())
    }
}

/// A KRPC query.
#[derive(Debug)]
pub(super) enum Query<'a> {
    /// For the item of a target, and nodes near it.
    Get,
    /// For nodes near a target. Every node knows this query, also one that knows no items.
    FindNode,
    /// To keep an item.
    Put { item: &'a Item, salt: &'a [u8], token: &'a [u8], compare: Option<i64> },
}

/// The kind of a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    Get,
    FindNode,
    Put,
}

/// Encodes a query, with the read-only flag (BEP 43).
pub(super) fn ask(query: &Query<'_>, target: &Id, id: &Id, transaction: u32) -> Vec<u8> {
    let bytes = |bytes: &[u8]| Value::Bytes(bytes.to_vec());
    let mut arguments = vec![("id", bytes(&id.0)), ("target", bytes(&target.0))];
    let method = match query {
        Query::Get => "get",
        Query::FindNode => "find_node",
        Query::Put { item, salt, token, compare } => {
            arguments.extend([("k", bytes(&item.key)), ("seq", Value::Int(item.seq)), ("sig", bytes(&item.signature))]);
            arguments.extend([("token", bytes(token)), ("v", bytes(&item.value))]);
            arguments.extend(compare.map(|seq| ("cas", Value::Int(seq))));
            arguments.extend((!salt.is_empty()).then(|| ("salt", bytes(salt))));
            "put"
        }
    };
    let message = [
        ("a", dict(arguments)),
        ("q", bytes(method.as_bytes())),
        ("ro", Value::Int(1)),
        ("t", bytes(&transaction.to_be_bytes())),
        ("y", bytes(b"q")),
    ];
    serde_bencode::to_bytes(&dict(message)).expect("a message can be written")
}

/// Encodes a response to `query` from the node `id` that names `nodes`. `None` if `query` is no message.
#[cfg(feature = "net")]
pub(crate) fn respond_with_nodes(query: &[u8], id: &Id, nodes: &[(Id, std::net::SocketAddrV4)]) -> Option<Vec<u8>> {
    let (transaction, _) = decode(query)?;
    let mut compact = Vec::new();
    for (id, address) in nodes {
        compact.extend(id.0);
        compact.extend(address.ip().octets());
        compact.extend(address.port().to_be_bytes());
    }
    let message = [
        ("r", dict([("id", Value::Bytes(id.0.to_vec())), ("nodes", Value::Bytes(compact))])),
        ("t", Value::Bytes(transaction.to_be_bytes().to_vec())),
        ("y", Value::Bytes(b"r".to_vec())),
    ];
    Some(serde_bencode::to_bytes(&dict(message)).expect("a message can be written"))
}

/// Decodes a message of any kind into its transaction and its fields.
fn decode(packet: &[u8]) -> Option<(u32, Dict)> {
    if !is_flat(packet) {
        return None;
    }
    let Value::Dict(message) = serde_bencode::from_bytes(packet).ok()? else { return None };
    let transaction = u32::from_be_bytes(fixed(&message, "t")?);
    Some((transaction, message))
}

fn dict<'a>(entries: impl IntoIterator<Item = (&'a str, Value)>) -> Value {
    Value::Dict(entries.into_iter().map(|(name, value)| (name.as_bytes().to_vec(), value)).collect())
}

/// A KRPC response.
#[derive(Debug)]
pub(super) struct Response {
    pub(super) transaction: u32,
    /// The reply or the error code. `None` if it is malformed.
    pub(super) content: Option<Result<Reply, i64>>,
    /// Whether this implementation has no rate limit.
    pub(super) is_unlimited: bool,
    /// The address from which the query came. Its port is 0 if the node does not say it.
    pub(super) seen_from: Option<SocketAddr>,
}

#[derive(Debug)]
pub(super) struct Reply {
    pub(super) id: Id,
    pub(super) token: Option<Box<[u8]>>,
    pub(super) nodes: Vec<(Id, SocketAddr)>,
    pub(super) item: Option<Item>,
}

impl Response {
    /// Reads a packet that came from a node. `None` if it is no answer.
    pub(super) fn read(packet: &[u8], from: SocketAddr) -> Option<Self> {
        let (transaction, mut message) = decode(packet)?;
        let content = match bytes(&message, "y")? {
            b"r" => match message.remove(&b"r"[..]) {
                // A read-only node must not respond (BEP 43).
                Some(Value::Dict(reply)) if number(&message, "ro").unwrap_or(0) == 0 => {
                    Reply::read(&reply, from).map(Ok)
                }
                _ => None,
            },
            b"e" => match message.get(&b"e"[..]) {
                Some(Value::List(error)) => match error.first() {
                    Some(Value::Int(number)) => Some(Err(*number)),
                    _ => None,
                },
                _ => None,
            },
            _ => return None,
        };
        let is_unlimited = bytes(&message, "v").is_some_and(|version| version.starts_with(UNLIMITED_VERSION));
        Some(Self { transaction, content, is_unlimited, seen_from: bytes(&message, "ip").and_then(seen_from) })
    }
}

impl Reply {
    fn read(reply: &Dict, from: SocketAddr) -> Option<Self> {
        let item = match reply.get(&b"v"[..]) {
            // Items without a key are of another kind, and never stand at these targets.
            Some(value) => Some(Item {
                key: fixed(reply, "k")?,
                seq: number(reply, "seq")?,
                value: match value {
                    Value::Bytes(value) if value.len() <= MAX_VALUE => value[..].into(),
                    _ => return None,
                },
                signature: fixed(reply, "sig")?,
            }),
            None => None,
        };
        let nodes = match from {
            SocketAddr::V4(_) => nodes::<4, 26>(bytes(reply, "nodes").unwrap_or_default(), from),
            SocketAddr::V6(_) => nodes::<16, 38>(bytes(reply, "nodes6").unwrap_or_default(), from),
        };
        let token = bytes(reply, "token").filter(|token| token.len() <= MAX_TOKEN).map(Into::into);
        Some(Self { id: Id(fixed(reply, "id")?), token, nodes, item })
    }
}

/// Decodes compact node info: `LEN` bytes each of id, `IP` address bytes and port. Local addresses from a remote node
/// are dropped.
fn nodes<const IP: usize, const LEN: usize>(compact: &[u8], from: SocketAddr) -> Vec<(Id, SocketAddr)> {
    let read = |node: &[u8]| {
        let (id, address) = node.split_first_chunk::<20>()?;
        let address = socket_address(address)?;
        let ip = address.ip();
        // A socket of IPv6 reaches any address of IPv4 by its mapped form, and no node of the IPv6 DHT has one.
        let is_mapped = ip != ip.to_canonical();
        let is_node = !is_mapped && !ip.is_unspecified() && !ip.is_multicast() && ip != IpAddr::V4(Ipv4Addr::BROADCAST);
        (is_node && address.port() != 0 && (is_local(from.ip()) || !is_local(ip))).then_some((Id(*id), address))
    };
    compact.as_chunks::<LEN>().0.iter().take(MAX_NAMED).filter_map(|node| read(node)).collect()
}

fn socket_address(bytes: &[u8]) -> Option<SocketAddr> {
    let (ip, port) = bytes.split_last_chunk::<2>()?;
    let ip = match ip.len() {
        4 => IpAddr::from(Ipv4Addr::from(<[u8; 4]>::try_from(ip).ok()?)),
        _ => Ipv6Addr::from(<[u8; 16]>::try_from(ip).ok()?).into(),
    };
    Some((ip, u16::from_be_bytes(*port)).into())
}

/// Most nodes say the port as well, and some the address alone.
fn seen_from(bytes: &[u8]) -> Option<SocketAddr> {
    let bytes = if matches!(bytes.len(), 4 | 16) { &[bytes, &[0, 0]].concat() } else { bytes };
    socket_address(bytes)
}

fn bytes<'a>(dict: &'a Dict, name: &str) -> Option<&'a [u8]> {
    match dict.get(name.as_bytes())? {
        Value::Bytes(bytes) => Some(bytes),
        _ => None,
    }
}

fn fixed<const N: usize>(dict: &Dict, name: &str) -> Option<[u8; N]> {
    bytes(dict, name)?.try_into().ok()
}

fn number(dict: &Dict, name: &str) -> Option<i64> {
    match dict.get(name.as_bytes())? {
        Value::Int(number) => Some(*number),
        _ => None,
    }
}

/// Whether a packet's nesting is within `MAX_DEPTH`.
fn is_flat(packet: &[u8]) -> bool {
    let mut depth = 0usize;
    let mut at = 0;
    while let Some(byte) = packet.get(at) {
        at += 1;
        match byte {
            b'd' | b'l' => depth += 1,
            b'e' => depth = depth.saturating_sub(1),
            b'i' => at += packet[at..].iter().take_while(|byte| **byte != b'e').count() + 1,
            b'0'..=b'9' => {
                let digits = packet[at - 1..].iter().take_while(|byte| byte.is_ascii_digit()).count();
                let length =
                    std::str::from_utf8(&packet[at - 1..at - 1 + digits]).ok().and_then(|text| text.parse().ok());
                at = (at + digits).saturating_add(length.unwrap_or(packet.len()));
            }
            _ => return false,
        }
        if depth > MAX_DEPTH {
            return false;
        }
    }
    true
}
