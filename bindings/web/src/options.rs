//! Options as pairs of a key and a value. Numbers of times are milliseconds.

use std::time::Duration;

use dtt_core::options::{self, Kind, Options};
use js_sys::Array;
use wasm_bindgen::prelude::*;

use crate::{
    call::{Result, invalid},
    values::{array, texts},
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

#[wasm_bindgen(js_name = parseOptions)]
pub fn parse_options(text: &str) -> Result<Array> {
    let mut all = Options::new();
    all.set_all(text)?;
    Ok(array(all.iter().map(|(row, text)| {
        let value: Option<JsValue> = match row.kind {
            Kind::Flag => Some((text == "true").into()),
            _ if ["default", "disabled"].contains(&text) => None,
            Kind::Count | Kind::Size | Kind::Port => options::parse_size(text).map(|size| (size as f64).into()),
            Kind::Time => options::parse_time(text).map(|time| (time.as_secs_f64() * 1000.0).into()),
            Kind::Hosts | Kind::Sockets | Kind::Relays => {
                Some(array(text.split(',').filter(|it| *it != "none")).into())
            }
            _ => None,
        };
        Array::of2(&row.key.into(), &value.unwrap_or_else(|| text.into()))
    })))
}
