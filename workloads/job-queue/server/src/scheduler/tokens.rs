//! Bearer tokens. They are looked up by digest, so the time of a lookup reveals nothing about them.

use std::collections::BTreeMap;
use std::path::Path;

use http::{HeaderMap, header};
use quorate_wire::job_queue::{ADMIN_TOKEN, POOL_TOKEN_PREFIX, TENANT_TOKEN_PREFIX};
use sha2::{Digest, Sha256};

const MIN_TOKEN_BYTES: usize = 16;

/// The holder of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Principal {
    Admin,
    Tenant(String),
    Pool(String),
}

impl Principal {
    fn of_file(name: &str) -> Option<Self> {
        let tenant = name
            .strip_prefix(TENANT_TOKEN_PREFIX)
            .map(|name| Self::Tenant(name.into()));
        let pool = name
            .strip_prefix(POOL_TOKEN_PREFIX)
            .map(|name| Self::Pool(name.into()));
        tenant
            .or(pool)
            .or((name == ADMIN_TOKEN).then_some(Self::Admin))
    }
}

/// A token that two files share belongs to neither.
#[derive(Default)]
pub(super) struct Tokens(BTreeMap<[u8; 32], Option<Principal>>);

impl Tokens {
    /// Reads the usable tokens, and describes an unusable one. Blocks.
    pub fn read(dir: &Path) -> std::io::Result<(Self, Option<String>)> {
        let (mut tokens, mut problem) = (Self::default(), None);
        for entry in std::fs::read_dir(dir)? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            // A name with a dot is a temporary file of the kubelet or of `quorate up`.
            let Some(principal) = Principal::of_file(&name).filter(|_| !name.contains('.')) else {
                continue;
            };
            let token = std::fs::read(dir.join(&name))?;
            let digest = Sha256::digest(token.trim_ascii()).into();
            let is_usable =
                token.trim_ascii().len() >= MIN_TOKEN_BYTES && !tokens.0.contains_key(&digest);
            tokens.0.insert(digest, is_usable.then_some(principal));
            if !is_usable {
                problem = Some(format!(
                    "the token {name} is refused: it must be unique, and have at least {MIN_TOKEN_BYTES} characters"
                ));
            }
        }
        Ok((tokens, problem))
    }

    pub fn authenticate(&self, headers: &HeaderMap) -> Option<Principal> {
        let (scheme, token) = headers
            .get(header::AUTHORIZATION)?
            .to_str()
            .ok()?
            .split_once(' ')?;
        self.0
            .get(&Sha256::digest(token.trim())[..])?
            .clone()
            .filter(|_| scheme.eq_ignore_ascii_case("bearer"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_and_shared_tokens_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let files = [
            ("tenant-a", "aaaaaaaaaaaaaaaa"),
            ("tenant-b", "short"),
            ("tenant-c", "cccccccccccccccc"),
            ("admin", "cccccccccccccccc"),
        ];
        for (name, token) in files {
            std::fs::write(dir.path().join(name), format!("{token}\n")).unwrap();
        }
        let (tokens, problem) = Tokens::read(dir.path()).unwrap();
        let holders = files.map(|(_, token)| {
            tokens.authenticate(&HeaderMap::from_iter([(
                header::AUTHORIZATION,
                format!("Bearer {token}").parse().unwrap(),
            )]))
        });
        assert_eq!(
            holders,
            [Some(Principal::Tenant("a".into())), None, None, None]
        );
        assert!(problem.is_some());
    }
}
