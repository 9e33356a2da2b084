//! Jobs: how other threads access the keyspace. A job runs atomically on the data thread. Like a connection's reply, its result
//! is returned only when its barrier holds.

use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;
use std::time::Instant;

use quorate_cache_core::cluster::member::{Barrier, Verdict};
use quorate_cache_core::{Millis, Session};
use quorate_resp::Request;
use tokio::sync::{mpsc, oneshot};
use tokio::task::spawn_local;

use super::answer::Answer;
use super::clients::Client;
use super::outside::{NoRoom, Room};
use super::shard::Shard;
use super::{now, requests};

/// The capacity of the job queue. Further callers wait.
const QUEUE: usize = 1024;

type Errand = Box<dyn FnOnce(&mut Desk<'_>) -> Told + Send>;
/// Delivers a job's result to its caller.
type Told = Box<dyn FnOnce() + Send>;

/// The job's effect may be lost, or the data thread has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lost;

/// Submits jobs to the data thread.
#[derive(Clone)]
pub struct Door(mpsc::Sender<Errand>);

/// The data thread's end of the job queue.
pub struct Errands(mpsc::Receiver<Errand>);

/// Creates the job queue.
pub fn open() -> (Door, Errands) {
    let (sender, receiver) = mpsc::channel(QUEUE);
    (Door(sender), Errands(receiver))
}

impl Door {
    /// Runs a job, and waits until its result may be released.
    pub async fn run<T: Send + 'static>(
        &self,
        errand: impl FnOnce(&mut Desk<'_>) -> T + Send + 'static,
    ) -> Result<T, Lost> {
        let (sender, receiver) = oneshot::channel();
        let errand: Errand = Box::new(move |desk| {
            let came = errand(desk);
            // The caller may have been cancelled.
            Box::new(move || drop(sender.send(came)))
        });
        self.0.send(errand).await.map_err(|_| Lost)?;
        receiver.await.map_err(|_| Lost)
    }
}

/// Lets a job run commands, like a newly connected client.
pub struct Desk<'s> {
    shard: &'s mut Shard,
    client: &'s Client,
    session: Session,
    now: Millis,
    barrier: Barrier,
}

impl Desk<'_> {
    /// Runs a command.
    pub fn ask(&mut self, request: &Request) -> Answer {
        let (shard, length) = (&mut *self.shard, request.size());
        let answered = requests::answer(
            shard,
            self.client,
            &mut self.session,
            request.args(),
            length,
            self.now,
        );
        if answered.wrote || self.barrier == Barrier::default() {
            self.barrier = answered.barrier;
        }
        match shard.lend() {
            Ok(mut reply) => Answer::read(&mut reply).unwrap_or(Answer::TooLarge),
            Err(NoRoom(words)) => Answer::Error(words.to_owned()),
        }
    }

    /// Grows a reservation for another thread, evicting keys if needed. It requires authentication.
    ///
    /// # Errors
    /// The client is not authenticated, or there is not enough memory.
    pub fn widen(&mut self, room: &mut Room, more: usize) -> Result<(), NoRoom> {
        if self.shard.is_stranger(&self.session) {
            return Err(NoRoom("NOAUTH Authentication required"));
        }
        self.shard.widen(room, more)?;
        self.shard.make_room();
        Ok(())
    }

    /// Runs a command given by its arguments.
    pub fn say<const N: usize>(&mut self, words: [&[u8]; N]) -> Answer {
        self.ask(&Request::of(words))
    }

    /// Sets the requests per second from which a key is hot.
    pub fn set_hot_key_requests(&mut self, requests: u32) {
        self.shard.engine.set_hot_key_requests(requests);
    }
}

impl Errands {
    /// Runs jobs until all handles are dropped.
    pub async fn run(mut self, shard: Rc<RefCell<Shard>>) {
        let client = Client::beside(now());
        while let Some(errand) = self.0.recv().await {
            // Any job may write, so all wait while writes are paused.
            poll_fn(|cx| shard.borrow_mut().poll_replicas(cx)).await;
            let (told, barrier) = {
                let shard = &mut *shard.borrow_mut();
                let begun = Instant::now();
                let mut desk = Desk {
                    client: &client,
                    session: Session::new(client.id),
                    now: now(),
                    barrier: Barrier::default(),
                    shard,
                };
                let told = errand(&mut desk);
                let barrier = desk.barrier;
                let seconds = begun.elapsed().as_secs_f64();
                desk.shard.metrics.seconds.observe(seconds);
                desk.shard.look(desk.now);
                desk.shard.make_room();
                (told, barrier)
            };
            if barrier == Barrier::default() {
                told();
                continue;
            }
            let shard = Rc::clone(&shard);
            spawn_local(async move {
                if may_leave(&shard, barrier).await {
                    told();
                }
            });
        }
    }
}

/// Waits until a barrier holds. Returns false if it never will.
async fn may_leave(shard: &RefCell<Shard>, barrier: Barrier) -> bool {
    poll_fn(|cx| {
        let verdict = match &mut shard.borrow_mut().seat {
            Some(seat) => seat.verdict(barrier, cx),
            None => Verdict::Go,
        };
        match verdict {
            Verdict::Go => Poll::Ready(true),
            Verdict::Gone => Poll::Ready(false),
            Verdict::Wait => Poll::Pending,
        }
    })
    .await
}
