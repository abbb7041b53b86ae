//! An embedded DHT on loopback.

use std::ffi::{CString, c_char};

use dtt_core::Testnet;
use dtt_embed::signals;

use super::{
    config::dtt_config_t,
    entry::{entry, peek, release},
    error::dtt_error_t,
    handle::{self, Opaque, Out},
    status::dtt_status_t,
};

/// An embedded DHT on loopback, for tests and demos without a network. Its nodes run until it is freed. Each takes a
/// thread and a UDP port of 127.0.0.1.
pub struct dtt_testnet_t {
    testnet: Testnet,
    bootstrap: CString,
}

impl Opaque for dtt_testnet_t {
    const NAME: &'static str = "dtt_testnet_t";
}

/// Starts a testnet of `nodes` nodes: 2 to 256, or 0 for 16. The call takes about a second. Free the testnet with
/// dtt_testnet_free. Any thread. DTT_OK, DTT_NULL, DTT_INVALID_ARGUMENT, DTT_BIND, DTT_SYSTEM.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_testnet_new(
    nodes: usize,
    out: *mut *mut dtt_testnet_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let out = Out::new(out, "out")?;
        let nodes = if nodes == 0 { Testnet::DEFAULT_NODES } else { nodes };
        dtt_embed::fork::guard()?;
        // Its threads inherit the mask of this one, which is the program's.
        let testnet = signals::while_blocked(|| Testnet::with_nodes(nodes))?;
        let bootstrap = CString::new(testnet.bootstrap().join(",")).unwrap_or_default();
        out.give(dtt_testnet_t { testnet, bootstrap });
        Ok(())
    })
}

/// The addresses of its nodes for other processes, with commas between them. The text is valid until the testnet is
/// freed. NULL if the argument is not a testnet. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_testnet_bootstrap(testnet: *const dtt_testnet_t) -> *const c_char {
    peek(std::ptr::null(), || Ok(handle::borrow(testnet, "testnet")?.bootstrap.as_ptr()))
}

/// Options for a node that uses this testnet and never reaches beyond this machine. Free them with dtt_config_free. Any
/// thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_testnet_config(
    testnet: *const dtt_testnet_t,
    out: *mut *mut dtt_config_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, testnet) = (Out::new(out, "out")?, handle::borrow(testnet, "testnet")?);
        out.give(dtt_config_t::for_testnet(testnet.testnet.bootstrap())?);
        Ok(())
    })
}

/// Ends a testnet. NULL is fine. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_testnet_free(testnet: *mut dtt_testnet_t) {
    release(|| drop(handle::take(testnet)));
}
