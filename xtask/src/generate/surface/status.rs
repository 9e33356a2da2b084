//! Backward compatibility check: lists the fields of the servers' `/status` document, from the serde types in `libs/wire`.

use anyhow::{Context, Result, bail, ensure};
use syn::ext::IdentExt;
use syn::{Attribute, GenericArgument, Item, LitStr, PathArguments, Type};

use super::index::literal;
use super::sources::{Module, camel_case, is_pascal_case};

/// The document's type. The type of its kind-specific field has the kind's name as a prefix.
const ROOT: &str = "MemberStatus";

/// The fields with their types and enum values, and the problem codes.
pub fn entries(wire: &[&Module]) -> Result<Vec<String>> {
    let items: Vec<&Item> = wire.iter().flat_map(|module| &module.items).collect();
    let mut entries = Vec::new();
    for item in &items {
        match item {
            Item::Struct(root) => {
                let path = match root.ident.to_string().strip_suffix(ROOT) {
                    Some("") => "member-status ".to_owned(),
                    Some(kind) => format!("member-status {kind} .own"),
                    None => continue,
                };
                fields(&items, &path, root, &mut entries)?;
            }
            Item::Const(constant) => {
                let code = literal(&constant.expr).filter(|code| is_pascal_case(code));
                entries.extend(code.map(|code| format!("member-status code {code}")));
            }
            _ => {}
        }
    }
    Ok(entries)
}

fn fields(
    items: &[&Item],
    path: &str,
    definition: &syn::ItemStruct,
    entries: &mut Vec<String>,
) -> Result<()> {
    let context = || format!("cannot list the fields of `{}`", definition.ident);
    let container = Serde::parse(&definition.attrs).with_context(context)?;
    for field in &definition.fields {
        let serde = Serde::parse(&field.attrs).with_context(context)?;
        let name = field.ident.as_ref().with_context(context)?;
        let name = name.unraw().to_string();
        let name = match serde.rename {
            _ if serde.skip => continue,
            Some(name) => name,
            None if container.camel_case => camel_case(&name),
            None => name,
        };
        value(items, &format!("{path}.{name}"), &field.ty, entries).with_context(context)?;
    }
    Ok(())
}

fn value(items: &[&Item], path: &str, type_: &Type, entries: &mut Vec<String>) -> Result<()> {
    let unsupported = || format!("the type of `{path}` is not supported");
    let Type::Path(type_) = type_ else {
        bail!(unsupported());
    };
    let segment = type_.path.segments.last().with_context(unsupported)?;
    let inner = match &segment.arguments {
        PathArguments::AngleBracketed(list) => list.args.last(),
        _ => None,
    };
    let json_type = match (segment.ident.to_string().as_str(), inner) {
        ("Option" | "Box", Some(GenericArgument::Type(inner))) => {
            return value(items, path, inner, entries);
        }
        ("Vec", Some(GenericArgument::Type(inner))) => {
            value(items, &format!("{path}[]"), inner, entries)?;
            "array"
        }
        ("BTreeMap" | "HashMap", Some(GenericArgument::Type(inner))) => {
            value(items, &format!("{path}.*"), inner, entries)?;
            "object"
        }
        ("String", _) => "string",
        ("bool", _) => "boolean",
        ("u8" | "u16" | "u32" | "u64" | "usize" | "i16" | "i32" | "i64", _) => "integer",
        ("f32" | "f64", _) => "number",
        ("Value", _) => "any",
        (name, _) => named(items, path, name, entries).with_context(unsupported)?,
    };
    entries.push(format!("{path} {json_type}"));
    Ok(())
}

/// Adds the contents of a struct or an enum, and returns its JSON type.
fn named(
    items: &[&Item],
    path: &str,
    name: &str,
    entries: &mut Vec<String>,
) -> Result<&'static str> {
    let definitions = items.iter().copied().filter(|item| match item {
        Item::Struct(definition) => definition.ident == name,
        Item::Enum(definition) => definition.ident == name,
        _ => false,
    });
    match definitions.collect::<Vec<_>>()[..] {
        [Item::Struct(definition)] => fields(items, path, definition, entries).map(|()| "object"),
        [Item::Enum(definition)] => {
            let container = Serde::parse(&definition.attrs)?;
            for variant in &definition.variants {
                let is_plain = variant.fields.is_empty() && !container.camel_case;
                ensure!(is_plain, "`{name}` has `rename_all` or variants with data");
                let value = Serde::parse(&variant.attrs)?.rename;
                let value = value.unwrap_or_else(|| variant.ident.to_string());
                entries.push(format!("{path} enum {value}"));
            }
            Ok("string")
        }
        _ => bail!("expected one definition of `{name}`"),
    }
}

/// The `#[serde(..)]` attributes that affect serialized names.
#[derive(Default)]
struct Serde {
    rename: Option<String>,
    camel_case: bool,
    skip: bool,
}

impl Serde {
    fn parse(attributes: &[Attribute]) -> syn::Result<Self> {
        let mut serde = Self::default();
        for attribute in attributes.iter().filter(|a| a.path().is_ident("serde")) {
            attribute.parse_nested_meta(|meta| {
                let key = meta.path.require_ident()?.to_string();
                let value = match meta.input.peek(syn::Token![=]) {
                    true => Some(meta.value()?.parse::<LitStr>()?.value()),
                    false => None,
                };
                match (key.as_str(), value.as_deref()) {
                    ("rename", Some(name)) => serde.rename = Some(name.to_owned()),
                    ("rename_all", Some("camelCase")) => serde.camel_case = true,
                    ("skip" | "skip_serializing", None) => serde.skip = true,
                    ("alias" | "default" | "deny_unknown_fields" | "skip_serializing_if", _) => {}
                    _ => return Err(meta.error(format!("serde's `{key}` is not supported"))),
                }
                Ok(())
            })?;
        }
        Ok(serde)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_have_their_serialized_names() {
        let module = Module::of(
            r#"
            #[serde(rename_all = "camelCase")]
            struct MemberStatus {
                raft_groups: Vec<Group>,
                #[serde(skip)] hidden: bool,
            }
            struct Group { #[serde(default, rename = "role", alias = "part")] kind: Option<Role> }
            enum Role { Leader, #[serde(rename = "Follower")] Replica }
            struct ThingMemberStatus { key_count: u64 }
            const DISK_FULL: &str = "DiskFull";"#,
        );
        let expected = [
            "member-status .raftGroups[].role enum Leader",
            "member-status .raftGroups[].role enum Follower",
            "member-status .raftGroups[].role string",
            "member-status .raftGroups[] object",
            "member-status .raftGroups array",
            "member-status Thing .own.key_count integer",
            "member-status code DiskFull",
        ];
        assert_eq!(entries(&[&module]).unwrap(), expected);
    }

    #[test]
    fn an_unknown_type_or_attribute_fails() {
        for field in ["a: Unknown", "#[serde(flatten)] a: Value"] {
            let module = Module::of(&format!("struct MemberStatus {{ {field} }}"));
            assert!(entries(&[&module]).is_err(), "{field}");
        }
    }
}
