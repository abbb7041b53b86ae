//! The process's log, handed to a function. A process has one, whatever language its parts are in.

use std::{
    cell::Cell,
    fmt::{self, Write},
    io,
    sync::{
        Arc, OnceLock, RwLock,
        atomic::{AtomicUsize, Ordering},
    },
};

use dtt_core::sync::Unpoisoned;
pub use tracing::Level;
use tracing::{
    Event, Metadata,
    field::{Field, Visit},
    span,
};
use tracing_subscriber::{
    Layer, Registry,
    layer::{Context, SubscriberExt},
};

/// The levels of the log. Each includes those before it.
pub const LEVELS: [Level; 5] = [Level::ERROR, Level::WARN, Level::INFO, Level::DEBUG, Level::TRACE];

/// Takes a line: its level, where it comes from (`dtt::topic` for example), and the text. Any thread may call it,
/// also several at once.
pub type Sink = Arc<dyn Fn(Level, &'static str, String) + Send + Sync>;

/// How many levels the sink wants, and the sink.
static SINK: RwLock<Option<(usize, Sink)>> = RwLock::new(None);
/// The sink's number of levels, or 0. It filters most lines out without a lock. It changes only under the sink's
/// lock.
static WANTED: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    /// Set during a call of the sink. A sink that logs by means of the library would call itself forever.
    static LOGGING: Cell<bool> = const { Cell::new(false) };
}

/// Subscribes to the process's log. Returns false if `tracing` has another subscriber.
pub fn claim() -> bool {
    static CLAIMED: OnceLock<bool> = OnceLock::new();
    *CLAIMED.get_or_init(|| tracing::subscriber::set_global_default(Registry::default().with(ToSink)).is_ok())
}

/// Hands the lines of the first `levels` [`LEVELS`] to a sink, which replaces the present one. Lines of the engine
/// come at any level, those of the libraries below it only as errors and warnings. The replaced sink is dropped when
/// its last call has returned.
pub fn set(sink: Option<(usize, Sink)>) {
    let before = {
        let mut present = SINK.write().unpoisoned();
        WANTED.store(sink.as_ref().map_or(0, |(levels, _)| *levels), Ordering::Relaxed);
        std::mem::replace(&mut *present, sink)
    };
    tracing::callsite::rebuild_interest_cache();
    drop(before);
}

/// Whether a warning reaches the program.
pub fn takes_warnings() -> bool {
    WANTED.load(Ordering::Relaxed) >= number(Level::WARN)
}

/// Logs the failure of a callback, or writes it to standard error if no sink takes warnings.
pub fn warn_of_callback(problem: impl fmt::Display) {
    if takes_warnings() {
        tracing::warn!(target: "dtt::callback", "{problem}");
    } else {
        write_to_stderr(problem);
    }
}

/// The last resort for a loss that no call can return and no log takes.
pub fn write_to_stderr(problem: impl fmt::Display) {
    // `eprintln` would panic if the program has closed its standard error.
    let _ = io::Write::write_all(&mut io::stderr(), format!("dtt: {problem}\n").as_bytes());
}

/// Hands the process's log to the sink. A line ends with the engine's spans around it, as in `peer=ID topic=ID node=ID`.
struct ToSink;

/// The fields of a span as text. Its `id` is named after the span.
struct SpanText(String);

/// The place of a level among [`LEVELS`], counted from 1.
fn number(level: Level) -> usize {
    LEVELS.iter().position(|known| *known == level).map_or(LEVELS.len(), |place| place + 1)
}

/// Whether a sink with this number of levels wants such lines.
fn is_wanted(metadata: &Metadata<'_>, levels: usize) -> bool {
    let is_ours = metadata.target() == "dtt" || metadata.target().starts_with("dtt::");
    let most = if is_ours { levels } else { levels.min(number(Level::WARN)) };
    (is_ours || metadata.is_event()) && number(*metadata.level()) <= most
}

impl Layer<Registry> for ToSink {
    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, Registry>) -> bool {
        is_wanted(metadata, WANTED.load(Ordering::Relaxed))
    }

    fn max_level_hint(&self) -> Option<tracing::level_filters::LevelFilter> {
        let most = WANTED.load(Ordering::Relaxed).checked_sub(1);
        Some(most.and_then(|most| LEVELS.get(most).copied()).into())
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, Registry>) {
        if LOGGING.replace(true) {
            return;
        }
        // Held during the call, so that the sink is not dropped before its end.
        let sink = SINK.read().unpoisoned().clone();
        let metadata = event.metadata();
        // Another sink may have replaced it since the line passed the filter.
        if let Some((_, sink)) = sink.filter(|(levels, _)| is_wanted(metadata, *levels)) {
            let mut text = Text(String::new());
            event.record(&mut text);
            // Each name appears once: the event's own field wins, and then the innermost span.
            let mut names: Vec<_> = event.fields().map(|field| field.name()).collect();
            for span in context.event_scope(event).into_iter().flatten() {
                if !names.contains(&span.name()) {
                    names.push(span.name());
                    text.0.extend(span.extensions().get::<SpanText>().map(|fields| fields.0.as_str()));
                }
            }
            // iroh's lines may name a peer's relay, with its token.
            sink(*metadata.level(), metadata.target(), dtt_core::redact_tokens(&text.0));
        }
        LOGGING.set(false);
    }

    fn on_new_span(&self, attributes: &span::Attributes<'_>, id: &span::Id, context: Context<'_, Registry>) {
        let Some(span) = context.span(id) else { return };
        let mut text = String::new();
        attributes.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            let name = if field.name() == "id" { span.name() } else { field.name() };
            text += &format!(" {name}={value:?}");
        });
        span.extensions_mut().insert(SpanText(text));
    }
}

/// The message first, and then the fields as `name=value`.
struct Text(String);

impl Visit for Text {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // Writing to a string cannot fail.
        let _ = match field.name() {
            "message" => {
                let rest = std::mem::take(&mut self.0);
                write!(self.0, "{value:?}{rest}")
            }
            name => write!(self.0, " {name}={value:?}"),
        };
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::Mutex, time::Instant};

    use dtt_core::{Error, JoinOptions, SecretKey};

    use super::*;
    use crate::{
        runtime,
        support_test::{LIMIT, alone, inside},
    };

    /// The process has one sink.
    static SINK_IN_USE: Mutex<()> = Mutex::new(());

    #[test]
    fn failed_dials_and_control_requests_show_their_context_and_reason_and_no_secret() {
        const SECRET: &str = "correct horse battery staple";
        let (_inside, _exclusive) = (inside(), SINK_IN_USE.lock().unpoisoned());
        assert!(claim());
        let lines = Arc::new(Mutex::new(Vec::new()));
        let into = lines.clone();
        set(Some((number(Level::DEBUG), Arc::new(move |_, _, text| into.lock().unpoisoned().push(text)))));

        let [(client, shared), (server, _shared)] = [alone(), alone()];
        let unknown = SecretKey::from_bytes(&[9; 32]).public();
        let topic = runtime::wait(async {
            shared.join_peers([server.addr()]).await.unwrap();
            shared.joined_within(LIMIT).await.unwrap();
            let topic = client.join("only the client's", SECRET.as_bytes(), JoinOptions::default()).await.unwrap();
            for peer in [server.id(), unknown] {
                let response = topic.request(peer, "confidential", LIMIT).await;
                assert!(matches!(response, Err(Error::NotAMember(_))), "{response:?}");
            }
            topic
        })
        .unwrap();
        set(None);

        let lines = lines.lock().unpoisoned().clone();
        let expect = |start: &str, reason: &str, end: &str| {
            let is_it = |line: &String| line.starts_with(start) && line.contains(reason) && line.ends_with(end);
            assert!(lines.iter().any(is_it), "no line with {start:?}, {reason:?} and {end:?}: {lines:#?}");
        };
        let [client, server, unknown] = [client.id(), server.id(), unknown].map(|id| id.fmt_short().to_string());
        let context = format!("topic={} node={client}", &topic.id().to_string()[..10]);
        expect("a dial failed error=", "address", &format!("peer={unknown} {context}"));
        expect(&format!("a control request failed peer={server}"), "reset", &context);
        expect("a control request was not served", "not proven", &format!("peer={client} node={server}"));

        let ticket = topic.ticket(false).unwrap();
        let (text, log) = (ticket.to_text(), lines.concat());
        for secret in [SECRET.as_bytes(), b"confidential", text.as_bytes(), ticket.root().as_bytes()] {
            let hex = data_encoding::HEXLOWER.encode(secret);
            for form in [String::from_utf8_lossy(secret).into_owned(), hex, format!("{secret:?}")] {
                assert!(!log.contains(&form), "{form}");
            }
        }
    }

    #[test]
    fn a_sink_gets_the_levels_that_it_wants_and_is_dropped_when_it_is_replaced() {
        let _exclusive = SINK_IN_USE.lock().unpoisoned();
        assert!(claim() && claim());
        let lines = Arc::new(Mutex::new(Vec::new()));
        let into = lines.clone();
        let sink: Sink = Arc::new(move |level, target, text| {
            // It would call itself.
            tracing::error!(target: "dtt::test::log", "inside");
            // Other tests log too.
            if target.starts_with("dtt::test::log") || target == "elsewhere::log" {
                into.lock().unpoisoned().push((level, target, text));
            }
        });
        let log = || {
            tracing::debug!(target: "dtt::test::log", size = 3, "{} it", "read");
            tracing::trace!(target: "dtt::test::log", "too much");
            tracing::warn!(target: "elsewhere::log", name = "http://a/?token=sesame", "noticed");
            tracing::info!(target: "elsewhere::log", "not ours");
        };
        set(Some((4, sink)));
        log();
        set(Some((1, Arc::new(|_, _, _| {}))));
        let deadline = Instant::now() + LIMIT;
        while Arc::strong_count(&lines) > 1 {
            // The thread of another test may be calling it.
            assert!(Instant::now() < deadline, "the sink is still there");
            std::thread::yield_now();
        }
        log();
        set(None);
        log();
        let debug = (Level::DEBUG, "dtt::test::log", "read it size=3".to_owned());
        let warning = (Level::WARN, "elsewhere::log", "noticed name=\"http://a/?token=***\"".to_owned());
        assert_eq!(*lines.lock().unpoisoned(), [debug, warning]);
    }
}
