use std::{path::PathBuf, time::Duration};

use super::{settings::settings, table::Limits};

/// A hundred years are forever.
const KEEP: Limits = Limits::Time(Duration::from_secs(1), Duration::from_secs(36_500 * 24 * 3600));
/// The number fits into 32 bits, so that it fits everywhere.
const SIZE: Limits = Limits::Size(1, 4095 << 20);

settings! {
    /// A log on disk, with which a topic remembers its messages. Topics of version 1 have none.
    [PartialEq] LogConfig, LogConfigBuilder builds LogConfig = std::convert::identity;
    Topic "log."
    copy {
        /// How long the log keeps a message after it has stored it. Time between two runs counts once another member has been met.
        keep: Duration = "90d" within KEEP;
        /// The most bytes of this topic's messages that the log keeps. If there are more, the oldest go, but not those of
        /// authors with few messages.
        size: usize = "256MiB" within SIZE;
    }
    lend {
        /// The file of the log, which is made if there is none. Several topics of a process can share a file. It tells nobody
        /// who has no secret what was said, nor by whom. By default, the topic has no log.
        path: Option<PathBuf> = "default";
    }
}
