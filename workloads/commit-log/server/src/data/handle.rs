//! Access to the broker from other threads: jobs run on the broker's event loop (the data thread), between client requests.

use std::cell::RefCell;
use std::rc::Rc;

use bytes::Bytes;
use quorate_commit_log_core::{Broker, Identity, Users};
use quorate_kafka::{Reader, Request, encode_request, read_response};
use quorate_server_base::client_memory::{self, Use};
use quorate_server_base::trace::{Span, SpanKind};
use tokio::sync::{mpsc, oneshot, watch};

use super::shard::Shard;
use super::{now, trace_tag};

/// Capacity of the job queue. Callers wait when it is full.
const QUEUE_CAPACITY: usize = 64;

type Job = Box<dyn FnOnce(&mut Broker) + Send>;

/// Submits jobs to the data thread.
#[derive(Clone)]
pub struct BrokerHandle(mpsc::Sender<Job>);

/// The receiving end of the job queue.
pub struct JobQueue(mpsc::Receiver<Job>);

/// Creates the job queue.
pub fn channel() -> (BrokerHandle, JobQueue) {
    let (sender, receiver) = mpsc::channel(QUEUE_CAPACITY);
    (BrokerHandle(sender), JobQueue(receiver))
}

impl BrokerHandle {
    /// Passes every change of the users on to the broker.
    pub async fn follow_users(self, mut users: watch::Receiver<Users>) {
        while users.changed().await.is_ok() {
            let users = users.borrow().clone();
            self.run(|broker| broker.set_users(users)).await;
        }
    }

    /// Sends a Kafka request to any broker, once; `None` if there is no response.
    pub async fn request<R: Request>(
        &self,
        to: i32,
        identity: Identity,
        version: i16,
        request: &R,
    ) -> Option<R::Response> {
        let mut frame =
            Bytes::from(encode_request(0, version, "http", request).concat()).slice(4..);
        let mut span = Span::child("commit_log.relay", SpanKind::Client);
        span.set("quorate.broker", i64::from(to));
        if let Some(trace) = span.context().filter(|_| span.is_recording()) {
            frame = trace_tag::attach(frame, trace);
        }
        let (sender, receiver) = oneshot::channel();
        let then = Box::new(move |frame: Bytes| {
            let memory = client_memory::global().charge(Use::Reply, frame.len());
            drop(sender.send(memory.attach(frame)));
        });
        self.run(move |broker| broker.relay(to, identity, frame, then, now()))
            .await?;
        let mut reader = Reader::new(receiver.await.ok()?, usize::MAX);
        Some(read_response::<R>(&mut reader, version).ok()?.1)
    }

    /// Like [`Self::request`], as the broker itself.
    pub async fn internal_request<R: Request>(
        &self,
        to: i32,
        version: i16,
        request: &R,
    ) -> Option<R::Response> {
        let identity = Identity {
            is_broker: true,
            ..Identity::default()
        };
        self.request(to, identity, version, request).await
    }

    /// Runs a job and returns its result; `None` if the data thread has stopped.
    pub async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Broker) -> T + Send + 'static,
    ) -> Option<T> {
        let (sender, receiver) = oneshot::channel();
        // The caller may have gone away.
        let job: Job = Box::new(move |broker| drop(sender.send(job(broker))));
        self.0.send(job).await.ok()?;
        receiver.await.ok()
    }
}

impl JobQueue {
    /// Runs jobs until every handle is dropped.
    pub async fn run(mut self, shard: Rc<RefCell<Shard>>) {
        while let Some(job) = self.0.recv().await {
            job(&mut shard.borrow_mut().broker);
            shard.borrow_mut().deliver();
        }
    }
}
