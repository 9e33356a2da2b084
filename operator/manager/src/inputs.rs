//! The cached inputs of a reconcile, in a form that is cheap to compare. The operator only polls a
//! resource in steady state until they change.

use quorate_plan::ErrorBudget;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Inputs {
    pub resource_version: Option<String>,
    /// A hash of the versions of all other objects.
    pub versions: u64,
    pub budget: Option<ErrorBudget>,
}
