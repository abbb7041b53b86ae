//! The types of options: each can be read from text, shown as text, and checked against limits.

use std::{
    fmt::Display,
    net::{Ipv4Addr, SocketAddr},
    path::PathBuf,
    time::Duration,
};

use iroh_base::EndpointId;

use super::{
    bootstrap_node::bootstrap_node,
    kind::{Choice, Kind, Limits},
    text::{parse_size, parse_time, show_size, show_time, size_readings, time_readings},
};
use crate::{
    base::error::{Error, shown},
    wire::v2::filter::{Filter, MAX_FILTERS},
};

/// How many keepers a program may name.
const MAX_KEEPERS: usize = 8;
/// The word that stands for an option's default.
pub(crate) const DEFAULT: &str = "default";
/// The word that stands for an empty list.
const NONE: &str = "none";
/// Words that stand for a whole option, and so for no entry of a list.
pub(crate) const WORDS: [&str; 3] = [DEFAULT, NONE, "disabled"];

/// A year. Longer durations could overflow deadlines.
const MAX_DURATION: Duration = Duration::from_secs(365 * 24 * 3600);
/// A count that fits into 32 bits, so that it fits everywhere.
const MAX_COUNT: u64 = u32::MAX as u64;
/// Limits of a duration that must not be 0, which would make a timer spin or a call fail at once.
pub(crate) const INTERVAL: Limits = Limits::Time(Duration::from_millis(1), MAX_DURATION);
/// Limits of a count that must not be 0.
pub(crate) const AT_LEAST_ONE: Limits = Limits::Count(1, MAX_COUNT);

/// A type of options. The errors are what follows the option's key and a colon.
pub(crate) trait Setting: Sized {
    /// The limits of this type's values, unless the option has narrower ones.
    const LIMITS: Limits;
    /// What its words mean, if it is one of some words.
    const CHOICE: Option<Choice> = None;

    fn kind(limits: &Limits) -> Kind;

    fn read(text: &str, limits: &Limits) -> Result<Self, String>;

    fn show(&self, limits: &Limits) -> String;

    /// What is wrong with a value, if anything is.
    fn check(&self, _limits: &Limits) -> Result<(), String> {
        Ok(())
    }

    fn within(text: &str, limits: &Limits) -> Result<Self, String> {
        let value = Self::read(text, limits)?;
        value.check(limits)?;
        Ok(value)
    }

    /// A default of the table. A unit test reads them all.
    fn of_table(text: &str, limits: &Limits) -> Self {
        Self::read(text, limits).unwrap_or_else(|problem| panic!("the table of options has a bad default: {problem}"))
    }
}

fn bad(text: &str, wanted: impl Display) -> String {
    format!("{} is given, {wanted}", shown(text))
}

/// The error text for a value that is out of range.
fn outside(value: impl Display, limits: &Limits) -> String {
    format!("{value} is given, {limits} are possible")
}

impl Setting for bool {
    const LIMITS: Limits = Limits::None;

    fn kind(_: &Limits) -> Kind {
        Kind::Flag
    }

    fn read(text: &str, _: &Limits) -> Result<Self, String> {
        match text.to_ascii_lowercase().as_str() {
            "true" | "yes" => Ok(true),
            "false" | "no" => Ok(false),
            _ => Err(bad(text, "true or false is needed")),
        }
    }

    fn show(&self, _: &Limits) -> String {
        self.to_string()
    }
}

impl Setting for usize {
    const LIMITS: Limits = Limits::Count(0, MAX_COUNT);

    fn kind(limits: &Limits) -> Kind {
        if matches!(limits, Limits::Size(..)) { Kind::Size } else { Kind::Count }
    }

    fn read(text: &str, limits: &Limits) -> Result<Self, String> {
        if matches!(limits, Limits::Size(..))
            && let Some(readings) = size_readings(text)
        {
            return Err(bad(text, format_args!("which may mean {readings} ({limits} are possible)")));
        }
        let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        let (number, wanted) = match limits {
            Limits::Size(..) => (parse_size(text), "a number of bytes, KiB, MiB or GiB"),
            // A number that is too long for any integer is a number outside the limits.
            _ => (is_number.then(|| text.parse().unwrap_or(u64::MAX)), "a whole number"),
        };
        let number = number.ok_or_else(|| bad(text, format_args!("{wanted} of {limits} is needed")))?;
        usize::try_from(number).map_err(|_| outside(number, limits))
    }

    fn show(&self, limits: &Limits) -> String {
        if matches!(limits, Limits::Size(..)) { show_size(*self as u64) } else { self.to_string() }
    }

    fn check(&self, limits: &Limits) -> Result<(), String> {
        match limits {
            Limits::Count(least, most) | Limits::Size(least, most) if !(*least..=*most).contains(&(*self as u64)) => {
                Err(outside(self.show(limits), limits))
            }
            _ => Ok(()),
        }
    }
}

impl Setting for Duration {
    const LIMITS: Limits = Limits::Time(Duration::ZERO, MAX_DURATION);

    fn kind(_: &Limits) -> Kind {
        Kind::Time
    }

    fn read(text: &str, limits: &Limits) -> Result<Self, String> {
        if let Some(readings) = time_readings(text) {
            return Err(bad(text, format_args!("which may mean {readings} ({limits} are possible)")));
        }
        let wanted = || {
            format!("a time with its unit (w, d, h, min, s, ms, us or ns), as 10s or 1h30min, of {limits} is needed")
        };
        parse_time(text).ok_or_else(|| bad(text, wanted()))
    }

    fn show(&self, _: &Limits) -> String {
        show_time(*self)
    }

    fn check(&self, limits: &Limits) -> Result<(), String> {
        match limits {
            Limits::Time(least, most) if !(*least..=*most).contains(self) => Err(outside(show_time(*self), limits)),
            _ => Ok(()),
        }
    }
}

impl Setting for Option<u16> {
    const LIMITS: Limits = Limits::Count(0, u16::MAX as u64);

    fn kind(_: &Limits) -> Kind {
        Kind::Port
    }

    fn read(text: &str, limits: &Limits) -> Result<Self, String> {
        if text == DEFAULT {
            return Ok(None);
        }
        let number = usize::within(text, limits)?;
        Ok(u16::try_from(number).ok())
    }

    fn show(&self, _: &Limits) -> String {
        self.map_or_else(|| DEFAULT.to_owned(), |port| port.to_string())
    }

    fn check(&self, limits: &Limits) -> Result<(), String> {
        self.map_or(Ok(()), |port| usize::from(port).check(limits))
    }
}

impl Setting for Option<Ipv4Addr> {
    const LIMITS: Limits = Limits::None;

    fn kind(_: &Limits) -> Kind {
        Kind::Address
    }

    fn read(text: &str, _: &Limits) -> Result<Self, String> {
        if text == DEFAULT {
            return Ok(None);
        }
        text.parse().map(Some).map_err(|_| bad(text, "an IPv4 address is needed"))
    }

    fn show(&self, _: &Limits) -> String {
        self.map_or_else(|| DEFAULT.to_owned(), |address| address.to_string())
    }
}

/// A proxy or, if its length has limits, a name.
impl Setting for Option<String> {
    const LIMITS: Limits = Limits::None;

    fn kind(limits: &Limits) -> Kind {
        if matches!(limits, Limits::Count(..)) { Kind::Name } else { Kind::Proxy }
    }

    fn read(text: &str, _: &Limits) -> Result<Self, String> {
        Ok((text != DEFAULT).then(|| text.to_owned()))
    }

    fn show(&self, _: &Limits) -> String {
        self.as_deref().unwrap_or(DEFAULT).to_owned()
    }

    fn check(&self, limits: &Limits) -> Result<(), String> {
        if let Limits::Count(least, most) = *limits {
            return self.as_deref().map_or(Ok(()), |name| check_name(name, least, most));
        }

        match self.as_deref() {
            // No passwords, since programs print their options.
            Some(text) if text.contains('@') => {
                Err("a user or a password is given, which only HTTPS_PROXY may have".to_owned())
            }
            Some(text) if text != "disabled" && crate::config::parse::proxy(text).is_none() => {
                Err(bad(text, "a URL as http://proxy.example:3128, default or disabled is needed"))
            }
            _ => Ok(()),
        }
    }
}

fn check_name(name: &str, least: u64, most: u64) -> Result<(), String> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let is_well_formed = (least..=most).contains(&(name.len() as u64)) && name.bytes().all(is_allowed);
    if is_well_formed && !name.eq_ignore_ascii_case(DEFAULT) {
        return Ok(());
    }

    let wanted = format!("{least} to {most} of a-z, A-Z, 0-9, \"-\", \"_\" and \".\" are needed");
    Err(bad(name, format_args!("{wanted}, other than the word {DEFAULT}")))
}

/// A file or a folder.
impl Setting for Option<PathBuf> {
    const LIMITS: Limits = Limits::None;

    fn kind(_: &Limits) -> Kind {
        Kind::Path
    }

    fn read(text: &str, _: &Limits) -> Result<Self, String> {
        if text.is_empty() || text.contains('\0') {
            return Err(bad(text, "a path is needed"));
        }
        Ok((text != DEFAULT).then(|| text.into()))
    }

    fn show(&self, _: &Limits) -> String {
        self.as_ref().map_or_else(|| DEFAULT.to_owned(), |path| path.display().to_string())
    }
}

/// The entries of a list with commas.
pub(crate) fn entries(text: &str) -> Vec<String> {
    if text == NONE { Vec::new() } else { text.split(',').map(|entry| entry.trim().to_owned()).collect() }
}

/// A list as text.
pub(crate) fn joined(entries: &[String]) -> String {
    if entries.is_empty() { NONE.to_owned() } else { entries.join(",") }
}

/// A bootstrap list.
impl Setting for Option<Vec<String>> {
    const LIMITS: Limits = Limits::None;

    fn kind(_: &Limits) -> Kind {
        Kind::Hosts
    }

    fn read(text: &str, _: &Limits) -> Result<Self, String> {
        Ok((text != DEFAULT).then(|| entries(text)))
    }

    fn show(&self, _: &Limits) -> String {
        self.as_ref().map_or_else(|| DEFAULT.to_owned(), |nodes| joined(nodes))
    }

    fn check(&self, _: &Limits) -> Result<(), String> {
        self.iter().flatten().try_for_each(|node| bootstrap_node(node))
    }
}

impl Setting for Vec<SocketAddr> {
    const LIMITS: Limits = Limits::None;

    fn kind(_: &Limits) -> Kind {
        Kind::Sockets
    }

    fn read(text: &str, _: &Limits) -> Result<Self, String> {
        if text == DEFAULT {
            return Ok(Vec::new());
        }
        let wanted = "an IP address with a port is needed, as 0.0.0.0:4433 or [::]:0";
        entries(text).iter().map(|entry| entry.parse().map_err(|_| bad(entry, wanted))).collect()
    }

    fn show(&self, _: &Limits) -> String {
        if self.is_empty() {
            return DEFAULT.to_owned();
        }
        joined(&self.iter().map(SocketAddr::to_string).collect::<Vec<_>>())
    }

    fn check(&self, _: &Limits) -> Result<(), String> {
        for (family, is_ipv4) in [("IPv4", true), ("IPv6", false)] {
            let count = self.iter().filter(|address| address.is_ipv4() == is_ipv4).count();
            if count > 1 {
                return Err(format!("{count} {family} addresses are given, 1 is possible"));
            }
        }
        Ok(())
    }
}

/// Keepers.
impl Setting for Vec<EndpointId> {
    const LIMITS: Limits = Limits::None;

    fn kind(_: &Limits) -> Kind {
        Kind::Ids
    }

    fn read(text: &str, _: &Limits) -> Result<Self, String> {
        if text == DEFAULT {
            return Ok(Vec::new());
        }
        let wanted = "a node's id of 64 hexadecimal digits is needed";
        entries(text).iter().map(|entry| entry.parse().map_err(|_| bad(entry, wanted))).collect()
    }

    fn show(&self, _: &Limits) -> String {
        joined(&self.iter().map(EndpointId::to_string).collect::<Vec<_>>())
    }

    fn check(&self, _: &Limits) -> Result<(), String> {
        if self.len() > MAX_KEEPERS {
            return Err(format!("{} ids are given, {MAX_KEEPERS} are possible", self.len()));
        }
        Ok(())
    }
}

/// Filters of retained values.
impl Setting for Vec<String> {
    const LIMITS: Limits = Limits::None;

    fn kind(_: &Limits) -> Kind {
        Kind::Filters
    }

    fn read(text: &str, _: &Limits) -> Result<Self, String> {
        // Trimming an entry would select another key.
        Ok(if matches!(text, DEFAULT | NONE) { Vec::new() } else { text.split(',').map(str::to_owned).collect() })
    }

    fn show(&self, _: &Limits) -> String {
        joined(self)
    }

    fn check(&self, _: &Limits) -> Result<(), String> {
        if self.len() > MAX_FILTERS {
            return Err(format!("{} filters are given, {MAX_FILTERS} are possible", self.len()));
        }
        self.iter().try_for_each(|filter| check_filter(filter))
    }
}

/// Also refuses the filters that would change their meaning in an option's text.
fn check_filter(text: &str) -> Result<(), String> {
    if let Err(Error::InvalidArgument { problem, .. }) = Filter::parse(text) {
        let names_filter = problem.starts_with('"');
        return Err(if names_filter { problem } else { format!("{} has {problem}", shown(text)) });
    }
    if text.contains(',') || text.trim() != text {
        return Err(bad(
            text,
            "but a filter in this list has no comma, and no space at either end; + matches any level",
        ));
    }
    if WORDS.iter().any(|word| word.eq_ignore_ascii_case(text)) {
        return Err(bad(text, format_args!("which is a reserved word; {text}/# matches that key")));
    }
    Ok(())
}

/// Declares an enumeration whose values are the words of an option. Their comments are the documentation in every language.
macro_rules! choices {
    (
        $(#[doc = $doc:literal])+
        $type:ident, by default $default:ident {
            $($(#[doc = $about:literal])+ $value:ident = $text:literal,)+
        }
    ) => {
        $(#[doc = $doc])+
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum $type {
            $($(#[doc = $about])+ $value,)+
        }

        impl Default for $type {
            fn default() -> Self {
                Self::$default
            }
        }

        impl $crate::config::table::Setting for $type {
            const LIMITS: $crate::config::table::Limits = $crate::config::table::Limits::Words(&[$($text),+]);
            const CHOICE: Option<$crate::config::table::Choice> = Some($crate::config::table::Choice {
                name: stringify!($type),
                doc: concat!($($doc),+),
                words: &[$($crate::config::table::Word {
                    text: $text,
                    name: stringify!($value),
                    doc: concat!($($about),+),
                }),+],
            });

            fn kind(_: &$crate::config::table::Limits) -> $crate::config::table::Kind {
                $crate::config::table::Kind::Choice
            }

            fn read(text: &str, limits: &$crate::config::table::Limits) -> Result<Self, String> {
                match text {
                    $($text => Ok(Self::$value),)+
                    _ => Err(format!("{} is given, {limits} are possible", $crate::base::error::shown(text))),
                }
            }

            fn show(&self, _: &$crate::config::table::Limits) -> String {
                match self { $(Self::$value => $text.to_owned(),)+ }
            }
        }
    };
}
pub(crate) use choices;
