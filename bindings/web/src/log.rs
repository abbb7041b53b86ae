//! Hands the engine's log lines and panics to the Worker's script.

use std::{
    fmt::{Debug, Write},
    sync::Mutex,
};

use tracing::{
    Event, Metadata, Subscriber,
    field::Field,
    level_filters::LevelFilter,
    span::{Attributes, Id, Record},
};
use wasm_bindgen::prelude::*;

static LEVEL: Mutex<LevelFilter> = Mutex::new(LevelFilter::OFF);

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(js_name = dttLog)]
    fn log(level: &str, target: &str, text: &str);
    #[wasm_bindgen(js_name = dttPanic)]
    fn report_panic(text: &str);
}

#[wasm_bindgen(js_name = setLogLevel)]
pub fn set_log_level(level: &str) {
    LEVEL.lock().into_iter().for_each(|mut it| *it = level.parse().unwrap_or(LevelFilter::INFO));
    if tracing::subscriber::set_global_default(Lines).is_ok() {
        std::panic::set_hook(Box::new(|panic| report_panic(&panic.to_string())));
    }
    tracing::callsite::rebuild_interest_cache();
}

/// It takes events, and no spans.
struct Lines;

impl Subscriber for Lines {
    fn enabled(&self, about: &Metadata<'_>) -> bool {
        about.is_event() && LEVEL.lock().is_ok_and(|level| *about.level() <= *level)
    }

    fn event(&self, event: &Event<'_>) {
        let (mut text, about) = (String::new(), event.metadata());
        event.record(&mut |field: &Field, value: &dyn Debug| {
            // A string takes everything.
            let _ =
                if field.name() == "message" { write!(text, "{value:?}") } else { write!(text, " {field}={value:?}") };
        });
        log(&about.level().as_str().to_ascii_lowercase(), about.target(), &text);
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
