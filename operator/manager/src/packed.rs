//! An object in the operator's informer cache, stored as LZ4-compressed JSON. Parsed objects take several times the memory of
//! their JSON, mostly for `managedFields`. The JSON is repetitive, above all that of Prometheus rules.

use std::borrow::Cow;

use kube::Resource;
use kube::runtime::reflector::Lookup;
use quorate_engine::Key;
use quorate_plan::{APP, AnyKind, INSTANCE};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The resource that an object belongs to, by its labels.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Owner {
    /// The kind, such as `raft-cluster`.
    pub app: String,
    /// Resources of different kinds may have the same name.
    pub resource: Key,
}

impl Owner {
    pub fn new(kind: &dyn AnyKind, resource: &Key) -> Self {
        Self {
            app: kind.kind_names().app.to_owned(),
            resource: resource.clone(),
        }
    }
}

/// An object, with the metadata that lookups need.
#[derive(Clone, Debug)]
pub(crate) struct Packed {
    pub key: Key,
    pub owner: Option<Owner>,
    pub resource_version: String,
    /// The object without its `managedFields`.
    content: Box<[u8]>,
    managed_fields: Box<[u8]>,
}

/// How much of a resource's objects is unpacked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detail {
    Full,
    /// Without `managedFields` and Prometheus rules. They take the longest to parse, and no
    /// decision about members reads them.
    Decision,
}

impl Packed {
    pub fn new<K: Resource + Serialize>(mut object: K) -> Self {
        let managed_fields = compress(&object.meta_mut().managed_fields.take());
        let metadata = object.meta();
        let key = |name: &String| Key {
            namespace: metadata.namespace.clone().unwrap_or_default(),
            name: name.clone(),
        };
        let label = |name: &str| metadata.labels.as_ref()?.get(name);
        Self {
            key: key(&metadata.name.clone().unwrap_or_default()),
            owner: label(APP)
                .zip(label(INSTANCE))
                .map(|(app, instance)| Owner {
                    app: app.clone(),
                    resource: key(instance),
                }),
            resource_version: metadata.resource_version.clone().unwrap_or_default(),
            content: compress(&object),
            managed_fields,
        }
    }

    /// `K` must be the type that was packed.
    pub fn unpack<K: Resource + DeserializeOwned>(&self, detail: Detail) -> K {
        let mut object: K = decompress(&self.content);
        if detail == Detail::Full {
            object.meta_mut().managed_fields = decompress(&self.managed_fields);
        }
        object
    }
}

fn compress(value: &impl Serialize) -> Box<[u8]> {
    let json = serde_json::to_vec(value).expect("a value read from JSON can be written as JSON");
    // Copied, because the compressor's buffer has the size of its input.
    lz4_flex::block::compress_prepend_size(&json)
        .as_slice()
        .into()
}

fn decompress<T: DeserializeOwned>(compressed: &[u8]) -> T {
    let json = lz4_flex::block::decompress_size_prepended(compressed).expect("`compress` wrote it");
    serde_json::from_slice(&json).expect("a value can be read from its own JSON")
}

/// A store holds one kind of object, so only the name and the namespace matter.
impl Lookup for Packed {
    type DynamicType = ();

    fn kind((): &()) -> Cow<'_, str> {
        Cow::default()
    }

    fn group((): &()) -> Cow<'_, str> {
        Cow::default()
    }

    fn version((): &()) -> Cow<'_, str> {
        Cow::default()
    }

    fn plural((): &()) -> Cow<'_, str> {
        Cow::default()
    }

    fn name(&self) -> Option<Cow<'_, str>> {
        Some(Cow::from(&self.key.name))
    }

    fn namespace(&self) -> Option<Cow<'_, str>> {
        Some(Cow::from(&self.key.namespace))
    }

    fn resource_version(&self) -> Option<Cow<'_, str>> {
        None
    }

    fn uid(&self) -> Option<Cow<'_, str>> {
        None
    }
}
