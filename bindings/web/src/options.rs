//! Options as pairs of a key and a value. Numbers of times are milliseconds.

use std::time::Duration;

use dtt_core::options::{self, Kind, Options};
use js_sys::Array;

use crate::{
    fault::{Result, invalid},
    values::texts,
};

pub fn read(pairs: Vec<Array>) -> Result<Options> {
    let mut all = Options::new();
    for pair in pairs {
        let (row, value) = (options::row(&pair.get(0).as_string().unwrap_or_default())?, pair.get(1));
        if value.is_array() {
            all.set_list(row.key, &texts(&value))?;
            continue;
        }
        let text = value.as_string().or_else(|| match row.kind {
            Kind::Flag => Some(value.as_bool()?.to_string()),
            Kind::Time => Duration::try_from_secs_f64(value.as_f64()? / 1000.0).ok().map(options::show_time),
            Kind::Count | Kind::Size | Kind::Port => Some(value.as_f64()?.to_string()),
            _ => None,
        });
        all.set(row.key, &text.ok_or_else(|| invalid(row.key, format!("the value is no {:?}", row.kind)))?)?;
    }
    Ok(all)
}
