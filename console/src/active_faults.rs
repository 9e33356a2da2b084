//! The faults that this console has injected and not healed yet.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use anyhow::Result;
use quorate_faults::ActiveFault;
use quorate_operations::status::fields::name;
use serde_json::Value;
use tokio::time::{Instant, sleep_until};

/// The resource's UID, and the member.
type Key = (String, String);

fn key(resource: &Value, member: &str) -> Key {
    (resource["metadata"]["uid"].to_string(), member.into())
}

struct Held {
    pod_uid: Value,
    participle: &'static str,
    ends: Instant,
    fault: Box<dyn ActiveFault>,
}

#[derive(Default)]
pub(crate) struct ActiveFaults(RefCell<BTreeMap<Key, Held>>);

impl ActiveFaults {
    /// Keeps a fault for `duration`, unless it is healed earlier.
    pub fn hold(
        self: &Rc<Self>,
        resource: &Value,
        pod: &Value,
        participle: &'static str,
        fault: Box<dyn ActiveFault>,
        duration: Duration,
    ) {
        let (faults, key, ends) = (
            Rc::clone(self),
            key(resource, name(pod)),
            Instant::now() + duration,
        );
        self.0.borrow_mut().insert(
            key.clone(),
            Held {
                pod_uid: pod["metadata"]["uid"].clone(),
                participle,
                ends,
                fault,
            },
        );
        tokio::task::spawn_local(async move {
            sleep_until(ends).await;
            // The member may have a later fault by now.
            let is_due = faults
                .0
                .borrow()
                .get(&key)
                .is_some_and(|held| held.ends == ends);
            if is_due {
                // A failed heal stays in the fault journal, which `quorate up` reverts and reports.
                let _ = faults.heal_key(&key).await;
            }
        });
    }

    pub fn affects(&self, resource: &Value, member: &str) -> bool {
        self.0.borrow().contains_key(&key(resource, member))
    }

    /// The member, the participle and the remaining time of each fault of a resource.
    pub fn of(&self, resource: &Value) -> Vec<(String, &'static str, Duration)> {
        let (uid, _) = key(resource, "");
        let faults = self.0.borrow();
        let own = faults.iter().filter(|(key, _)| key.0 == uid);
        own.map(|((_, member), held)| (member.clone(), held.participle, held.ends - Instant::now()))
            .collect()
    }

    /// Heals the faults of a resource that are not on one of `pods`.
    pub async fn retain(&self, resource: &Value, pods: &[Value]) {
        let (uid, _) = key(resource, "");
        let is_gone = |key: &Key, held: &mut Held| {
            key.0 == uid && pods.iter().all(|it| it["metadata"]["uid"] != held.pod_uid)
        };
        let gone = Vec::from_iter(self.0.borrow_mut().extract_if(.., is_gone));
        for (_, held) in gone {
            let _ = held.fault.heal().await;
        }
    }

    pub async fn heal(&self, resource: &Value, member: &str) -> Result<()> {
        self.heal_key(&key(resource, member)).await
    }

    async fn heal_key(&self, key: &Key) -> Result<()> {
        let held = self.0.borrow_mut().remove(key);
        if let Some(held) = held {
            held.fault.heal().await?;
        }
        Ok(())
    }

    pub async fn heal_all(&self) {
        for held in self.0.take().into_values() {
            let _ = held.fault.heal().await;
        }
    }
}
