//! Which values an option takes.

use std::{
    fmt::{Display, Formatter},
    time::Duration,
};

use super::text::{show_size, show_time};

/// The type of an option's value. Its text is in the comment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kind {
    /// `true` or `false`.
    Flag,
    /// A whole number.
    Count,
    /// A number of bytes: `4096`, `4KiB`, `1MiB`.
    Size,
    /// A time with its unit, of `w`, `d`, `h`, `min`, `s`, `ms`, `us` and `ns`: `250ms`, `1.5s`, `2min`.
    Time,
    /// A port, or `default`.
    Port,
    /// An IPv4 address, or `default`.
    Address,
    /// Entries of `host:port` with commas between them, `none` for an empty list, or `default`.
    Hosts,
    /// One of the words that the limits name.
    Choice,
    /// `default`, `disabled`, or URLs of `https` or `http` with commas between them.
    Relays,
    /// IP addresses with ports, with commas between them, or `default`.
    Sockets,
    /// A path of the file system, or `default`.
    Path,
    /// `default`, `disabled`, or a URL of `https` or `http` without a password.
    Proxy,
    /// Ids of nodes with commas between them, or `none`.
    Ids,
    /// Filters of retained values with commas between them, or `none`.
    Filters,
    /// ASCII letters, digits, `-`, `_` and `.`, or `default`.
    Name,
}

impl Kind {
    /// What the type is called in documentation.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Flag => "true or false",
            Kind::Count => "number",
            Kind::Size => "size",
            Kind::Time => "time",
            Kind::Port => "port",
            Kind::Address => "IPv4 address",
            Kind::Hosts => "list of host:port",
            Kind::Choice => "word",
            Kind::Relays => "word, or list of URLs",
            Kind::Sockets => "list of address:port",
            Kind::Ids => "list of node ids",
            Kind::Filters => "list of filters",
            Kind::Path => "path",
            Kind::Name => "name",
            Kind::Proxy => "word, or URL",
        }
    }
}

/// The values that an option takes. Both ends are possible.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Limits {
    /// Those of its type.
    None,
    /// Numbers.
    Count(u64, u64),
    /// Bytes.
    Size(u64, u64),
    /// Times.
    Time(Duration, Duration),
    /// One of these words.
    Words(&'static [&'static str]),
}

impl Display for Limits {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        match self {
            Limits::None => Ok(()),
            Limits::Count(least, most) => write!(f, "{least} to {most}"),
            // "1 to 4095MiB" would read as if the least size were 1 MiB.
            Limits::Size(1, most) => write!(f, "1B to {}", show_size(*most)),
            Limits::Size(least, most) => write!(f, "{} to {}", show_size(*least), show_size(*most)),
            Limits::Time(least, most) => write!(f, "{} to {}", show_time(*least), show_time(*most)),
            Limits::Words(words) => f.write_str(&words.join(", ")),
        }
    }
}

/// What the words of an option mean: an enumeration in some languages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Choice {
    /// The name of its enumeration in Rust.
    pub name: &'static str,
    /// What is chosen.
    pub doc: &'static str,
    /// Its words.
    pub words: &'static [Word],
}

/// One of the words that an option takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Word {
    /// The word itself.
    pub text: &'static str,
    /// Its name in Rust.
    pub name: &'static str,
    /// What it means.
    pub doc: &'static str,
}
