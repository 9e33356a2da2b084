//! Lets the Cache server's other threads access the keyspace. They submit jobs, which run atomically on the data thread that owns
//! the keys. Like a reply to a client, a job's result is held until replication and the primary's lease allow it to be sent.

use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;
use std::time::{Duration, Instant};

use quorate_cache_core::cluster::member::{Barrier, Release};
use quorate_cache_core::{IoMode, Millis, Session};
use quorate_resp::Request;
use quorate_server_base::trace::{self, Span, SpanKind};
use tokio::sync::{mpsc, oneshot};
use tokio::task::spawn_local;

use super::clients::Client;
use super::external_memory::ReserveError;
use super::resp_value::RespValue;
use super::server::Server;
use super::stale_reads::{self, StaleRoute};
use super::{deferred, delivery, now, requests};
use crate::reservation::Reservation;

/// The capacity of the job queue. Further callers wait.
const QUEUE_CAPACITY: usize = 1024;

type Job = Box<dyn FnOnce(&mut JobContext<'_>) -> Completion + Send>;
/// Delivers a job's result to its caller.
type Completion = Box<dyn FnOnce() + Send>;

/// The job's effect may be lost, or the data thread has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OutcomeUnknown;

/// Submits jobs to the data thread.
#[derive(Clone)]
pub struct DataHandle(mpsc::Sender<Job>);

/// The data thread's end of the job queue.
pub struct JobReceiver(mpsc::Receiver<Job>);

/// Creates the job queue.
pub fn job_channel() -> (DataHandle, JobReceiver) {
    let (sender, receiver) = mpsc::channel(QUEUE_CAPACITY);
    (DataHandle(sender), JobReceiver(receiver))
}

impl DataHandle {
    /// Runs a job, and waits until its result may be released.
    pub async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut JobContext<'_>) -> T + Send + 'static,
    ) -> Result<T, OutcomeUnknown> {
        let (sender, receiver) = oneshot::channel();
        let parent = trace::current();
        let job: Job = Box::new(move |context| {
            let apply = Span::child_of(parent, "cache.apply", SpanKind::Internal);
            let result = job(context);
            drop(apply);
            let parent = parent.filter(|_| context.barrier != Barrier::default());
            let commit = Span::child_of(parent, "cache.commit", SpanKind::Internal);
            Box::new(move || {
                drop(commit);
                // The caller may have been cancelled.
                drop(sender.send(result));
            })
        });
        self.0.send(job).await.map_err(|_| OutcomeUnknown)?;
        receiver.await.map_err(|_| OutcomeUnknown)
    }
}

/// Lets a job run commands, like a newly connected client.
pub struct JobContext<'s> {
    server: &'s mut Server,
    client: &'s Client,
    session: Session,
    now: Millis,
    barrier: Barrier,
}

impl JobContext<'_> {
    /// Runs a command.
    pub fn execute(&mut self, request: &Request) -> RespValue {
        let (server, length) = (&mut *self.server, request.size());
        let executed = requests::execute(
            server,
            self.client,
            &mut self.session,
            request.args(),
            length,
            self.now,
        );
        if executed.wrote || self.barrier == Barrier::default() {
            self.barrier = executed.barrier;
        }
        match server.take_output() {
            Ok(mut reply) => RespValue::parse(&mut reply).unwrap_or(RespValue::TooLarge),
            Err(ReserveError(args)) => RespValue::Error(args.to_owned()),
        }
    }

    /// Grows a reservation for another thread, evicting keys if needed. It requires authentication.
    ///
    /// # Errors
    /// The client is not authenticated, or there is not enough memory.
    pub fn reserve(
        &mut self,
        reservation: &mut Reservation,
        more: usize,
    ) -> Result<(), ReserveError> {
        if self.needs_auth() {
            return Err(ReserveError(
                "NOAUTH Authentication required. Send the password of the resource's binding, or use `quorate connect`",
            ));
        }
        self.server.reserve(reservation, more)?;
        self.server.report_growth();
        Ok(())
    }

    /// Runs a command given by its arguments.
    pub fn command<const N: usize>(&mut self, args: [&[u8]; N]) -> RespValue {
        self.execute(&Request::of(args))
    }

    /// Starts a command if it needs the tier or an origin. Otherwise it does not run.
    pub fn start_if_deferred(&mut self, request: Request) -> Option<oneshot::Receiver<RespValue>> {
        let client = Client::internal(self.now);
        client.session.replace(self.session.clone());
        let (probed, _) =
            delivery::execute(self.server, &client, &request, IoMode::Probe, self.now);
        if !probed.needs_io || self.server.engine.take_io().is_empty() {
            return None;
        }
        let (server, (sender, receiver)) = (self.server.this.upgrade()?, oneshot::channel());
        spawn_local(async move {
            let (executed, reply) = deferred::run(&server, &client, &request).await;
            delivery::deliver(&mut server.borrow_mut(), now());
            if wait_for_barrier(&server, executed.barrier).await {
                // The caller may have been cancelled.
                let _ =
                    sender.send(RespValue::parse(&mut reply.into()).unwrap_or(RespValue::TooLarge));
            }
        });
        Some(receiver)
    }

    /// Lets the job read a key on this member if it is a replica that lags by at most `bound`.
    pub fn route_stale_read(&mut self, key: &[u8], bound: Duration) -> StaleRoute {
        if self.needs_auth() {
            return StaleRoute::Primary;
        }
        let route = stale_reads::route(self.server, key, bound);
        if let StaleRoute::Here = route {
            // A replica then redirects a read that needs the tier or an origin.
            (self.session.readonly, self.session.io) = (true, IoMode::Allowed);
        }
        route
    }

    /// Replaces the ACL users.
    ///
    /// # Errors
    /// The file is invalid.
    pub fn load_acl(&mut self, file: &str) -> Result<(), String> {
        self.server.engine.load_acl(file)
    }

    /// Replaces the default user's password. Authenticated connections stay open.
    pub fn set_password(&mut self, password: &[u8]) {
        self.server.engine.set_password(password);
    }

    /// Replaces what bound clients may still use.
    pub fn set_overlap(&mut self, overlap: quorate_cache_core::AclOverlap) {
        self.server.engine.set_overlap(overlap);
    }

    /// Whether the job still has to authenticate.
    pub fn needs_auth(&self) -> bool {
        self.server.needs_auth(&self.session)
    }

    /// Sets the requests per second from which a key is hot.
    pub fn set_hot_key_requests(&mut self, requests: u32) {
        self.server.engine.set_hot_key_requests(requests);
    }
}

impl JobReceiver {
    /// Runs jobs until all handles are dropped.
    pub async fn run(mut self, server: Rc<RefCell<Server>>) {
        let client = Client::internal(now());
        while let Some(job) = self.0.recv().await {
            // Any job may write, so all wait while writes are paused.
            poll_fn(|cx| server.borrow_mut().poll_writable(cx)).await;
            let (complete, barrier) = {
                let server = &mut *server.borrow_mut();
                let begun = Instant::now();
                let mut context = JobContext {
                    client: &client,
                    session: Session::new(client.id),
                    now: now(),
                    barrier: Barrier::default(),
                    server,
                };
                context.session.io = IoMode::Unavailable;
                let complete = job(&mut context);
                let barrier = context.barrier;
                let seconds = begun.elapsed().as_secs_f64();
                context.server.metrics.seconds.observe(seconds);
                context.server.sample_rss(context.now);
                context.server.report_growth();
                delivery::deliver(context.server, context.now);
                (complete, barrier)
            };
            if barrier == Barrier::default() {
                complete();
                continue;
            }
            let server = Rc::clone(&server);
            spawn_local(async move {
                if wait_for_barrier(&server, barrier).await {
                    complete();
                }
            });
        }
    }
}

/// Waits until replication and the lease allow a result to be sent. Returns false if they never will.
async fn wait_for_barrier(server: &RefCell<Server>, barrier: Barrier) -> bool {
    poll_fn(|cx| match server.borrow_mut().release(barrier, cx) {
        Release::Send => Poll::Ready(true),
        Release::Discard => Poll::Ready(false),
        Release::Wait => Poll::Pending,
    })
    .await
}
