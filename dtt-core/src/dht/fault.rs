//! Diagnoses why the DHT is unusable.

use std::fmt;

use super::proto::Outcome;

/// With fewer requests, silence may be chance.
const MIN_SAMPLES: usize = 24;

/// A fault, inferred from unanswered queries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DhtFault {
    /// Nobody answers.
    Unreachable,
    /// Many nodes that answered before are silent now, while others answer.
    Blocked,
    /// Most nodes have never answered.
    Ignored,
}

impl DhtFault {
    pub(crate) fn of(outcomes: &[Outcome]) -> Option<Self> {
        let count = |is: Outcome| outcomes.iter().filter(|outcome| **outcome == is).count();
        let asked = outcomes.len();
        let answered = count(Outcome::Answered);
        let fell_silent = count(Outcome::FellSilent);

        if outcomes.iter().rev().take_while(|outcome| **outcome != Outcome::Answered).count() >= MIN_SAMPLES {
            Some(Self::Unreachable)
        } else if asked < MIN_SAMPLES {
            None
        } else if fell_silent * 4 >= asked {
            Some(Self::Blocked)
        } else {
            // In the public DHT, a quarter of all nodes is gone at any time.
            (asked >= 3 * MIN_SAMPLES && answered * 3 < asked).then_some(Self::Ignored)
        }
    }
}

/// The fault and its remedy, without a final period.
impl fmt::Display for DhtFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unreachable => "no DHT node answers: this network may have no way out, or let no UDP through",
            Self::Blocked => {
                "many DHT nodes have stopped answering this address: they block it for some minutes if it asks too much, also for \
                 other programs behind it"
            }
            Self::Ignored => {
                "most DHT nodes ignore this address, as they do with some cloud providers: another address helps, or a ticket with \
                 addresses"
            }
        })
    }
}
