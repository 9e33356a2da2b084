//! Collects the client's warnings during one request, so that they appear on its page.

use std::cell::RefCell;
use std::collections::BTreeSet;

tokio::task_local! {
    static WARNINGS: RefCell<BTreeSet<String>>;
}

pub(crate) async fn collect<T>(request: impl Future<Output = T>) -> T {
    WARNINGS.scope(RefCell::default(), request).await
}

/// Outside a request it does nothing: a watch's lost connection shows on the next page anyway.
pub(crate) fn record(text: &str) {
    let _ = WARNINGS.try_with(|warnings| warnings.borrow_mut().insert(text.to_owned()));
}

/// Removes and returns the warnings so far.
pub(crate) fn take() -> BTreeSet<String> {
    WARNINGS.try_with(RefCell::take).unwrap_or_default()
}
