//! Refuses the options that need what the platform lacks.

use super::config::{NodeConfig, Relays};
use crate::{
    base::{
        error::{Error, Result},
        platform::{HAS_FILES, HAS_UDP},
    },
    config::TopicConfig,
};

const NO_FILES: &str = "it is set, but a page has no files";
const NO_UDP: &str = "it is set, but a page has no UDP";

pub(super) fn check_node(config: &NodeConfig) -> Result<()> {
    refuse(
        HAS_FILES,
        NO_FILES,
        &[
            ("dir", config.dir().is_some()),
            ("state_dir", config.state_dir().is_some()),
            ("ca_file", config.ca_file().is_some()),
        ],
    )?;
    refuse(HAS_UDP, NO_UDP, &[("lan", config.lan()), ("bind_addresses", !config.bind_addresses().is_empty())])?;
    refuse(
        HAS_UDP,
        "disabled, but a page reaches others only through a relay",
        &[("relays", *config.relays() == Relays::Disabled)],
    )?;
    check_topic(config.topics())
}

pub(super) fn check_topic(config: &TopicConfig) -> Result<()> {
    let dht = config.dht_config();
    refuse(HAS_FILES, NO_FILES, &[("log.path", config.log().path().is_some())])?;
    refuse(HAS_UDP, NO_UDP, &[("dht.bootstrap", dht.bootstrap().is_some()), ("dht.server_mode", dht.server_mode())])
}

fn refuse(is_possible: bool, problem: &str, options: &[(&'static str, bool)]) -> Result<()> {
    options
        .iter()
        .find(|(_, is_set)| *is_set && !is_possible)
        .map_or(Ok(()), |(name, _)| Err(Error::argument(name, problem)))
}
