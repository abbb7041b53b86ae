//! Stretching secrets, off the threads that must not wait.

use zeroize::Zeroizing;

use crate::{
    base::{error::Result, worker},
    wire::v2::Root,
};

/// The root of a name and a secret. It is ready after some tens of milliseconds, or more if others wait: each takes 19 MiB for
/// a moment, and many threads at once would leave as many such pieces behind.
pub(crate) async fn stretch(name: Vec<u8>, secret: &[u8]) -> Result<Root> {
    let secret = Zeroizing::new(secret.to_vec());
    worker::call(move || Root::from_secret(&name, &secret)).await?
}
