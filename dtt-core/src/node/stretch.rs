//! Key stretching, off the runtime's threads.

use zeroize::Zeroizing;

use crate::{
    base::{error::Result, worker},
    wire::v2::Root,
};

/// Derives the root key from a name and a secret, in tens of milliseconds. Calls take turns, since each needs 19 MiB.
pub(crate) async fn stretch(name: Vec<u8>, secret: &[u8]) -> Result<Root> {
    let secret = Zeroizing::new(secret.to_vec());
    worker::call(move || Root::from_secret(&name, &secret)).await?
}
