//! Rewrites source for mutation testing so that many mutants are compiled into one build (mutant schemata). An environment
//! variable selects the active one.

use std::collections::BTreeMap;

use super::sites::Site;

/// The variable that holds the active mutant's number.
pub const CHOSEN: &str = "QUORATE_MUTANT";

/// The module added to every mutated crate. It reads the variable once.
pub const CHOICE: &str = r#"
mod mutant {
    static CHOSEN: std::sync::LazyLock<usize> = std::sync::LazyLock::new(|| {
        let chosen = std::env::var("QUORATE_MUTANT");
        chosen.ok().and_then(|number| number.parse().ok()).unwrap_or(usize::MAX)
    });

    pub(crate) fn is(number: usize) -> bool {
        *CHOSEN == number
    }
}
"#;

/// The source with the numbered mutations.
pub fn weave(source: &str, mut order: Vec<(usize, &Site)>) -> String {
    // An enclosing site opens before the sites inside it, and closes after them.
    order.sort_by_key(|(number, site)| {
        (site.range.start, std::cmp::Reverse(site.range.end), *number)
    });
    let mut added: BTreeMap<usize, (String, String)> = BTreeMap::new();
    for (number, site) in order {
        let (begin, end) = match &site.replacement {
            Some(replacement) => (
                format!("(if crate::mutant::is({number}) {{ {replacement} }} else {{ "),
                " })",
            ),
            None => (format!("if !crate::mutant::is({number}) {{ "), " }"),
        };
        added.entry(site.range.start).or_default().1 += &begin;
        added
            .entry(site.range.end)
            .or_default()
            .0
            .insert_str(0, end);
    }
    let (mut woven, mut at) = (String::new(), 0);
    for (position, (ends, begins)) in added {
        woven += &source[at..position];
        woven += &ends;
        woven += &begins;
        at = position;
    }
    woven + &source[at..]
}

#[cfg(test)]
mod tests {
    use super::super::sites::sites;
    use super::*;

    #[test]
    fn mutations_at_one_site_are_nested() {
        let source = "fn f(a: u8) { if a < 1 { g(); } }";
        let woven = weave(source, (7..).zip(&sites(source).unwrap()).collect());
        let is = |number| format!("if crate::mutant::is({number})");
        let (if_true, if_false, boundary) = (is(7), is(8), is(9));
        assert_eq!(
            woven,
            format!(
                "fn f(a: u8) {{ if ({if_true} {{ true }} else {{ ({if_false} {{ false }} else {{ \
                 ({boundary} {{ (a) <= (1) }} else {{ a < 1 }}) }}) }}) \
                 {{ if !crate::mutant::is(10) {{ g(); }} }} }}"
            )
        );
    }
}
