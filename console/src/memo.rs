//! Values that outlast one rendering, such as credentials and connections.

use std::any::Any;
use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

const PURGE_INTERVAL: Duration = Duration::from_secs(10);

struct Entry {
    value: Rc<dyn Any>,
    expires: Instant,
}

/// Values by owner and key.
#[derive(Default)]
pub(crate) struct Memo(RefCell<HashMap<(String, String), Entry>>);

impl Memo {
    /// Also drops expired values in the background, which closes their connections.
    pub fn start() -> Rc<Self> {
        let memo = Rc::new(Self::default());
        let purged = Rc::clone(&memo);
        tokio::task::spawn_local(async move {
            loop {
                sleep(PURGE_INTERVAL).await;
                let now = Instant::now();
                purged.0.borrow_mut().retain(|_, entry| entry.expires > now);
            }
        });
        memo
    }

    pub fn get<T: 'static>(&self, owner: &str, key: &str) -> Option<Rc<T>> {
        let entries = self.0.borrow();
        let entry = entries.get(&(owner.into(), key.into()))?;
        let value = Rc::clone(&entry.value).downcast().ok();
        value.filter(|_| entry.expires > Instant::now())
    }

    pub fn insert<T: 'static>(
        &self,
        owner: &str,
        key: &str,
        value: T,
        lifetime: Duration,
    ) -> Rc<T> {
        let value = Rc::new(value);
        let entry = Entry {
            value: value.clone(),
            expires: Instant::now() + lifetime,
        };
        self.0
            .borrow_mut()
            .insert((owner.into(), key.into()), entry);
        value
    }

    pub fn remove_all(&self, owner: &str) {
        self.0.borrow_mut().retain(|(own, _), _| own != owner);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_belongs_to_one_owner_until_it_expires() {
        let memo = Memo::default();
        memo.insert("a", "kept", 1, Duration::from_secs(3600));
        memo.insert("a", "expired", 2, Duration::ZERO);
        memo.remove_all("b");
        assert_eq!(memo.get("a", "kept"), Some(Rc::new(1)));
        assert_eq!(memo.get::<i32>("a", "expired"), None);
        assert_eq!(memo.get::<i32>("b", "kept"), None);
    }
}
