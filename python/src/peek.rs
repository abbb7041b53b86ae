//! Reads the slots of a topic.

use dtt_core::{EndpointId, Protocol};
use dtt_embed::peek::{Opened, Slot, Value};
use pyo3::{
    prelude::*,
    types::{PyBytes, PyDict},
};

use crate::{
    call::Call,
    config::{dht_config, optional},
    error::Fault,
    ids::NodeId,
    join_target::place,
    rotation::Rotation,
    ticket::Ticket,
};

/// Looks up slots of a topic: those of these minutes, or those that members read now. Returns a dictionary for each.
/// `protocol` is the version of a topic that is given by its name. Without a secret, the values of a topic of version 1
/// are only counted.
#[pyfunction]
#[pyo3(signature = (place, secret, protocol, rotation, dht, minutes))]
pub(crate) fn peek(
    place: &Bound<'_, PyAny>,
    secret: Option<Bound<'_, PyAny>>,
    protocol: &str,
    rotation: Option<Bound<'_, PyAny>>,
    dht: &Bound<'_, PyAny>,
    minutes: Option<Vec<u64>>,
) -> PyResult<Call> {
    let is_member = secret.is_some() || place.is_instance_of::<Ticket>();
    let secret = secret.unwrap_or_else(|| PyBytes::new(place.py(), b"").into_any());
    let (place, dht) = (self::place(place, &secret)?, dht_config(dht)?);
    let protocol = if protocol == "v2" { Protocol::V2 } else { Protocol::V1 };
    let rotation = optional::<Rotation>(&rotation)?.map(|rotation| rotation.get().handle());
    let look = async move {
        dtt_embed::peek::peek(place, is_member, protocol, rotation, dht, minutes).await.map_err(Fault::from)
    };
    Ok(Call::begin(look, |py, slots| {
        let slots: PyResult<Vec<_>> = slots.iter().map(|slot| slot_to_dict(py, slot)).collect();
        Ok(slots?.into_pyobject(py)?.unbind())
    })?)
}

fn slot_to_dict<'py>(py: Python<'py>, slot: &Slot) -> PyResult<Bound<'py, PyDict>> {
    let dict = PyDict::new(py);
    dict.set_item("minute", slot.minute)?;
    let values: PyResult<Vec<_>> = slot.values.iter().map(|value| value_to_dict(py, value)).collect();
    dict.set_item("values", values?)?;
    Ok(dict)
}

fn value_to_dict<'py>(py: Python<'py>, value: &Value) -> PyResult<Bound<'py, PyDict>> {
    let dict = PyDict::new(py);
    dict.set_item("size", value.size)?;
    match &value.record {
        Err(problem) => dict.set_item("problem", problem)?,
        Ok(Opened { publisher, minute, neighbors, message_hashes, addresses }) => {
            let id = |id: &EndpointId| Py::new(py, NodeId(*id));
            dict.set_item("publisher", id(publisher)?)?;
            dict.set_item("minute", minute)?;
            dict.set_item("neighbors", neighbors.iter().map(id).collect::<PyResult<Vec<_>>>()?)?;
            let hashes: Vec<_> = message_hashes.iter().map(|hash| PyBytes::new(py, hash)).collect();
            dict.set_item("message_hashes", hashes)?;
            dict.set_item("addresses", addresses)?;
        }
    }
    Ok(dict)
}
