//! What a log tells the operator about an outage of its disk.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use tracing::{Dispatch, Event, Level, Subscriber, dispatcher};
use tracing_subscriber::{
    layer::{Context, Layer, SubscriberExt},
    registry,
};

use super::{Folder, settle};
use crate::store::{files::error::StoreError, log::writing::Writer};

struct CountWarnings(Arc<AtomicUsize>);

impl<S: Subscriber> Layer<S> for CountWarnings {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if *event.metadata().level() == Level::WARN {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }
}

fn warnings_of(work: impl FnOnce()) -> usize {
    // While a process has only one dispatcher, another test's thread can disable a call site for all threads.
    let _second = Dispatch::new(registry());
    let count = Arc::new(AtomicUsize::new(0));
    let counting = Dispatch::new(registry().with(CountWarnings(count.clone())));
    dispatcher::with_default(&counting, work);
    count.load(Ordering::Relaxed)
}

/// The writer publishes its failure only at the end of its step. A publisher may meet the same outage before that.
#[tokio::test(start_paused = true)]
async fn an_outage_that_the_writer_and_a_publisher_meet_together_causes_one_warning() {
    let problem = StoreError::Other("the disk is full".to_owned());
    for is_writer_first in [true, false] {
        let folder = Folder::new("outage");
        let log = folder.open(50_000).await;
        settle().await;

        let commit_fails = || _ = Writer { log: log.clone() }.handle_outcome(&Err(problem.clone()), false);
        let journal_fails = || log.note_refused_write(&problem);
        let (first, second): (&dyn Fn(), &dyn Fn()) =
            if is_writer_first { (&commit_fails, &journal_fails) } else { (&journal_fails, &commit_fails) };
        assert_eq!([warnings_of(first), warnings_of(second)], [1, 0], "the writer is first: {is_writer_first}");
        log.close().await.unwrap();
    }
}
