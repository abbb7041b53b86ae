//! The DHT's side of `dtt gateway`.

use dtt_core::{Dht, gateway};
use pyo3::{IntoPyObjectExt, prelude::*};

use crate::{
    call::{Call, nothing},
    config::dht_config,
    error::Fault,
    runtime::Engine,
};

/// All requests share one DHT client, and so its budgets.
#[pyclass(frozen, module = "dtt._dtt")]
pub(crate) struct Gateway(Engine<Dht>);

#[pymethods]
impl Gateway {
    #[new]
    fn new(config: &Bound<'_, PyAny>) -> PyResult<Self> {
        Ok(Self(Engine::new(Dht::new(&dht_config(config)?))))
    }

    fn get(&self, key: [u8; 32], salt: Vec<u8>) -> Result<Call, Fault> {
        let dht = self.0.get()?.clone();
        Call::begin(async move { gateway::get(&dht, key, salt).await }, |py, body| body.into_py_any(py))
    }

    fn put(&self, key: [u8; 32], salt: Vec<u8>, cas: Option<i64>, body: Vec<u8>) -> Result<Call, Fault> {
        let dht = self.0.get()?.clone();
        Call::begin(async move { gateway::put(&dht, key, salt, cas, &body).await }, nothing)
    }
}
