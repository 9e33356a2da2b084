//! Admission of reads by the size of their results, which is unknown until they have run.
//!
//! A read never holds more than it has reserved of the memory for replies. It first runs with what
//! is spare at once, or with a small bound. Only if its result is larger does it queue for memory
//! and run again. So small reads never wait, even while others are stuck on an unavailable range.

use std::time::Duration;

use quorate_kv_store_core::api::Error;
use quorate_server_base::client_memory::{ClientMemory, Exhausted, Reservation, SMALL_BYTES, Use};

/// The result that an admitted request may have without a reservation.
const FREE_BYTES: usize = 32 << 10;
/// The factor between a read's successive bounds.
const GROWTH: usize = 16;

/// Runs a member's reads within its memory for replies.
#[derive(Clone)]
pub struct ReadBudget {
    memory: ClientMemory,
    max_wait: Duration,
}

/// The error type of a read.
pub trait ReadError: From<Error> {
    /// Whether the read needs a larger bound.
    fn is_over_bound(&self) -> bool;
}

impl ReadError for Error {
    fn is_over_bound(&self) -> bool {
        matches!(self, Self::OverBound(_))
    }
}

impl ReadBudget {
    pub fn new(memory: ClientMemory, max_wait: Duration) -> Self {
        Self { memory, max_wait }
    }

    /// Runs a read that needs at most `max_bytes`. `read` gets its bound, or `None` if all of that
    /// is reserved. The reservation that is returned with the result is for the response.
    pub async fn run<T, E: ReadError, F: Future<Output = Result<T, E>>>(
        &self,
        max_bytes: usize,
        mut read: impl FnMut(Option<usize>) -> F,
    ) -> Result<(T, Reservation), E> {
        let mut reserved = self.reserve_spare(max_bytes);
        loop {
            let bound = reserved.bytes().max(FREE_BYTES);
            match read((bound < max_bytes).then_some(bound)).await {
                Err(error) if error.is_over_bound() && bound < max_bytes => {}
                result => return Ok((result?, reserved)),
            }
            // Reads that waited while they hold memory could deadlock.
            reserved.shrink_to(0);
            reserved = self.reserve(max_bytes.min(bound * GROWTH)).await?;
        }
    }

    /// Queues for the memory of a read that is known to be large.
    pub async fn reserve(&self, bytes: usize) -> Result<Reservation, Error> {
        let turn = tokio::time::timeout(self.max_wait, self.memory.reserve(Use::Reply, bytes));
        let busy = |_| Error::Busy(Exhausted(Use::Reply).to_string());
        turn.await.map_err(busy)
    }

    /// Reserves for a read that may turn out to be small. Such reads leave a quarter of the memory
    /// to those that are known to be large.
    fn reserve_spare(&self, max_bytes: usize) -> Reservation {
        let kept = self.memory.limit(Use::Reply) / 4;
        let spare = self.memory.available(Use::Reply).saturating_sub(kept);
        let bytes = max_bytes.min(spare / 2);
        if bytes > SMALL_BYTES
            && let Ok(reserved) = self.memory.try_reserve(Use::Reply, bytes)
        {
            return reserved;
        }
        self.memory.charge(Use::Reply, 0)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures::FutureExt;
    use futures::future::{join_all, pending};
    use quorate_server_base::client_memory::Limits;

    use super::*;

    const MAX_BYTES: usize = 16 << 20;
    const POOL_BYTES: usize = 48 << 20;

    fn budget(max_wait: Duration) -> ReadBudget {
        let limits = Limits {
            connections: 0,
            requests: 0,
            replies: POOL_BYTES,
        };
        ReadBudget::new(ClientMemory::new(limits), max_wait)
    }

    fn fits(size: usize, bound: Option<usize>) -> Result<(), Error> {
        if bound.is_some_and(|bound| size > bound) {
            return Err(Error::OverBound(size));
        }
        Ok(())
    }

    async fn read(budget: &ReadBudget, size: usize) -> Result<Reservation, Error> {
        let read = move |bound| async move { fits(size, bound) };
        Ok(budget.run(MAX_BYTES, read).await?.1)
    }

    #[tokio::test]
    async fn many_large_reads_take_turns_within_the_budget() {
        let budget = &budget(Duration::from_secs(3600));
        let (held, peak) = (&Cell::new(0), &Cell::new(0));
        let read = |bound| async move {
            fits(MAX_BYTES, bound)?;
            held.set(held.get() + MAX_BYTES);
            peak.set(peak.get().max(held.get()));
            tokio::task::yield_now().await;
            held.set(held.get() - MAX_BYTES);
            Ok::<_, Error>(())
        };
        let run = |_| budget.run(MAX_BYTES, read).map(|it| it.is_ok());
        assert!(!join_all((0..25).map(run)).await.contains(&false));
        assert!(peak.get() <= POOL_BYTES, "{}", peak.get());
    }

    #[tokio::test]
    async fn unsent_responses_refuse_a_large_read_but_not_a_small_one() {
        let budget = budget(Duration::ZERO);
        let unsent = join_all((0..2).map(|_| read(&budget, MAX_BYTES))).await;
        assert!(unsent.iter().all(Result::is_ok));
        assert!(read(&budget, FREE_BYTES).await.is_ok());
        let refused = read(&budget, MAX_BYTES).await;
        assert!(matches!(refused, Err(Error::Busy(_))));
        drop(unsent);
        assert!(read(&budget, MAX_BYTES).await.is_ok());
    }

    #[tokio::test]
    async fn reads_that_are_stuck_on_an_unavailable_range_leave_memory_for_others() {
        let budget = budget(Duration::ZERO);
        let never = |_| pending::<Result<(), Error>>();
        let mut stuck = Box::pin(join_all((0..25).map(|_| budget.run(MAX_BYTES, never))));
        assert!((&mut stuck).now_or_never().is_none());
        assert!(read(&budget, 4 << 20).await.is_ok());
    }
}
