//! The spans of a sampled request on one node. They are here, because the ledger's commit is the
//! innermost one, and every crate that adds further spans can see this one.
//!
//! The current span is a task-local value, as in OpenTelemetry's context propagation. So a function
//! needs no argument to add a span, and one outside a sampled request only finds that there is
//! none. Code that hands work to another task passes the span on with [`current`] and [`within`].

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum number of spans of a request on one node. A list may ask each of 64 partitions.
const SPANS_MAX: usize = 256;

tokio::task_local! {
    static CURRENT: Option<SpanContext>;
}

/// The attributes that all spans of a request get, such as the id of its booking.
pub type Tags = BTreeMap<&'static str, String>;

/// Exports spans. No method waits.
pub trait SpanSink: Send + Sync + 'static {
    /// Returns the time in microseconds since 1970.
    fn now_us(&self) -> u64;
    /// Returns a random span id, which is not 0.
    fn new_span_id(&self) -> u64;
    /// Changes a random number, so that a trace is sampled if its id ends with that number.
    fn make_sampled(&self, random: u64) -> u64;
    fn export(&self, span: SpanData, tags: &Tags);
}

/// A span as it is exported. Times are microseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SpanData {
    pub trace: u128,
    pub id: u64,
    pub parent: u64,
    pub name: &'static str,
    /// What the span is about, such as the node to which a request is forwarded.
    pub attribute: (&'static str, String),
    /// `OK`, the code of a refusal, or `ABANDONED` if the caller gave up.
    pub outcome: &'static str,
    pub began_us: u64,
    pub ended_us: u64,
}

/// A request on this node.
struct LocalTrace {
    id: u128,
    sink: Arc<dyn SpanSink>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    tags: Tags,
    /// Spans wait until the request ends, because only its response may have the tags.
    ended: Vec<SpanData>,
    begun: usize,
    is_over: bool,
}

/// The span that new spans become a part of.
#[derive(Clone)]
pub struct SpanContext {
    trace: Arc<LocalTrace>,
    span: u64,
    /// The number of local spans from the root down to this one.
    depth: u8,
}

/// Returns the span of the running task. `None` unless it serves a sampled request.
pub fn current() -> Option<SpanContext> {
    CURRENT.try_with(Clone::clone).ok().flatten()
}

/// Runs a future with `context` as its current span.
pub fn within<F: Future>(
    context: Option<SpanContext>,
    future: F,
) -> impl Future<Output = F::Output> {
    CURRENT.scope(context, future)
}

/// Adds tags to the current request. The first value of a tag stays. Requests that it causes in
/// turn add none, because they may be about other records.
pub fn tag(tags: impl FnOnce() -> Tags) {
    let Some(context) = current().filter(|it| it.depth <= 1) else { return };
    let tags = tags();
    let known = &mut context.trace.state.lock().tags;
    if tags.iter().all(|(name, value)| known.get(name).is_none_or(|it| it == value)) {
        known.extend(tags);
    }
}

/// Returns the random bits for the id of a trace that the current request causes. If the request is
/// sampled, then so is that trace.
pub fn inherit_sampling(random: u64) -> u64 {
    current().map_or(random, |context| context.trace.sink.make_sampled(random))
}

/// A sampled request that this node serves. Dropping it exports the spans that have ended, and lets
/// no further one begin.
pub struct Root(SpanContext);

impl Root {
    /// Continues a trace below the span `parent`.
    pub fn new(sink: Arc<dyn SpanSink>, trace: u128, parent: u64, tags: Tags) -> Self {
        let state = Mutex::new(State { tags, ..State::default() });
        let trace = Arc::new(LocalTrace { id: trace, sink, state });
        Self(SpanContext { trace, span: parent, depth: 0 })
    }

    pub fn context(&self) -> SpanContext {
        self.0.clone()
    }

    pub fn tags(&self) -> Tags {
        self.0.trace.state.lock().tags.clone()
    }
}

impl Drop for Root {
    fn drop(&mut self) {
        let LocalTrace { sink, state, .. } = &*self.0.trace;
        let State { tags, ended, is_over, .. } = &mut *state.lock();
        *is_over = true;
        ended.drain(..).for_each(|span| sink.export(span, tags));
    }
}

/// A span in progress, or nothing if the request is not sampled. It ends when it is dropped.
pub struct Span(Option<Box<(SpanContext, SpanData)>>);

impl Span {
    /// Begins a part of the current span.
    pub fn begin(name: &'static str, attribute: impl FnOnce() -> (&'static str, String)) -> Self {
        let has_room = |parent: &SpanContext| {
            let mut state = parent.trace.state.lock();
            state.begun += 1;
            !state.is_over && state.begun <= SPANS_MAX
        };
        Self(current().filter(has_room).map(|SpanContext { trace, span: parent, depth }| {
            let (id, began_us) = (trace.sink.new_span_id(), trace.sink.now_us());
            let data = SpanData {
                trace: trace.id,
                id,
                parent,
                name,
                attribute: attribute(),
                outcome: "ABANDONED",
                began_us,
                ended_us: began_us,
            };
            Box::new((SpanContext { trace, span: id, depth: depth.saturating_add(1) }, data))
        }))
    }

    /// Returns the ids of the trace and of this span, for a request to another node.
    pub fn ids(&self) -> Option<(u128, u64)> {
        self.0.as_deref().map(|(_, data)| (data.trace, data.id))
    }

    pub fn context(&self) -> Option<SpanContext> {
        self.0.as_deref().map(|(context, _)| context.clone())
    }

    pub fn end(mut self, outcome: &'static str) {
        if let Some((_, data)) = self.0.as_deref_mut() {
            data.outcome = outcome;
        }
    }
}

impl Drop for Span {
    fn drop(&mut self) {
        let Some((SpanContext { trace, .. }, data)) = self.0.take().map(|it| *it) else { return };
        let data = SpanData { ended_us: trace.sink.now_us(), ..data };
        let mut state = trace.state.lock();
        // A commit can outlast its request, and is then the span that explains the timeout.
        if state.is_over { trace.sink.export(data, &state.tags) } else { state.ended.push(data) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU64, Ordering};

    #[derive(Default)]
    struct Sink {
        last_id: AtomicU64,
        exported: Mutex<Vec<(SpanData, Tags)>>,
    }

    impl SpanSink for Sink {
        fn now_us(&self) -> u64 {
            0
        }
        fn new_span_id(&self) -> u64 {
            self.last_id.fetch_add(1, Ordering::Relaxed) + 1
        }
        fn make_sampled(&self, _: u64) -> u64 {
            0
        }
        fn export(&self, span: SpanData, tags: &Tags) {
            self.exported.lock().push((span, tags.clone()));
        }
    }

    fn begin(name: &'static str) -> Span {
        Span::begin(name, || ("about", String::new()))
    }

    #[tokio::test]
    async fn spans_get_the_tags_of_the_response_and_may_outlast_their_request() {
        assert_eq!((begin("unsampled").ids(), inherit_sampling(9)), (None, 9));
        let sink = Arc::new(Sink::default());
        let root = Root::new(sink.clone(), 7, 100, Tags::new());
        let booking = |id: &str| Tags::from([("booking", id.to_owned())]);
        let (late, context) = within(Some(root.context()), async {
            let serve = begin("serve");
            let commit = within(serve.context(), async { begin("commit") }).await;
            within(commit.context(), async { tag(|| booking("nested")) }).await;
            serve.end("OK");
            tag(|| booking("own"));
            tag(|| booking("later"));
            (commit, current())
        })
        .await;
        assert!(sink.exported.lock().is_empty());
        drop(root);
        drop(late);
        assert_eq!(within(context, async { begin("too late").ids() }).await, None);

        let exported = sink.exported.lock();
        let shape = exported.iter().map(|(it, _)| (it.name, it.id, it.parent, it.outcome));
        assert_eq!(Vec::from_iter(shape), [("serve", 1, 100, "OK"), ("commit", 2, 1, "ABANDONED")]);
        assert!(exported.iter().all(|(it, tags)| it.trace == 7 && *tags == booking("own")));
    }
}
