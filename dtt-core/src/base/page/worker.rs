//! In a browser the whole engine is in a Worker, so long computations run in place.

use super::error::Result;

pub(crate) fn start() -> Result<()> {
    Ok(())
}

pub(crate) async fn call<T>(work: impl FnOnce() -> T) -> Result<T> {
    Ok(work())
}

pub(crate) fn drop_on_worker<T>(thing: T) -> impl Future<Output = ()> + Send {
    drop(thing);
    std::future::ready(())
}
