//! Options by the keys of the engine's table.

use std::time::Duration;

use dtt_core::{
    Testnet,
    options::{self, Kind, Options, Row},
};
use napi::bindgen_prelude::Either4;
use napi_derive::napi;

use crate::fault::{Fault, Result};

/// An option's value: a flag, a number (times are milliseconds), a text, or a list.
pub(crate) type OptionValue = Either4<bool, f64, String, Vec<String>>;

/// Options with their keys.
pub(crate) type Pairs = Vec<(String, OptionValue)>;

/// The longest time, in milliseconds.
const LONGEST: f64 = 365.0 * 24.0 * 3600.0 * 1000.0;

pub(crate) fn read(pairs: Pairs) -> Result<Options> {
    let mut options = Options::new();
    for (key, value) in pairs {
        let row = options::row(&key)?;
        match value {
            Either4::D(list) => options.set_list(&key, &list)?,
            value => options.set(&key, &text(row, value)?)?,
        }
    }
    Ok(options)
}

fn text(row: &Row, value: OptionValue) -> Result<String> {
    Ok(match (row.kind, value) {
        (Kind::Flag, Either4::A(flag)) => flag.to_string(),
        (Kind::Time, Either4::B(millis)) => {
            options::show_time(Duration::try_from_secs_f64(millis / 1000.0).map_err(|_| {
                Fault::argument(row.key, format_args!("{millis} ms are given, {} are possible", row.limits))
            })?)
        }
        (Kind::Count | Kind::Size | Kind::Port, Either4::B(number)) => number.to_string(),
        // As an option's text, this word alone would mean the default.
        (Kind::Path, Either4::C(text)) if text == "default" => "./default".to_owned(),
        // The engine reads the text of every option.
        (_, Either4::C(text)) => text,
        (kind, value) => {
            let given = if matches!(value, Either4::A(_)) { "true or false" } else { "a number" };
            return Err(Fault::argument(row.key, format_args!("{given} is given, the option is a {kind:?}")));
        }
    })
}

fn show(options: &Options) -> Pairs {
    options.iter().map(|(row, text)| (row.key.to_owned(), value(row, text))).collect()
}

fn value(row: &Row, text: &str) -> OptionValue {
    match row.kind {
        Kind::Flag => Either4::A(text == "true"),
        _ if text == "default" => Either4::C(text.to_owned()),
        Kind::Count | Kind::Size | Kind::Port => {
            options::parse_size(text).map_or_else(|| Either4::C(text.to_owned()), |size| Either4::B(size as f64))
        }
        Kind::Time => Either4::B(options::parse_time(text).unwrap_or_default().as_secs_f64() * 1000.0),
        Kind::Hosts | Kind::Ids | Kind::Filters if text == "none" => Either4::D(Vec::new()),
        Kind::Hosts | Kind::Sockets | Kind::Ids | Kind::Filters => {
            Either4::D(text.split(',').map(str::to_owned).collect())
        }
        Kind::Relays if text != "disabled" => Either4::D(text.split(',').map(str::to_owned).collect()),
        _ => Either4::C(text.to_owned()),
    }
}

/// Reads `key=value` with commas between them.
#[napi]
pub fn parse_options(text: String) -> Result<Vec<(String, OptionValue)>> {
    let mut options = Options::new();
    options.set_all(&text)?;
    Ok(show(&options))
}

/// The options of a node on a testnet of this machine.
#[napi]
pub fn testnet_options(bootstrap: Vec<String>) -> Result<Vec<(String, OptionValue)>> {
    Ok(show(&Testnet::options_for(&bootstrap)?))
}

/// A time that a program gives in milliseconds.
pub(crate) fn time(argument: &str, millis: f64) -> Result<Duration> {
    time_at_least(argument, millis, 0.0)
}

pub(crate) fn time_at_least(argument: &str, millis: f64, least: f64) -> Result<Duration> {
    if !(least..=LONGEST).contains(&millis) {
        let problem = format_args!("{millis} ms are given, {least} to {LONGEST} ms (a year) are possible");
        return Err(Fault::argument(argument, problem));
    }
    Ok(Duration::from_secs_f64(millis / 1000.0))
}

/// A whole number that a program gives.
pub(crate) fn whole(argument: &str, number: f64) -> Result<u64> {
    const MOST: f64 = 9_007_199_254_740_991.0;
    if number.fract() != 0.0 || !(0.0..=MOST).contains(&number) {
        return Err(Fault::argument(argument, format_args!("{number} is given, a whole number from 0 is needed")));
    }
    Ok(number as u64)
}
