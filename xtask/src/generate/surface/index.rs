//! An index of the constants in Rust source, and syntax helpers. The backward compatibility check
//! uses them to find condition reasons and alert names.

use syn::punctuated::Punctuated;
use syn::visit::Visit;
use syn::{Block, Expr, Lit, Pat, Stmt};

use super::sources::Module;

/// Everything that one component's modules define.
pub struct Index<'a> {
    /// The modules.
    pub modules: Vec<&'a Module>,
    constants: Vec<(&'a Module, String, &'a Expr)>,
}

impl<'a> Index<'a> {
    /// Indexes the modules.
    pub fn new(modules: &[&'a Module]) -> Self {
        let mut index = Self {
            modules: modules.to_vec(),
            constants: Vec::new(),
        };
        for module in modules {
            let mut indexer = Indexer {
                module,
                index: &mut index,
            };
            for item in &module.items {
                indexer.visit_item(item);
            }
        }
        index
    }

    /// The expression of the constant that `path` names in `module`.
    pub fn constant(&self, module: &Module, path: &syn::Path) -> Option<&'a Expr> {
        let (qualifier, name) = split(path);
        let named = || self.constants.iter().filter(|(_, n, _)| *n == name);
        let nearest = named().filter(|(owner, ..)| match qualifier.as_str() {
            "" | "Self" => std::ptr::eq(*owner, module),
            _ => owner.name == qualifier,
        });
        only(nearest).or_else(|| only(named())).map(|found| found.2)
    }
}

/// The value of a string literal.
pub fn literal(expression: &Expr) -> Option<String> {
    match expression {
        Expr::Lit(syn::ExprLit {
            lit: Lit::Str(text),
            ..
        }) => Some(text.value()),
        _ => None,
    }
}

/// The last two segments of a path expression. The first is empty if there is only one.
pub fn path_of(expression: &Expr) -> Option<(String, String)> {
    match expression {
        Expr::Path(path) => Some(split(&path.path)),
        _ => None,
    }
}

/// The expression that a block ends with.
pub fn tail(block: &Block) -> Option<&Expr> {
    match block.stmts.last()? {
        Stmt::Expr(expression, None) => Some(expression),
        _ => None,
    }
}

/// The arguments of a macro such as `vec!`. Empty if they are not a list of expressions.
pub fn macro_arguments(invocation: &syn::Macro) -> &'static [Expr] {
    let list = invocation.parse_body_with(Punctuated::<Expr, syn::Token![,]>::parse_terminated);
    // Leaked, so that visitors can keep references to them as they do to the rest of the syntax tree.
    Vec::from_iter(list.unwrap_or_default()).leak()
}

/// The variable that a simple pattern binds.
pub fn variable(pattern: &Pat) -> Option<String> {
    match pattern {
        Pat::Ident(name) => Some(name.ident.to_string()),
        Pat::Type(typed) => variable(&typed.pat),
        _ => None,
    }
}

fn split(path: &syn::Path) -> (String, String) {
    let mut segments = path.segments.iter().rev().map(|s| s.ident.to_string());
    let name = segments.next().unwrap_or_default();
    (segments.next().unwrap_or_default(), name)
}

fn only<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    items.next().filter(|_| items.next().is_none())
}

struct Indexer<'a, 'i> {
    module: &'a Module,
    index: &'i mut Index<'a>,
}

impl<'a> Visit<'a> for Indexer<'a, '_> {
    fn visit_item_const(&mut self, node: &'a syn::ItemConst) {
        let constant = (self.module, node.ident.to_string(), &*node.expr);
        self.index.constants.push(constant);
    }

    fn visit_impl_item_const(&mut self, node: &'a syn::ImplItemConst) {
        let constant = (self.module, node.ident.to_string(), &node.expr);
        self.index.constants.push(constant);
    }
}
