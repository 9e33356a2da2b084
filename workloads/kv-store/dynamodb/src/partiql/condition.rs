//! The grammar of a `WHERE` clause.

use std::sync::Arc;

use super::parser::Parser;
use crate::error::Result;
use crate::expression::{Condition, Operand, Operator};
use crate::value::Value;

fn negated_if(is_negated: bool, condition: Condition) -> Condition {
    if is_negated {
        Condition::Not(Box::new(condition))
    } else {
        condition
    }
}

impl Parser<'_> {
    pub fn condition(&mut self) -> Result<Condition> {
        let alternatives = self.separated("OR", |parser| {
            Ok(Condition::join(
                parser.separated("AND", Self::factor)?,
                Condition::And,
            ))
        })?;
        Ok(Condition::join(alternatives, Condition::Or))
    }

    fn factor(&mut self) -> Result<Condition> {
        if self.accept("NOT") {
            Ok(Condition::Not(Box::new(self.nested(Self::factor)?)))
        } else if self.peek() == "(" {
            self.parenthesized(Self::condition)
        } else if let Some(name) = self.peek_function().filter(|name| name != "size") {
            self.advance();
            Condition::test(
                Operator::function(&name)?,
                &name,
                self.list(["(", ")"], Self::operand)?,
            )
        } else {
            self.comparison()
        }
    }

    fn comparison(&mut self) -> Result<Condition> {
        let mut operands = vec![self.operand()?];
        if self.accept("IS") {
            let is_negated = self.accept("NOT");
            let operator = if self.accept("NULL") {
                operands.push(Operand::Value(Arc::new(Value::Null)));
                Operator::Eq
            } else {
                self.consume("MISSING")?;
                Operator::NotExists
            };
            return Ok(negated_if(
                is_negated,
                Condition::test(operator, "IS", operands)?,
            ));
        }
        let is_negated = self.accept("NOT");
        let operator = Operator::infix(self.peek())
            .filter(|operator| !is_negated || matches!(operator, Operator::In | Operator::Between))
            .ok_or_else(|| self.expected("a comparison"))?;
        let name = self.advance();
        match (operator, self.peek()) {
            (Operator::In, "(") => operands.extend(self.list(["(", ")"], Self::operand)?),
            (Operator::In, _) => operands.extend(self.list(["[", "]"], Self::operand)?),
            _ => operands.push(self.operand()?),
        }
        if operator == Operator::Between {
            self.consume("AND")?;
            operands.push(self.operand()?);
        }
        Ok(negated_if(
            is_negated,
            Condition::test(operator, name, operands)?,
        ))
    }

    fn operand(&mut self) -> Result<Operand> {
        if self.peek_function().is_some_and(|name| name == "size") {
            self.advance();
            self.parenthesized(Self::path).map(Operand::Size)
        } else if self.is_at_name() {
            self.path().map(Operand::Path)
        } else {
            Ok(Operand::Value(Arc::new(self.value()?)))
        }
    }
}
