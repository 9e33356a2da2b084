//! Result types of expressions.

use super::{check, try_plan};

#[test]
fn expressions_have_flinks_types() {
    check("types.txt", |list| {
        match try_plan(&format!("SELECT {list} FROM orders")) {
            Ok(plan) => {
                let columns = plan.nodes[plan.nodes.len() - 1].columns.iter();
                columns
                    .map(|field| field.data_type.to_string())
                    .collect::<Vec<_>>()
                    .join("; ")
            }
            Err(error) => error.to_string(),
        }
    });
}
