//! Finds the places in Rust source that mutation testing changes: conditions, comparisons, off-by-one steps and side-effect
//! statements.

use std::ops::Range;

use anyhow::Result;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{Attribute, BinOp, Expr, ExprBinary, ExprLit, Lit, Stmt, UnOp};

/// One mutation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Site {
    /// The byte range to replace.
    pub range: Range<usize>,
    /// The replacement; `None` deletes a statement.
    pub replacement: Option<String>,
    /// The function that it is in.
    pub function: String,
}

/// All mutation sites of a source, except in tests and constants.
pub fn sites(source: &str) -> Result<Vec<Site>> {
    let mut finder = Finder {
        source,
        function: String::new(),
        found: Vec::new(),
    };
    finder.visit_file(&syn::parse_file(source)?);
    Ok(finder.found)
}

struct Finder<'s> {
    source: &'s str,
    function: String,
    found: Vec<Site>,
}

impl Finder<'_> {
    fn text(&self, part: &impl Spanned) -> &str {
        &self.source[part.span().byte_range()]
    }

    fn add(&mut self, part: &impl Spanned, replacement: Option<String>) {
        self.found.push(Site {
            range: part.span().byte_range(),
            replacement,
            function: self.function.clone(),
        });
    }

    fn condition(&mut self, condition: &Expr) {
        if !binds(condition) && !is_planted(condition) {
            self.add(condition, Some("true".into()));
            self.add(condition, Some("false".into()));
        }
    }

    fn inside(&mut self, name: &syn::Ident, visit: impl FnOnce(&mut Self)) {
        let outer = std::mem::replace(&mut self.function, name.to_string());
        visit(self);
        self.function = outer;
    }
}

/// Whether a condition contains a `let`, which cannot be parenthesized.
fn binds(condition: &Expr) -> bool {
    match condition {
        Expr::Let(_) => true,
        Expr::Binary(both) => binds(&both.left) || binds(&both.right),
        _ => false,
    }
}

/// Whether it guards a planted (deliberately injected) bug. Those are tested separately, by name.
fn is_planted(condition: &Expr) -> bool {
    match condition {
        Expr::Macro(found) => found.mac.path.is_ident("planted"),
        Expr::Unary(not) => is_planted(&not.expr),
        _ => false,
    }
}

/// Tests, and what only other builds have.
fn is_conditional(attributes: &[Attribute]) -> bool {
    attributes.iter().any(|found| found.path().is_ident("cfg"))
}

fn is_one(expression: &Expr) -> bool {
    matches!(expression, Expr::Lit(ExprLit { lit: Lit::Int(number), .. }) if number.base10_digits() == "1")
}

/// Whether a statement runs only for its side effect.
fn is_side_effect_only(expression: &Expr) -> bool {
    match expression {
        Expr::Call(_) | Expr::MethodCall(_) => true,
        Expr::Try(try_expr) => is_side_effect_only(&try_expr.expr),
        // It may be a variable's initialization.
        Expr::Assign(assigned) => !matches!(*assigned.left, Expr::Path(_) | Expr::Tuple(_)),
        Expr::Binary(both) => matches!(
            both.op,
            BinOp::AddAssign(_) | BinOp::SubAssign(_) | BinOp::BitOrAssign(_)
        ),
        _ => false,
    }
}

impl<'a> Visit<'a> for Finder<'_> {
    fn visit_item(&mut self, item: &'a syn::Item) {
        match item {
            syn::Item::Mod(found) if is_conditional(&found.attrs) => {}
            syn::Item::Fn(found) if is_conditional(&found.attrs) => {}
            syn::Item::Impl(found) if is_conditional(&found.attrs) => {}
            syn::Item::Const(_) | syn::Item::Static(_) | syn::Item::Macro(_) => {}
            item => visit::visit_item(self, item),
        }
    }

    fn visit_item_fn(&mut self, function: &'a syn::ItemFn) {
        if function.sig.constness.is_none() {
            self.inside(&function.sig.ident, |it| it.visit_block(&function.block));
        }
    }

    fn visit_impl_item_fn(&mut self, function: &'a syn::ImplItemFn) {
        if function.sig.constness.is_none() && !is_conditional(&function.attrs) {
            self.inside(&function.sig.ident, |it| it.visit_block(&function.block));
        }
    }

    fn visit_impl_item_const(&mut self, _: &'a syn::ImplItemConst) {}

    fn visit_type(&mut self, _: &'a syn::Type) {}

    fn visit_pat(&mut self, _: &'a syn::Pat) {}

    fn visit_attribute(&mut self, _: &'a Attribute) {}

    fn visit_expr_binary(&mut self, both: &'a ExprBinary) {
        let other = match both.op {
            BinOp::Lt(_) => "<=",
            BinOp::Le(_) => "<",
            BinOp::Gt(_) => ">=",
            BinOp::Ge(_) => ">",
            BinOp::Eq(_) => "!=",
            BinOp::Ne(_) => "==",
            BinOp::And(_) if !binds(&both.left) && !binds(&both.right) => "||",
            BinOp::Or(_) => "&&",
            BinOp::Add(_) | BinOp::Sub(_) if is_one(&both.right) => {
                // Still a sum, so that what was a reference becomes a number.
                let replacement = format!("{} + 0", self.text(&both.left));
                self.add(both, Some(replacement));
                ""
            }
            _ => "",
        };
        if !other.is_empty() {
            let (left, right) = (self.text(&both.left), self.text(&both.right));
            let replacement = format!("({left}) {other} ({right})");
            self.add(both, Some(replacement));
        }
        visit::visit_expr_binary(self, both);
    }

    fn visit_expr_unary(&mut self, unary: &'a syn::ExprUnary) {
        if matches!(unary.op, UnOp::Not(_)) && !is_planted(&unary.expr) {
            let replacement = self.text(&unary.expr).to_owned();
            self.add(unary, Some(replacement));
        }
        visit::visit_expr_unary(self, unary);
    }

    fn visit_expr_if(&mut self, found: &'a syn::ExprIf) {
        self.condition(&found.cond);
        visit::visit_expr_if(self, found);
    }

    fn visit_arm(&mut self, arm: &'a syn::Arm) {
        if let syn::Pat::Guard(pattern) = &arm.pat {
            self.condition(&pattern.guard);
            self.visit_expr(&pattern.guard);
        }
        visit::visit_arm(self, arm);
    }

    fn visit_stmt(&mut self, statement: &'a Stmt) {
        if let Stmt::Expr(expression, Some(_)) = statement
            && is_side_effect_only(expression)
        {
            self.add(statement, None);
        }
        visit::visit_stmt(self, statement);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_mutation_has_its_source_range() {
        let source = "
            const ONE: bool = 1 < 2;
            fn f(a: u64, v: &mut Vec<u64>) -> bool {
                if let Some(x) = v.pop() && x > a { v.push(x - 1); }
                if !planted!(Bug) { g(a); }
                match a { b if b == 0 => true, _ => !v.is_empty() }
            }
            #[cfg(test)]
            mod tests { fn g() -> bool { 1 == 2 } }
        ";
        let found = sites(source).unwrap();
        let found: Vec<_> = found
            .iter()
            .map(|site| (&source[site.range.clone()], site.replacement.as_deref()))
            .collect();
        assert_eq!(
            found,
            [
                ("x > a", Some("(x) >= (a)")),
                ("v.push(x - 1);", None),
                ("x - 1", Some("x + 0")),
                ("g(a);", None),
                ("b == 0", Some("true")),
                ("b == 0", Some("false")),
                ("b == 0", Some("(b) != (0)")),
                ("!v.is_empty()", Some("v.is_empty()")),
            ]
        );
    }
}
