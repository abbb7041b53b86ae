//! Events by callback.

use std::sync::Arc;

use dtt_core::Topic;
use dtt_embed::{Listener, Listening, Outcome as CallOutcome, log};

use super::{
    call::Outcome,
    error::ListenerError,
    event::{Event, event},
};

/// Receives the events of a topic.
///
/// The library makes one call at a time, in order, on one of its own threads. A slow listener holds nothing up. If its
/// queue is full, the oldest events are dropped, and an event says how many. An error that it throws becomes a warning
/// in the log, or on standard error while the log is off, and the next event comes all the same. With the option `log.reader`,
/// the error ends the listening instead, since the next commit would cover the event. A listener may call anything, also
/// functions that close.
#[uniffi::export(foreign)]
pub trait EventListener: Send + Sync {
    /// Receives the next event.
    fn on_event(&self, event: Event) -> Result<(), ListenerError>;

    /// Comes once, after the last event: the topic was closed, or the listening has ended.
    fn on_end(&self) -> Result<(), ListenerError>;
}

/// A listener that receives events. It keeps its topic open, and goes on even if this object is gone.
#[derive(uniffi::Object)]
pub struct RawListening {
    listening: Arc<Listening>,
}

#[uniffi::export]
impl RawListening {
    /// Ends the calls: no further one begins, but one that has begun may still run. This may be called twice, and
    /// inside the listener.
    pub fn stop(&self) {
        self.listening.stop();
    }
}

impl RawListening {
    pub(super) fn start(topic: &Topic, listener: Arc<dyn EventListener>) -> Outcome<Self> {
        Ok(Self { listening: Listening::start(topic, Ear { listener, outcome: CallOutcome::Handled })? })
    }
}

/// A listener of the application.
struct Ear {
    listener: Arc<dyn EventListener>,
    /// How the last call has ended.
    outcome: CallOutcome,
}

impl Listener for Ear {
    fn call(&mut self, next: dtt_core::Event) {
        let called = event(next).map_or(Ok(()), |event| self.listener.on_event(event));
        self.outcome = if called.is_ok() { CallOutcome::Handled } else { CallOutcome::Failed };
        warn(called);
    }

    fn take_outcome(&mut self) -> CallOutcome {
        self.outcome
    }

    fn end(self) {
        warn(self.listener.on_end());
    }
}

fn warn(called: Result<(), ListenerError>) {
    let Err(error) = called else { return };
    if log::takes_warnings() {
        tracing::warn!(target: "dtt::listener", %error, "an event listener failed");
    } else {
        log::write_to_stderr(format_args!("an event listener failed: {error}"));
    }
}

#[cfg(test)]
mod tests {
    use std::{
        sync::{Condvar, Mutex, mpsc},
        time::Duration,
    };

    use dtt_embed::runtime;

    use super::*;

    /// There are more of them than threads in the runtime's pool.
    const BLOCKED: usize = 600;
    const LIMIT: Duration = Duration::from_secs(60);

    /// Blocks in its first call until the gate opens. It reports its calls and its end.
    struct Blocks {
        gate: Arc<(Mutex<bool>, Condvar)>,
        called: mpsc::Sender<()>,
        ended: mpsc::Sender<()>,
    }

    impl EventListener for Blocks {
        fn on_event(&self, _: Event) -> Result<(), ListenerError> {
            let _ = self.called.send(());
            let closed = self.gate.0.lock().unwrap();
            drop(self.gate.1.wait_while(closed, |open| !*open).unwrap());
            Ok(())
        }

        fn on_end(&self) -> Result<(), ListenerError> {
            let _ = self.ended.send(());
            Ok(())
        }
    }

    /// Runs a future on the library's threads, and fails if it does not end.
    fn within_limit<T: Send + 'static>(what: &str, call: impl Future<Output = T> + Send + 'static) -> T {
        let (tell, told) = mpsc::channel();
        runtime::handle().unwrap().spawn(async move { tell.send(call.await) });
        told.recv_timeout(LIMIT).unwrap_or_else(|_| panic!("{what} did not end within {LIMIT:?}"))
    }

    #[test]
    fn listeners_that_block_hold_up_neither_the_engine_nor_other_listeners() {
        let config = || dtt_core::Testnet::node_config_for(&["127.0.0.1:1".to_owned()]).build();
        let spawn = move || dtt_core::Node::spawn(config());
        let nodes = within_limit("starting", async move { (spawn().await.unwrap(), spawn().await.unwrap()) });
        let join = |node: &dtt_core::Node| {
            let node = node.clone();
            within_limit("joining", async move { node.join("blocked", b"s", Default::default()).await.unwrap() })
        };
        let (topic, other) = (join(&nodes.0), join(&nodes.1));
        let gate = Arc::new((Mutex::new(false), Condvar::new()));
        let ((called, is_called), (ended, is_ended)) = (mpsc::channel(), mpsc::channel());
        let blocks = || -> Arc<dyn EventListener> {
            Arc::new(Blocks { gate: gate.clone(), called: called.clone(), ended: ended.clone() })
        };
        let start = |topic: &dtt_core::Topic| RawListening::start(topic, blocks()).unwrap();
        let listening: Vec<_> = (0..BLOCKED).map(|_| start(&topic)).collect();
        for number in 0..BLOCKED {
            is_called.recv_timeout(LIMIT).unwrap_or_else(|_| panic!("listener {number} of {BLOCKED} was not called"));
        }
        // All of them block now. Nodes still meet and messages still arrive.
        let address = nodes.0.addr();
        let received = within_limit("delivering a message", async move {
            let mut events = topic.subscribe();
            other.join_peers([address]).await.unwrap();
            other.joined().await.unwrap();
            other.broadcast(b"through".to_vec()).await.unwrap();
            loop {
                if let Some(dtt_core::Event::Received(message)) = events.next().await {
                    return message.content;
                }
            }
        });
        assert_eq!(received, b"through"[..]);
        within_limit("closing", async move { tokio::try_join!(nodes.0.close(), nodes.1.close()) }).unwrap();
        *gate.0.lock().unwrap() = true;
        gate.1.notify_all();
        for _ in &listening {
            is_ended.recv_timeout(LIMIT).expect("each listener is told the end");
        }
        assert!(is_ended.try_recv().is_err(), "and once only");
    }
}
