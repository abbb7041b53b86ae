//! Opens a topic's log, and starts its writer.

use std::sync::Arc;

use super::{recovery, topic_log::Log, writing::Writer};
use crate::{
    base::{
        error::{Error, Result},
        platform::HAS_FILES,
        task,
    },
    config::LogConfig,
    store::files::{error::StoreError, file},
    wire::LogKey,
};

impl Log {
    /// Opens the log that a topic's options name, if they name one. It stays locked until it is closed: see [`super::CloseGuard`].
    pub(crate) async fn open(config: &LogConfig, key: LogKey) -> Result<Option<Arc<Self>>> {
        if !HAS_FILES {
            return Ok(None);
        }
        let Some(path) = config.path().clone() else { return Ok(None) };

        let config = config.clone();
        let open = move || {
            let open = || {
                let writer = Writer { log: recovery::open(&path, &config, key)? };
                // The database names its side files before a message can go into one. On a full disk, the log opens as failing.
                writer.step();
                Ok::<_, StoreError>(writer)
            };
            open().map_err(|error| file::problem(&path, error))
        };

        let writer = task::blocking(open).await.ok_or_else(|| Error::Internal("the log was not opened".into()))??;
        task::spawn(writer.clone().run());
        Ok(Some(writer.log))
    }
}
