//! Lets a process send other frames than its engine has written.

use std::{fmt::Debug, sync::Arc};

use dtt_core::{
    simulation::short_frames,
    wire::v2::short_form::{PreviousEnvelope, ShortResponse},
};

/// The kind of the control request that fetches messages.
const WANT: u8 = 8;

/// Where a frame is sent.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Place {
    /// The kind of the stream's control request. Gossip has none.
    pub(crate) request: Option<u8>,
    pub(crate) is_response: bool,
    /// Counts from 0, after the header.
    pub(crate) index: usize,
    pub(crate) has_wrong_header: bool,
}

pub(crate) trait Tamper: Debug + Send + Sync {
    /// Whether the next stream begins with a wrong proof of membership.
    fn spoils_header(&self) -> bool;
    /// What is sent in place of a frame.
    fn rewrite(&self, place: Place, frame: Vec<u8>) -> Vec<Vec<u8>>;
}

/// Tampers with one stream.
#[derive(Debug)]
pub(super) struct Rewriter {
    tamper: Arc<dyn Tamper>,
    pub(super) place: Place,
    awaits_header: bool,
    partial: Vec<u8>,
    /// The state of a stream of gossip, and that of a response.
    previous: PreviousEnvelope,
    response: ShortResponse,
}

impl Rewriter {
    pub(super) fn new(tamper: Arc<dyn Tamper>, is_response: bool) -> Self {
        let has_wrong_header = !is_response && tamper.spoils_header();
        let place = Place { request: None, is_response, index: 0, has_wrong_header };
        Self {
            tamper,
            place,
            awaits_header: !is_response,
            partial: Vec::new(),
            previous: Default::default(),
            response: Default::default(),
        }
    }

    /// The bytes to send for the frames that these bytes complete.
    pub(super) fn write(&mut self, request: Option<u8>, bytes: &[u8]) -> Vec<u8> {
        self.place.request = request;
        self.partial.extend_from_slice(bytes);
        let mut out = Vec::new();
        while let Some(end) = self.partial.first_chunk().map(|length| 4 + u32::from_be_bytes(*length) as usize)
            && end <= self.partial.len()
        {
            let mut frame = self.partial[4..end].to_vec();
            self.partial.drain(..end);
            let frames = if std::mem::take(&mut self.awaits_header) {
                frame[rand::random_range(0..32)] ^= u8::from(self.place.has_wrong_header);
                vec![frame]
            } else {
                let whole = self.restore(&frame);
                let frames = self.tamper.rewrite(self.place, whole);
                self.place.index += 1;
                frames
            };
            for frame in frames {
                out.extend_from_slice(&(frame.len() as u32).to_be_bytes());
                out.extend_from_slice(&frame);
            }
        }
        out
    }

    /// A tamperer gets whole frames, and sends them whole. So it can change or drop one without spoiling the later ones.
    fn restore(&mut self, frame: &[u8]) -> Vec<u8> {
        let whole = match (self.place.request, self.place.is_response) {
            (None, _) => short_frames::restore(frame.into(), &mut self.previous),
            (Some(WANT), true) => self.response.restore(frame.to_vec().into()),
            _ => return frame.to_vec(),
        };
        whole.expect("the engine has written the frame").into()
    }
}
