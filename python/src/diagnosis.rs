//! The checks of `dtt doctor`.

use dtt_core::Check;
use pyo3::prelude::*;

use crate::{call::Call, config::node_config};

/// Tries the services of a `NodeConfig`. Returns a tuple for each check: name, target, whether it works, detail and advice.
#[pyfunction]
pub(crate) fn diagnose(config: &Bound<'_, PyAny>) -> PyResult<Call> {
    let config = node_config(config)?;
    Ok(Call::begin(async move { dtt_core::diagnose(&config).await }, |py, checks| {
        let tuple = |Check { name, target, works, detail, advice, .. }| (name, target, works, detail, advice);
        Ok(checks.into_iter().map(tuple).collect::<Vec<_>>().into_pyobject(py)?.unbind())
    })?)
}
