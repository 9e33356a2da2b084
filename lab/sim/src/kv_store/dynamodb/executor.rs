//! Polls the futures of one member's DynamoDB API. It stands in for Tokio.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use bytes::Bytes;
use quorate_kv_store_core::api::{self, Request, Response};
use quorate_kv_store_core::node::Time;
use quorate_kv_store_dynamodb::{BoxFuture, Call, Config, DynamoDb, Runtime, Store, Timing};
use serde_json::Value as Json;

use super::oneshot::{self, Sender};

/// The body of a response, or the error's code and message.
pub type CallResult = Result<Json, String>;

/// What a task asks of the simulation.
pub enum Effect {
    Request(Request, Sender<Result<Response, api::Error>>),
    FeatureLevel(Sender<Result<u32, api::Error>>),
    CountRanges(Range<Bytes>, Sender<Result<usize, api::Error>>),
    Sleep(Duration, Sender<()>),
    /// The call with this ID has ended.
    Respond(u64, CallResult),
}

/// Whose work a task is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    Client,
    Background,
}

#[derive(Default)]
struct Mailbox {
    time: Time,
    effects: Vec<Effect>,
    spawned: Vec<BoxFuture<'static, ()>>,
}

/// The API's store and runtime.
#[derive(Clone, Default)]
struct Shell(Arc<Mutex<Mailbox>>);

impl Shell {
    fn lock(&self) -> MutexGuard<'_, Mailbox> {
        self.0.lock().expect("one thread uses the mailbox")
    }

    /// Emits an effect at the first poll, and waits for its result.
    fn wait_for<T: Send + 'static>(
        &self,
        effect: impl FnOnce(Sender<T>) -> Effect + Send + 'static,
    ) -> BoxFuture<'static, T> {
        let shell = self.clone();
        Box::pin(async move {
            let (sender, receiver) = oneshot::channel();
            shell.lock().effects.push(effect(sender));
            receiver.await
        })
    }
}

impl Store for Shell {
    fn request(&self, request: Request) -> BoxFuture<'_, Result<Response, api::Error>> {
        self.wait_for(|sender| Effect::Request(request, sender))
    }

    fn feature_level(&self) -> BoxFuture<'_, Result<u32, api::Error>> {
        self.wait_for(Effect::FeatureLevel)
    }

    fn count_ranges(&self, keys: Range<Bytes>) -> BoxFuture<'_, Result<usize, api::Error>> {
        self.wait_for(|sender| Effect::CountRanges(keys, sender))
    }

    fn measure(&self, _: Range<Bytes>) -> BoxFuture<'_, Result<u64, api::Error>> {
        unreachable!("no client calls DescribeStreamSize")
    }
}

impl Runtime for Shell {
    fn now(&self) -> Duration {
        self.lock().time.now
    }

    fn wall_ms(&self) -> u64 {
        self.lock().time.wall.as_millis() as u64
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        self.wait_for(move |sender| Effect::Sleep(duration, sender))
    }

    fn spawn(&self, task: BoxFuture<'static, ()>) {
        self.lock().spawned.push(task);
    }
}

struct IsWoken(AtomicBool);

impl Wake for IsWoken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

struct Task {
    future: BoxFuture<'static, ()>,
    origin: Origin,
    is_woken: Arc<IsWoken>,
}

pub struct Executor {
    api: DynamoDb,
    shell: Shell,
    tasks: Vec<Task>,
}

impl Executor {
    /// The background jobs begin with the first [`Self::poll`].
    pub fn new(timing: Timing) -> Self {
        let shell = Shell::default();
        let (store, runtime) = (Arc::new(shell.clone()), Arc::new(shell.clone()));
        let api = DynamoDb::new(store, runtime, timing, Config::default());
        shell.spawn(Box::pin(api.clone().run_jobs()));
        Self {
            api,
            shell,
            tasks: Vec::new(),
        }
    }

    /// Adds a client's call, which ends with an [`Effect::Respond`].
    pub fn call(&mut self, id: u64, target: &str, body: &Json) {
        let call = Call::parse(target, body.to_string().as_bytes(), Config::default());
        let call = call.expect("the request is well formed");
        let (api, shell) = (self.api.clone(), self.shell.clone());
        let task = async move {
            let result = match api.execute(call).await {
                Ok(body) => Ok(serde_json::from_slice(&body).expect("a response is JSON")),
                Err(error) => Err(error.to_string()),
            };
            shell.lock().effects.push(Effect::Respond(id, result));
        };
        self.add(Box::pin(task), Origin::Client);
    }

    /// Polls tasks until all of them wait.
    pub fn poll(&mut self, time: Time) -> Vec<(Effect, Origin)> {
        self.shell.lock().time = time;
        let mut effects = Vec::new();
        loop {
            let spawned = std::mem::take(&mut self.shell.lock().spawned);
            for future in spawned {
                self.add(future, Origin::Background);
            }
            let is_woken = |task: &Task| task.is_woken.0.swap(false, Ordering::Relaxed);
            let Some(index) = self.tasks.iter().position(is_woken) else {
                return effects;
            };
            let task = &mut self.tasks[index];
            let waker = Waker::from(Arc::clone(&task.is_woken));
            let state = task.future.as_mut().poll(&mut Context::from_waker(&waker));
            let emitted = std::mem::take(&mut self.shell.lock().effects);
            effects.extend(emitted.into_iter().map(|effect| (effect, task.origin)));
            if state.is_ready() {
                self.tasks.remove(index);
            }
        }
    }

    fn add(&mut self, future: BoxFuture<'static, ()>, origin: Origin) {
        self.tasks.push(Task {
            future,
            origin,
            is_woken: Arc::new(IsWoken(AtomicBool::new(true))),
        });
    }
}
