//! What the generated records of options consist of.

use std::fmt;

use dtt_core::options::{self, Options};

use super::{call::Outcome, millis::Millis};

/// Which relay servers a node uses if it finds no direct path.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Enum)]
#[uniffi::export(Display)]
pub enum Relays {
    /// iroh's public relay servers.
    Public,
    /// No relay: only direct paths.
    Disabled,
    /// Relay servers of your own, at least one.
    Custom {
        /// Their URLs.
        urls: Vec<String>,
    },
}

/// It replaces the text that Kotlin and Swift would make, which has the tokens.
impl fmt::Display for Relays {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&dtt_core::redact_tokens(&format!("{self:?}")))
    }
}

/// The value of an option, as text and back.
pub(super) trait Value: Sized {
    fn set(&self, options: &mut Options, key: &str) -> dtt_core::Result<()>;

    /// The value of an option's text. `None` for a default that has no value in this type.
    fn of(text: &str) -> Option<Self>;
}

/// A part of the engine's options. Each may be missing.
pub(super) trait Record: Default + PartialEq {
    fn set_all(&self, options: &mut Options) -> Outcome;

    fn of(options: &Options) -> Self;
}

/// Sets an option if there is a value.
pub(super) fn set<T: Value>(options: &mut Options, key: &str, value: &Option<T>) -> Outcome {
    Ok(value.as_ref().map_or(Ok(()), |value| value.set(options, key))?)
}

/// The value of an option, if it is set.
pub(super) fn get<T: Value>(options: &Options, key: &str) -> Option<T> {
    T::of(options.get_set(key).ok()??)
}

/// Sets the options of a group, if there is one.
pub(super) fn set_group<T: Record>(options: &mut Options, group: &Option<T>) -> Outcome {
    group.as_ref().map_or(Ok(()), |group| group.set_all(options))
}

/// A group, if one of its options was set.
pub(super) fn get_group<T: Record>(options: &Options) -> Option<T> {
    Some(T::of(options)).filter(|group| *group != T::default())
}

macro_rules! plain {
    ($($type:ty)*) => {
        $(impl Value for $type {
            fn set(&self, options: &mut Options, key: &str) -> dtt_core::Result<()> {
                options.set(key, &self.to_string())
            }

            fn of(text: &str) -> Option<Self> {
                text.parse().ok()
            }
        })*
    };
}
plain! { bool u16 }

/// A count or a number of bytes.
impl Value for u32 {
    fn set(&self, options: &mut Options, key: &str) -> dtt_core::Result<()> {
        options.set(key, &self.to_string())
    }

    fn of(text: &str) -> Option<Self> {
        u32::try_from(options::parse_size(text)?).ok()
    }
}

impl Value for Millis {
    fn set(&self, options: &mut Options, key: &str) -> dtt_core::Result<()> {
        options.set(key, &options::show_time(self.0))
    }

    fn of(text: &str) -> Option<Self> {
        options::parse_time(text).map(Self)
    }
}

impl Value for String {
    fn set(&self, options: &mut Options, key: &str) -> dtt_core::Result<()> {
        options.set(key, self)
    }

    fn of(text: &str) -> Option<Self> {
        (text != "default").then(|| text.to_owned())
    }
}

impl Value for Vec<String> {
    fn set(&self, options: &mut Options, key: &str) -> dtt_core::Result<()> {
        options.set_list(key, self)
    }

    fn of(text: &str) -> Option<Self> {
        match text {
            "default" => None,
            "none" => Some(Vec::new()),
            _ => Some(text.split(',').map(str::to_owned).collect()),
        }
    }
}

impl Value for Relays {
    fn set(&self, options: &mut Options, key: &str) -> dtt_core::Result<()> {
        match self {
            Relays::Public => options.set(key, "default"),
            Relays::Disabled => options.set(key, "disabled"),
            Relays::Custom { urls } => options.set_list(key, urls),
        }
    }

    fn of(text: &str) -> Option<Self> {
        Some(match text {
            "default" => Relays::Public,
            "disabled" => Relays::Disabled,
            _ => Relays::Custom { urls: Value::of(text)? },
        })
    }
}
