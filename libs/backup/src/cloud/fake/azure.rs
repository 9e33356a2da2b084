//! The fake store's responses as Azure Blob Storage with a hierarchical namespace, where a directory
//! outlasts its blobs.

use std::collections::BTreeMap;

use super::State;

const DATE: &str = "Thu, 01 Jan 2026 00:00:00 GMT";

impl State {
    /// A block list has one block here, and a batch one deletion.
    pub(super) fn respond_as_azure(
        &mut self,
        method: &str,
        key: &str,
        query: &BTreeMap<&str, &str>,
        body: Vec<u8>,
    ) -> (u16, Vec<u8>) {
        match (method, query.get("comp").copied()) {
            ("GET", Some("list")) => {
                let blobs = self.list_blobs(query["prefix"], query.contains_key("delimiter"));
                let xml = format!("<Results><Blobs>{blobs}</Blobs></Results>");
                (200, xml.into())
            }
            ("GET", _) => (self.objects.get(key)).map_or((404, Vec::new()), |it| (200, it.clone())),
            ("PUT", Some("blocklist")) => (201, Vec::new()),
            ("PUT", _) => {
                let (directory, _) = key.rsplit_once('/').unwrap();
                self.directories.insert(directory.into());
                self.objects.insert(key.into(), body);
                (201, Vec::new())
            }
            ("POST", Some("batch")) => {
                let body = String::from_utf8(body).unwrap();
                let (_, target) = body.split_once("DELETE /bucket/").unwrap();
                let status = self.delete_blob(target.split([' ', '?']).next().unwrap());
                let part = format!("Content-ID: 0\r\n\r\nHTTP/1.1 {status} Fake\r\nx: y\r\n\r\n");
                (202, format!("--batch\r\n{part}\r\n--batch--\r\n").into())
            }
            _ => (400, b"unsupported".into()),
        }
    }

    fn delete_blob(&mut self, key: &str) -> u16 {
        let children = format!("{key}/");
        if self.objects.keys().any(|it| it.starts_with(&children)) {
            409
        } else if self.objects.remove(key).is_some() || self.directories.remove(key) {
            202
        } else {
            404
        }
    }

    fn list_blobs(&self, prefix: &str, has_delimiter: bool) -> String {
        let blob = |name: &str, kind: &str| {
            format!(
                "<Blob><Name>{name}</Name><Properties><Last-Modified>{DATE}</Last-Modified>\
                 <Content-Length>1</Content-Length><Content-Type>a</Content-Type>\
                 <ResourceType>{kind}</ResourceType></Properties></Blob>"
            )
        };
        let is_listed = |name: &&String| {
            let rest = name.strip_prefix(prefix);
            rest.is_some_and(|rest| !(has_delimiter && rest.contains('/')))
        };
        let directories = self.directories.iter().filter(is_listed).map(|name| {
            if has_delimiter {
                format!("<BlobPrefix><Name>{name}/</Name></BlobPrefix>")
            } else {
                blob(name, "directory")
            }
        });
        let files = self.objects.keys().filter(is_listed);
        directories
            .chain(files.map(|name| blob(name, "file")))
            .collect()
    }
}
