//! Admission control: limits the number and total size of the client requests that wait for a Raft group.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Limits requests and their bytes from admission until the reply.
#[derive(Debug)]
pub(crate) struct RequestBudget {
    max_requests: usize,
    max_bytes: usize,
    requests: AtomicUsize,
    bytes: AtomicUsize,
}

/// One request's part of the budget, released on drop.
#[derive(Debug)]
pub(crate) struct Permit {
    budget: Arc<RequestBudget>,
    bytes: usize,
}

impl RequestBudget {
    pub(crate) fn new(max_requests: usize, max_bytes: usize) -> Arc<Self> {
        Arc::new(Self {
            max_requests,
            max_bytes,
            requests: AtomicUsize::new(0),
            bytes: AtomicUsize::new(0),
        })
    }

    /// Acquires a permit for a request of `bytes` bytes, or names the limit that is reached.
    pub(crate) fn take(self: &Arc<Self>, bytes: usize) -> Result<Permit, String> {
        // Add first and release on failure. Two racing callers may both be refused, but never both exceed the limit.
        let permit = Permit {
            budget: Arc::clone(self),
            bytes,
        };
        let requests = self.requests.fetch_add(1, Ordering::Relaxed) + 1;
        let total = self.bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if requests > self.max_requests {
            return Err(format!(
                "{} requests (max-pending-requests)",
                self.max_requests
            ));
        }
        if total > self.max_bytes {
            return Err(format!(
                "{} bytes of requests (max-pending-bytes)",
                total - bytes
            ));
        }
        Ok(permit)
    }

    /// The number of pending requests.
    pub(crate) fn requests(&self) -> usize {
        self.requests.load(Ordering::Relaxed)
    }

    /// The total size of pending requests.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.budget.requests.fetch_sub(1, Ordering::Relaxed);
        self.budget.bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_limits_hold_and_permits_are_released() {
        let budget = RequestBudget::new(2, 100);
        let (a, b) = (budget.take(50).unwrap(), budget.take(50).unwrap());
        assert!(budget.take(0).unwrap_err().contains("max-pending-requests"));
        drop(a);
        assert!(
            budget
                .take(51)
                .unwrap_err()
                .contains("50 bytes of requests (max-pending-bytes)")
        );
        drop(b);
        assert_eq!((budget.requests(), budget.bytes()), (0, 0));
        assert!(budget.take(100).is_ok());
    }
}
