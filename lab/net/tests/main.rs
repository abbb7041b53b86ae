//! Real nodes in bad networks. Each scenario ends with a table, and `make netlab` joins the tables.
//!
//! `interop` needs root and iproute2, and `netlab` nftables and TUN devices too. If one of them is missing, `make test-all`
//! skips the tests and says so.

mod hearing;
mod interop;
mod netlab;
