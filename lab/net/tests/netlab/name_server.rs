//! A name server for tests.

use std::{
    io,
    net::{IpAddr, SocketAddr, UdpSocket},
    sync::{Arc, Mutex},
    thread,
};

use dtt_lab_net::Namespace;

/// Types of records (RFC 1035, RFC 3596).
pub(super) const A: u16 = 1;
pub(super) const AAAA: u16 = 28;
const HEADER_BYTES: usize = 12;

/// It serves until the test's process ends.
pub(super) struct NameServer {
    queries: Arc<Mutex<Vec<(String, u16)>>>,
}

impl NameServer {
    /// `addresses_of` gives the addresses of a name. For `None`, the server answers SERVFAIL.
    pub(super) fn start(
        namespace: &Namespace,
        address: SocketAddr,
        addresses_of: impl Fn(&str) -> Option<Vec<IpAddr>> + Send + 'static,
    ) -> Self {
        let socket = namespace.enter(|| UdpSocket::bind(address)).unwrap().unwrap();
        let queries = Arc::new(Mutex::new(Vec::new()));
        let seen = queries.clone();
        thread::spawn(move || -> io::Result<()> {
            let mut packet = [0; 1500];
            loop {
                let (length, from) = socket.recv_from(&mut packet)?;
                let (name, kind, end) = question(&packet[..length]);
                let answer = answer(&packet[..end], kind, addresses_of(&name));
                seen.lock().unwrap().push((name, kind));
                // The client's network may be gone.
                let _ = socket.send_to(&answer, from);
            }
        });
        Self { queries }
    }

    /// The name and the type of each query so far.
    pub(super) fn queries(&self) -> Vec<(String, u16)> {
        self.queries.lock().unwrap().clone()
    }
}

/// The name and the type that a query asks for, and where its question ends.
fn question(query: &[u8]) -> (String, u16, usize) {
    let mut labels = Vec::new();
    let mut at = HEADER_BYTES;
    while query[at] != 0 {
        let end = at + 1 + usize::from(query[at]);
        labels.push(String::from_utf8_lossy(&query[at + 1..end]));
        at = end;
    }
    (labels.join("."), u16::from_be_bytes([query[at + 1], query[at + 2]]), at + 5)
}

fn answer(query: &[u8], kind: u16, addresses: Option<Vec<IpAddr>>) -> Vec<u8> {
    let mut packet = query.to_vec();
    let code = if addresses.is_some() { 0 } else { 2 };
    packet[2..HEADER_BYTES].copy_from_slice(&[0x81, 0x80 | code, 0, 1, 0, 0, 0, 0, 0, 0]);
    for address in addresses.unwrap_or_default() {
        let data = match (address, kind) {
            (IpAddr::V4(address), A) => address.octets().to_vec(),
            (IpAddr::V6(address), AAAA) => address.octets().to_vec(),
            _ => continue,
        };
        packet[7] += 1;
        // The question's name and type, the class IN, and a TTL of an hour.
        packet.extend([0xC0, 12]);
        packet.extend(kind.to_be_bytes());
        packet.extend([0, 1, 0, 0, 0x0E, 0x10, 0, data.len() as u8]);
        packet.extend(data);
    }
    packet
}
