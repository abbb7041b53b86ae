//! The bodies of the HTTP gateway: DHT items, each as signature (64) ‖ sequence number (BE64) ‖ length (BE16) ‖ value.
#![allow(missing_docs)]
#![cfg_attr(not(feature = "fuzzing"), allow(unreachable_pub))]

#[derive(Debug, PartialEq, Eq)]
pub struct Signed {
    pub signature: [u8; 64],
    pub seq: i64,
    pub value: Box<[u8]>,
}

pub fn encode(items: &[Signed]) -> Vec<u8> {
    let bytes = |it: &Signed| {
        [&it.signature[..], &it.seq.to_be_bytes(), &(it.value.len() as u16).to_be_bytes(), &it.value].concat()
    };
    items.iter().flat_map(bytes).collect()
}

/// It ends before an incomplete item.
pub fn decode(mut body: &[u8]) -> impl Iterator<Item = Signed> {
    std::iter::from_fn(move || {
        let (signature, rest) = body.split_first_chunk()?;
        let (seq, rest) = rest.split_first_chunk()?;
        let (length, rest) = rest.split_first_chunk()?;
        let value;
        (value, body) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
        Some(Signed { signature: *signature, seq: i64::from_be_bytes(*seq), value: value.into() })
    })
}
