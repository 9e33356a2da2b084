//! The cached inputs of a reconcile, in a form that is cheap to compare. The operator only polls a
//! resource in steady state until they change.

use quorate_plan::ErrorBudget;

#[derive(Debug)]
pub(crate) struct Inputs {
    pub resource_version: Option<String>,
    /// A hash of the versions of all other objects.
    pub versions: u64,
    pub budget: Option<ErrorBudget>,
}

impl PartialEq for Inputs {
    fn eq(&self, other: &Self) -> bool {
        // Every client request changes the exact share.
        let rounded = |budget: ErrorBudget| (budget.remaining_percent(), budget.is_burning);
        self.resource_version == other.resource_version
            && self.versions == other.versions
            && self.budget.map(rounded) == other.budget.map(rounded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inputs_differ_by_a_version_a_page_or_a_whole_percent() {
        let inputs = |resource: &str, versions, remaining, is_burning| Inputs {
            resource_version: Some(resource.to_owned()),
            versions,
            budget: Some(ErrorBudget {
                remaining: Some(remaining),
                is_burning: Some(is_burning),
            }),
        };
        let before = inputs("1", 1, 0.755, false);
        assert_eq!(before, inputs("1", 1, 0.751, false));
        assert_ne!(before, inputs("1", 1, 0.749, false));
        assert_ne!(before, inputs("1", 1, 0.755, true));
        assert_ne!(before, inputs("1", 2, 0.755, false));
        assert_ne!(before, inputs("2", 1, 0.755, false));
    }
}
