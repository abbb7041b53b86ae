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
            let delivered = asked - count(Outcome::AllSilent);
            (delivered >= 3 * MIN_SAMPLES && answered * 3 < delivered).then_some(Self::Ignored)
        }
    }
}

/// The fault and its remedy, without a final period.
impl fmt::Display for DhtFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unreachable => {
                "no DHT node answers: this network may have no way out or let no UDP through, or many programs share its address, \
                 and DHT nodes have banned that address for some minutes"
            }
            Self::Blocked => {
                "many DHT nodes have stopped answering, while others answer: either the link loses many packets, or those nodes have \
                 banned this address for some minutes, since the programs that share it have asked too much"
            }
            Self::Ignored => {
                "most DHT nodes ignore this address, as they do with some cloud providers: another address helps, or a ticket with \
                 addresses"
            }
        })
    }
}
