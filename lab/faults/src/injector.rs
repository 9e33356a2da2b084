//! The interface through which the lab, `quorate chaos run` and tests inject faults on any host.

use anyhow::Result;
use async_trait::async_trait;
use quorate_lab_plan::Fault;

/// What a fault measurably did, as a phrase such as "held back 212 peer messages". `None` if
/// nothing was measured.
pub type Effect = Option<String>;

/// Injects faults into the nodes of one system on one host.
#[async_trait]
pub trait Injector: Send + Sync {
    /// Fails, with the reason, if this host cannot inject the fault. It changes nothing, and
    /// ignores the fault's nodes and links.
    async fn supports(&self, fault: &Fault) -> Result<()>;

    /// Starts the fault. After an error nothing of it remains.
    async fn inject(&self, fault: &Fault) -> Result<Box<dyn ActiveFault>>;
}

/// An injected fault. It also ends if it is dropped, or if this process is killed.
#[async_trait]
pub trait ActiveFault: Send {
    /// Removes the fault. It does not wait until the nodes are ready again.
    async fn heal(self: Box<Self>) -> Result<Effect>;
}

/// A fault that lasts as long as the guards that `heal` owns.
pub(crate) fn on_heal(
    heal: impl FnOnce() -> Result<Effect> + Send + 'static,
) -> Box<dyn ActiveFault> {
    Box::new(OnHeal(heal))
}

struct OnHeal<F>(F);

#[async_trait]
impl<F: FnOnce() -> Result<Effect> + Send + 'static> ActiveFault for OnHeal<F> {
    async fn heal(self: Box<Self>) -> Result<Effect> {
        tokio::task::spawn_blocking(self.0).await?
    }
}

/// An effect such as "delayed 3 file operations", unless the count is zero.
pub(crate) fn counted(verb: &str, count: u64, noun: &str) -> Effect {
    let plural = if count == 1 { "" } else { "s" };
    (count > 0).then(|| format!("{verb} {count} {noun}{plural}"))
}

/// An effect such as "killed a, b", unless there is no item.
pub(crate) fn listed(verb: &str, items: impl IntoIterator<Item = String>) -> Effect {
    let items: Vec<_> = items.into_iter().collect();
    (!items.is_empty()).then(|| format!("{verb} {}", items.join(", ")))
}
