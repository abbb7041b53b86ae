//! The words that options take. Made from the table of options by `make options`: do not edit.

use dtt_core::options::Options;

use super::config::Value;

/// How a node looks up peer addresses that are not in DHT records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Enum)]
pub enum AddressLookups {
    /// By n0's address service, unless the node has relays of its own. Such a node tries a peer at those relays
    /// instead.
    Public,
    /// Not at all: the node dials peers only at the addresses in their records.
    Disabled,
    /// By n0's address service, even with relays of its own. Nodes of other implementations are found through that
    /// service.
    Always,
}

impl Value for AddressLookups {
    fn set(&self, options: &mut Options, key: &str) -> dtt_core::Result<()> {
        let word = match self {
            Self::Public => "default",
            Self::Disabled => "disabled",
            Self::Always => "always",
        };
        options.set(key, word)
    }

    fn of(text: &str) -> Option<Self> {
        match text {
            "default" => Some(Self::Public),
            "disabled" => Some(Self::Disabled),
            "always" => Some(Self::Always),
            _ => None,
        }
    }
}

/// A topic's protocol version. Topics of different versions are separate, even with the same name and secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Enum)]
pub enum ProtocolVersion {
    /// The protocol of the crate distributed-topic-tracker 0.3. Anyone who knows a topic's name can see that it is in
    /// use and, given a member's address, read its messages. Messages have no author.
    V1,
    /// Version 2: without the secret, nobody can find the topic or take part in it, and each message has an author.
    V2,
}

impl Value for ProtocolVersion {
    fn set(&self, options: &mut Options, key: &str) -> dtt_core::Result<()> {
        let word = match self {
            Self::V1 => "v1",
            Self::V2 => "v2",
        };
        options.set(key, word)
    }

    fn of(text: &str) -> Option<Self> {
        match text {
            "v1" => Some(Self::V1),
            "v2" => Some(Self::V2),
            _ => None,
        }
    }
}

/// Which of its addresses a node advertises in its encrypted DHT records, so that others can dial it without
/// another lookup. Reading them requires the topic's secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Enum)]
pub enum AddressHints {
    /// Like `all`. In version 1, the relay URL if there is one, else the direct addresses.
    Auto,
    /// The relay URL and the direct addresses.
    All,
    /// The relay URL only: records never contain the node's IP addresses.
    RelayOnly,
    /// No addresses. Others then need an address lookup of their own to dial this node.
    Off,
}

impl Value for AddressHints {
    fn set(&self, options: &mut Options, key: &str) -> dtt_core::Result<()> {
        let word = match self {
            Self::Auto => "auto",
            Self::All => "all",
            Self::RelayOnly => "relay_only",
            Self::Off => "off",
        };
        options.set(key, word)
    }

    fn of(text: &str) -> Option<Self> {
        match text {
            "auto" => Some(Self::Auto),
            "all" => Some(Self::All),
            "relay_only" => Some(Self::RelayOnly),
            "off" => Some(Self::Off),
            _ => None,
        }
    }
}

/// What happens when a member is so slow that its neighbors cannot retain what it lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Enum)]
pub enum SlowMembers {
    /// Publishers get backpressure, and the member loses nothing.
    Wait,
    /// The others go on, and the member is told what it has missed.
    Skip,
}

impl Value for SlowMembers {
    fn set(&self, options: &mut Options, key: &str) -> dtt_core::Result<()> {
        let word = match self {
            Self::Wait => "wait",
            Self::Skip => "skip",
        };
        options.set(key, word)
    }

    fn of(text: &str) -> Option<Self> {
        match text {
            "wait" => Some(Self::Wait),
            "skip" => Some(Self::Skip),
            _ => None,
        }
    }
}
