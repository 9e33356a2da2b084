//! The first stage of validation: the constraints of DynamoDB's service model.
//!
//! DynamoDB checks them before anything else, and reports all violations in one message. The
//! operations rely on them, and check only types and the rules that span several members.

mod constraint;
mod requests;

use serde_json::Value as Json;

use crate::error::{Result, require};
use constraint::Violations;
pub use constraint::name_in_arn;

pub fn check(operation: &str, request: &Json, is_strict: bool) -> Result<()> {
    let is_on_table = matches!(
        operation,
        "CreateTable" | "DescribeTable" | "UpdateTable" | "DeleteTable"
    );
    require!(
        !is_on_table || !request["TableName"].is_null(),
        "The parameter 'TableName' is required but was not present in the request"
    );
    let mut violations = Violations::new(is_strict);
    violations.check_members(requests::members(operation), request, &"");
    violations.into_result()
}
