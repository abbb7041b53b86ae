//! The stages of a watch on the opener's side. A driver only moves its frames.

use super::{
    io::{Summary, TaskId},
    machine::Replica,
};
use crate::wire::v2::replication::{Frame, Update, Watch, WatchRequest};

/// A frame has come out of its turn.
#[derive(Debug)]
pub(crate) struct OutOfTurn;

/// It outlasts its link, since the last Haves of a peer that leaves still count.
#[derive(Debug)]
pub(crate) struct Opener {
    task: TaskId,
    is_keeper: bool,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    AwaitingHello(Summary),
    /// The responder's digests are compared with the summary.
    Reconciling(Summary),
    Following,
    /// The responder has been asked for another round.
    InRound,
}

impl Opener {
    /// Also returns the request.
    pub(crate) fn new(replica: &mut Replica, task: TaskId, is_neighbor: bool) -> (Self, Watch) {
        let (watch, summary) = replica.begin_watch(task, is_neighbor);
        (Self { task, is_keeper: false, stage: Stage::AwaitingHello(summary) }, watch)
    }

    #[cfg(feature = "net")]
    pub(crate) fn is_keeper(&self) -> bool {
        self.is_keeper
    }

    /// Whether the responder owes a frame.
    pub(crate) fn awaits_response(&self) -> bool {
        !matches!(self.stage, Stage::Following)
    }

    /// Returns the follow-up to send.
    pub(crate) fn request(&mut self, request: WatchRequest) -> Vec<u8> {
        if request == WatchRequest::Round {
            self.stage = Stage::InRound;
        }
        request.to_bytes()
    }

    /// Gives the replica a frame. Returns the follow-up that the frame calls for, if any.
    pub(crate) fn take(&mut self, replica: &mut Replica, update: Update) -> Result<Option<Vec<u8>>, OutOfTurn> {
        let mut follow_up = None;
        self.stage = match (std::mem::replace(&mut self.stage, Stage::Following), &update) {
            (Stage::AwaitingHello(summary), Update::Hello(hello)) => {
                self.is_keeper = hello.keeper.is_some();
                Stage::Reconciling(summary)
            }
            (Stage::Reconciling(summary), Update::Digests(digests)) => {
                follow_up = Some(digests.iter().map(|digest| u8::from(summary.differs(digest))).collect());
                Stage::Reconciling(summary)
            }
            (Stage::AwaitingHello(_), _) | (_, Update::Hello(_) | Update::Digests(_)) => return Err(OutOfTurn),
            (_, Update::Synced(_)) => Stage::Following,
            (stage, _) => stage,
        };
        replica.update(self.task, self.is_keeper, update);
        Ok(follow_up)
    }
}
