//! Turns the frozen dataclasses of `dtt._options` into the engine's options, by the keys of the engine's table.

use std::{collections::BTreeMap, time::Duration};

use dtt_core::{
    DhtConfig, NodeConfig, Testnet, TopicConfig,
    options::{self, Kind, Options, Row, Scope, rows},
};
use pyo3::{
    IntoPyObjectExt, PyTypeInfo,
    prelude::*,
    types::{PyBool, PyBytes, PyDict, PyFloat, PyInt, PySequence, PyString, PyTuple},
};

use crate::{bytes::wrong_type, error::Fault, ids::SecretKey};

const LOG_LIMITS: [&str; 2] = ["log.keep", "log.size"];

/// A given value also limits the wait for an acknowledgment, even if it equals the default. So in Python, None stands for the default.
const CLOSE_TIMEOUT: &str = "close_timeout";

/// A program's time in seconds.
pub(crate) fn seconds(name: &str, seconds: f64) -> PyResult<Duration> {
    Duration::try_from_secs_f64(seconds).map_err(|_| {
        Fault::argument(name, format_args!("{seconds} s are given, 0 to 31536000 s (a year) are possible")).into()
    })
}

/// Sets an option to a Python value. An error about the type names the type. All other errors come from the engine.
fn set(options: &mut Options, row: &Row, value: &Bound<'_, PyAny>) -> PyResult<()> {
    let wrong = |wanted: &str| wrong_type(row.key, wanted, value);
    let is_bool = value.is_instance_of::<PyBool>();
    let text = match row.kind {
        Kind::Flag if is_bool => value.extract::<bool>()?.to_string(),
        Kind::Flag => return Err(wrong("bool")),
        Kind::Port if value.is_none() => "default".to_owned(),
        // Without its unit, a small size would cause a warning each time that the options are copied.
        Kind::Size if value.is_exact_instance_of::<PyInt>() && value.extract::<u32>().is_ok() => format!("{value}B"),
        Kind::Count | Kind::Size | Kind::Port if !is_bool && value.is_instance_of::<PyInt>() => {
            value.str()?.to_string()
        }
        Kind::Count | Kind::Size | Kind::Port => return Err(wrong("int")),
        Kind::Time => time(row, value)?,
        Kind::Address | Kind::Hosts | Kind::Name | Kind::Path | Kind::Proxy if value.is_none() => "default".to_owned(),
        Kind::Address | Kind::Choice | Kind::Name | Kind::Proxy => {
            value.cast::<PyString>().map_err(|_| wrong("str"))?.to_cow()?.into_owned()
        }
        Kind::Path => path(row, value)?,
        Kind::Relays if value.is_instance_of::<PyString>() => {
            let word = value.cast::<PyString>()?.to_cow()?;
            if !matches!(&*word, "default" | "disabled") {
                let word = dtt_core::redact_tokens(&word);
                let problem = format!("{word:.100?} is given, \"default\", \"disabled\" or a list of URLs is possible");
                return Err(Fault::argument(row.key, problem).into());
            }
            word.into_owned()
        }
        Kind::Hosts | Kind::Relays | Kind::Sockets | Kind::Ids | Kind::Filters => {
            options.set_list(row.key, &texts(row, value)?).map_err(Fault::from)?;
            return Ok(());
        }
        kind => return Err(Fault::argument(row.key, format_args!("its type {kind:?} is not known")).into()),
    };
    options.set(row.key, &text).map_err(Fault::from)?;
    Ok(())
}

/// Seconds or a `timedelta`, as text.
fn time(row: &Row, value: &Bound<'_, PyAny>) -> PyResult<String> {
    let seconds = match value.getattr_opt("total_seconds")? {
        Some(method) => method.call0()?,
        None => value.clone(),
    };
    let is_number = seconds.is_instance_of::<PyFloat>() || seconds.is_instance_of::<PyInt>();
    if !is_number || seconds.is_instance_of::<PyBool>() {
        return Err(wrong_type(row.key, "seconds (float) or a timedelta", value));
    }
    let number: f64 = seconds.extract()?;
    let time = Duration::try_from_secs_f64(number)
        .map_err(|_| Fault::argument(row.key, format_args!("{number} s is given, {} are possible", row.limits)))?;
    Ok(options::show_time(time))
}

/// A `str` or an `os.PathLike`, as text.
fn path(row: &Row, value: &Bound<'_, PyAny>) -> PyResult<String> {
    let path = value.extract::<std::path::PathBuf>().map_err(|_| wrong_type(row.key, "str or os.PathLike", value))?;
    let text = path.into_os_string().into_string();
    let text = text.map_err(|path| Fault::argument(row.key, format!("{path:?} is not UTF-8")))?;
    // As an option's text, this word alone would mean the default.
    Ok(if text == "default" { "./default".to_owned() } else { text })
}

/// A sequence of `str`. A single `str` is refused, since it would be split into characters.
fn texts(row: &Row, value: &Bound<'_, PyAny>) -> PyResult<Vec<String>> {
    let sequence = value.cast::<PySequence>();
    let is_text = value.is_instance_of::<PyString>() || value.is_instance_of::<PyBytes>();
    let sequence = sequence.ok().filter(|_| !is_text).ok_or_else(|| wrong_type(row.key, "a list of str", value))?;
    let mut found = Vec::new();
    for one in sequence.try_iter()? {
        let one = one?;
        let text = one.cast::<PyString>().map_err(|_| {
            let kind = one.get_type().name().map_or_else(|_| "?".to_owned(), |name| name.to_string());
            pyo3::exceptions::PyTypeError::new_err(format!("{}: a list of str is needed, not of {kind}", row.key))
        })?;
        found.push(text.to_cow()?.into_owned());
    }
    Ok(found)
}

/// The Python value of an option's text.
fn value<'py>(py: Python<'py>, row: &Row, text: &str) -> PyResult<Bound<'py, PyAny>> {
    let is_default = text == "default";
    match row.kind {
        Kind::Flag => (text == "true").into_bound_py_any(py),
        Kind::Port | Kind::Address | Kind::Hosts | Kind::Name | Kind::Path | Kind::Proxy if is_default => {
            Ok(py.None().into_bound(py))
        }
        Kind::Count | Kind::Size | Kind::Port => options::parse_size(text).into_bound_py_any(py),
        Kind::Time => options::parse_time(text).unwrap_or_default().as_secs_f64().into_bound_py_any(py),
        Kind::Sockets if is_default => Ok(PyTuple::empty(py).into_any()),
        Kind::Hosts | Kind::Ids | Kind::Filters if text == "none" => Ok(PyTuple::empty(py).into_any()),
        Kind::Hosts | Kind::Sockets | Kind::Ids | Kind::Filters => {
            Ok(PyTuple::new(py, text.split(',').collect::<Vec<_>>())?.into_any())
        }
        Kind::Relays if !is_default && text != "disabled" => {
            Ok(PyTuple::new(py, text.split(',').collect::<Vec<_>>())?.into_any())
        }
        _ => text.into_bound_py_any(py),
    }
}

/// Checks an option's value and returns it in its normal form. Raises if it has the wrong type or is outside the
/// limits.
#[pyfunction]
pub(crate) fn check_option<'py>(key: &str, value: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyAny>> {
    if key == CLOSE_TIMEOUT && value.is_none() {
        return Ok(value.clone());
    }
    let row = options::row(key).map_err(Fault::from)?;
    self::value(value.py(), row, &show_option(key, value)?)
}

/// An option's value as text.
#[pyfunction]
pub(crate) fn show_option(key: &str, value: &Bound<'_, PyAny>) -> PyResult<String> {
    let row = options::row(key).map_err(Fault::from)?;
    let mut options = Options::new();
    set(&mut options, row, value)?;
    Ok(options.get(key).map_err(Fault::from)?.to_owned())
}

/// The seconds of a time with its unit.
#[pyfunction]
pub(crate) fn parse_time(text: &str) -> Option<f64> {
    options::parse_time(text).map(|time| time.as_secs_f64())
}

/// The keys that a text of options sets in an ambiguous spelling, each with its warning.
#[pyfunction]
pub(crate) fn ambiguous_options(text: &str) -> PyResult<BTreeMap<String, String>> {
    Ok(Options::new().set_all_quietly(text).map_err(Fault::from)?)
}

/// Reads `key=value` with commas between them. Returns a dictionary of the options that are set, in the order of the
/// table.
#[pyfunction]
pub(crate) fn parse_options<'py>(py: Python<'py>, text: &str) -> PyResult<Bound<'py, PyDict>> {
    let mut options = Options::new();
    options.set_all_quietly(text).map_err(Fault::from)?;
    let found = PyDict::new(py);
    for (row, text) in options.iter() {
        found.set_item(row.key, value(py, row, text)?)?;
    }
    Ok(found)
}

/// Every option's key.
#[pyfunction]
pub(crate) fn option_keys() -> Vec<&'static str> {
    rows().iter().map(|row| row.key).collect()
}

/// Whether only nodes have an option.
#[pyfunction]
pub(crate) fn is_node_option(key: &str) -> bool {
    options::row(key).is_ok_and(|row| row.scope == Scope::Node)
}

/// Sets options from a dataclass: a group, or the options of a topic or a node.
fn set_group(options: &mut Options, scope: Scope, prefix: &str, object: &Bound<'_, PyAny>) -> PyResult<()> {
    for row in rows().iter().filter(|row| row.scope == scope && row.section.prefix == prefix) {
        match row.name() {
            // In Python, None switches a group off.
            "enabled" if object.is_none() => options.set(row.key, "false").map_err(Fault::from)?,
            "enabled" => {}
            _ if object.is_none() => {}
            CLOSE_TIMEOUT if object.getattr(CLOSE_TIMEOUT)?.is_none() => {}
            name if is_unset_limit(row, &object.getattr(name)?)? => {}
            name => set(options, row, &object.getattr(name)?)?,
        }
    }
    Ok(())
}

/// A dataclass cannot tell a default from a given value. A log's default limit counts as unset, which deletes less of a keeper's log.
fn is_unset_limit(row: &Row, value: &Bound<'_, PyAny>) -> PyResult<bool> {
    Ok(LOG_LIMITS.contains(&row.key) && show_option(row.key, value)? == row.default)
}

/// The log's limits among the options that a join names itself, by their keys.
pub(crate) fn given_limits(given: &Bound<'_, PyDict>) -> PyResult<Options> {
    let mut limits = Options::new();
    for key in LOG_LIMITS {
        if let Some(value) = given.get_item(key)? {
            set(&mut limits, options::row(key).map_err(Fault::from)?, &value)?;
        }
    }
    Ok(limits)
}

fn topic_options(object: &Bound<'_, PyAny>) -> PyResult<Options> {
    let mut options = Options::new();
    let mut prefixes: Vec<_> =
        rows().iter().filter(|row| row.scope == Scope::Topic).map(|row| row.section.prefix).collect();
    prefixes.dedup();
    for prefix in prefixes {
        let group = match prefix.trim_end_matches('.') {
            "" => object.clone(),
            name if name.ends_with("_merge") => object.getattr("merge")?.getattr(name)?,
            name => object.getattr(name)?,
        };
        set_group(&mut options, Scope::Topic, prefix, &group)?;
    }
    Ok(options)
}

/// The options of a topic: a `TopicConfig`.
pub(crate) fn topic_config(object: &Bound<'_, PyAny>) -> PyResult<TopicConfig> {
    let config = topic_options(object)?.to_config();
    config.validate().map_err(Fault::from)?;
    Ok(config)
}

/// How the DHT is reached: a `DhtConfig`.
pub(crate) fn dht_config(object: &Bound<'_, PyAny>) -> PyResult<DhtConfig> {
    let mut options = Options::new();
    set_group(&mut options, Scope::Topic, "dht.", object)?;
    Ok(options.to_config().dht_config().clone())
}

/// The options of a node: a `NodeConfig`.
pub(crate) fn node_config(object: &Bound<'_, PyAny>) -> PyResult<NodeConfig> {
    let mut options = topic_options(&object.getattr("topics")?)?;
    set_group(&mut options, Scope::Node, "", object)?;
    let mut builder = options.to_node_builder();
    let key = object.getattr("secret_key")?;
    if !key.is_none() {
        builder = builder.secret_key(key.cast::<SecretKey>()?.get().0.clone());
    }
    let config = builder.build();
    config.validate().map_err(Fault::from)?;
    Ok(config)
}

/// An optional argument of a class of this module.
pub(crate) fn optional<'a, 'py, T: PyTypeInfo>(
    object: &'a Option<Bound<'py, PyAny>>,
) -> PyResult<Option<&'a Bound<'py, T>>> {
    object.as_ref().filter(|object| !object.is_none()).map(|object| object.cast::<T>().map_err(Into::into)).transpose()
}

/// The engine's options for a `TopicConfig`, as text. Raises if the engine refuses an option.
#[pyfunction]
pub(crate) fn show_topic_config(config: &Bound<'_, PyAny>) -> PyResult<String> {
    topic_config(config).map(|config| format!("{config:?}"))
}

/// The options of a `NodeConfig` that differ from the defaults, by the keys of the engine's table, without the secret
/// key.
#[pyfunction]
pub(crate) fn show_node_options<'py>(config: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyDict>> {
    let found = PyDict::new(config.py());
    for (row, text) in Options::of_node(&node_config(config)?).map_err(Fault::from)?.iter() {
        found.set_item(row.key, text)?;
    }
    Ok(found)
}

/// The engine's defaults, in the form of `show_topic_config`.
#[pyfunction]
pub(crate) fn default_topic_config() -> String {
    format!("{:?}", TopicConfig::default())
}

/// How long a DHT client on loopback waits, in seconds.
#[pyfunction]
pub(crate) fn testnet_request_timeout() -> f64 {
    Testnet::dht_config_for(&[]).request_timeout().as_secs_f64()
}
