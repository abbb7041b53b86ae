//! Ids, which are texts of 64 hexadecimal digits, and keys.

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use dtt_core::{EndpointId, parse};
use napi::bindgen_prelude::Uint8ArraySlice;
use napi_derive::napi;

use crate::{
    content::{Content, Given},
    fault::{Fault, Result},
};

/// The bytes of a new secret key.
#[napi]
pub fn generate_secret_key() -> Content {
    dtt_core::generate_secret_key().to_bytes().to_vec().into()
}

/// The id of the node with this secret key.
#[napi]
pub fn node_id(key: Uint8ArraySlice<'_>) -> Result<String> {
    Ok(hex(parse::secret_key(&key)?.public().as_bytes()))
}

/// The id of a topic of protocol version 1.
#[napi]
pub fn topic_id(name: Given) -> String {
    dtt_core::TopicId::new(name.0).to_string()
}

pub(crate) fn node(argument: &str, id: &str) -> Result<EndpointId> {
    Ok(parse::endpoint_id(&of_hex(argument, id)?)?)
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    HEXLOWER.encode(bytes)
}

/// The bytes of a text of hexadecimal digits.
pub(crate) fn of_hex(argument: &str, text: &str) -> Result<[u8; 32]> {
    let problem = || {
        let given = text.chars().count();
        Fault::argument(argument, format_args!("{given} characters are given, 64 hexadecimal digits are needed"))
    };
    let bytes = HEXLOWER_PERMISSIVE.decode(text.as_bytes()).map_err(|_| problem())?;
    bytes.try_into().map_err(|_| problem())
}
