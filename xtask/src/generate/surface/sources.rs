//! Loads and parses the Rust source of the operator and the servers, without test-only code. The backward compatibility check
//! searches it for public names, such as condition reasons and status fields.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use cargo_metadata::{DependencyKind, Metadata, Package};
use syn::{Attribute, ImplItem, Item};

/// One source file.
pub struct Module {
    /// As in `mod name;`.
    pub name: String,
    /// Its items, with those of inline modules.
    pub items: Vec<Item>,
}

struct Crate {
    name: String,
    /// The manifest's path from the workspace's root.
    manifest: PathBuf,
    dependencies: Vec<String>,
    modules: Vec<Module>,
}

/// The libraries under `libs/` and `operator/`.
pub struct Sources(Vec<Crate>);

impl Sources {
    /// Reads and parses the crates.
    pub fn read(workspace: &Metadata) -> Result<Self> {
        let mut crates = Vec::new();
        for package in &workspace.packages {
            let manifest = package
                .manifest_path
                .strip_prefix(&workspace.workspace_root)?;
            if manifest.starts_with("operator") || manifest.starts_with("libs") {
                crates.push(Crate::read(package, manifest.into())?);
            }
        }
        Ok(Self(crates))
    }

    /// The modules of the crates under `folder` and of their transitive dependencies.
    pub fn with_dependencies(&self, folder: &Path) -> Vec<&Module> {
        let roots = self.0.iter().filter(|c| c.manifest.starts_with(folder));
        let mut pending: Vec<&Crate> = roots.collect();
        let (mut seen, mut modules) = (BTreeSet::new(), Vec::new());
        while let Some(next) = pending.pop() {
            if seen.insert(&next.name) {
                modules.extend(&next.modules);
                let crates = self.0.iter();
                pending.extend(crates.filter(|c| next.dependencies.contains(&c.name)));
            }
        }
        modules
    }
}

impl Crate {
    fn read(package: &Package, manifest: PathBuf) -> Result<Self> {
        let mut modules = Vec::new();
        for target in package.targets.iter().filter(|target| target.is_lib()) {
            read_module(target.src_path.as_std_path(), "crate", &mut modules)?;
        }
        let dependencies = package.dependencies.iter();
        Ok(Self {
            name: package.name.to_string(),
            manifest,
            dependencies: dependencies
                .filter(|dependency| dependency.kind == DependencyKind::Normal)
                .map(|dependency| dependency.name.clone())
                .collect(),
            modules,
        })
    }
}

/// Reads a file and the files that it declares as modules.
fn read_module(path: &Path, name: &str, modules: &mut Vec<Module>) -> Result<()> {
    let context = || format!("cannot read {}", path.display());
    let text = std::fs::read_to_string(path).with_context(context)?;
    let module = Module::parse(name, &text).with_context(context)?;
    let folder = match path.ends_with("lib.rs") || path.ends_with("mod.rs") {
        true => path.with_file_name(""),
        false => path.with_extension(""),
    };
    for item in &module.items {
        if let Item::Mod(child) = item {
            let name = child.ident.to_string();
            let mut file = folder.join(format!("{name}.rs"));
            if !file.exists() {
                file = folder.join(&name).join("mod.rs");
            }
            read_module(&file, &name, modules)?;
        }
    }
    modules.push(module);
    Ok(())
}

impl Module {
    fn parse(name: &str, text: &str) -> syn::Result<Self> {
        Ok(Self {
            name: name.to_owned(),
            items: shipped(syn::parse_file(text)?.items),
        })
    }

    /// A module named `sample` with this text.
    #[cfg(test)]
    pub fn of(text: &str) -> Self {
        Self::parse("sample", text).unwrap()
    }
}

/// Drops test-only items and flattens inline modules.
fn shipped(items: Vec<Item>) -> Vec<Item> {
    let mut kept = Vec::new();
    for item in items {
        match item {
            Item::Const(syn::ItemConst { attrs, .. })
            | Item::Enum(syn::ItemEnum { attrs, .. })
            | Item::Fn(syn::ItemFn { attrs, .. })
            | Item::Impl(syn::ItemImpl { attrs, .. })
            | Item::Mod(syn::ItemMod { attrs, .. })
            | Item::Struct(syn::ItemStruct { attrs, .. })
                if is_test_only(&attrs) => {}
            Item::Mod(syn::ItemMod {
                content: Some((_, items)),
                ..
            }) => kept.extend(shipped(items)),
            Item::Impl(mut block) => {
                block.items.retain(|item| match item {
                    ImplItem::Const(constant) => !is_test_only(&constant.attrs),
                    ImplItem::Fn(function) => !is_test_only(&function.attrs),
                    _ => true,
                });
                kept.push(Item::Impl(block));
            }
            item => kept.push(item),
        }
    }
    kept
}

/// Whether there is a `cfg(test)` or `cfg(feature = "testing")`.
fn is_test_only(attributes: &[Attribute]) -> bool {
    let conditions = attributes.iter().filter(|a| a.path().is_ident("cfg"));
    conditions
        .filter_map(|attribute| Some(attribute.meta.require_list().ok()?.tokens.to_string()))
        .any(|condition| condition.contains("test") && !condition.starts_with("not"))
}

/// Whether the text looks like `DiskFull`.
pub fn is_pascal_case(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_uppercase())
        && text.chars().all(|c| c.is_ascii_alphanumeric())
}

/// `client_port` becomes `clientPort`.
pub fn camel_case(snake_case: &str) -> String {
    let mut words = snake_case.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |text, word| {
        let (initial, rest) = word.split_at(word.len().min(1));
        text + &initial.to_uppercase() + rest
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_only_code_is_dropped() {
        let module = Module::of(
            r#"
            #[cfg(test)] mod tests { fn a() {} }
            #[cfg(any(test, feature = "testing"))] fn b() {}
            mod inline { #[cfg(not(test))] fn c() {} }
            "#,
        );
        assert!(matches!(&module.items[..], [Item::Fn(f)] if f.sig.ident == "c"));
    }
}
