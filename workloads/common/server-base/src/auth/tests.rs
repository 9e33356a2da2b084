//! Tests of the authenticator and its middleware.

use std::path::Path;
use std::time::Duration;

use axum::body::Body;
use axum::{Extension, Router};
use http::{Request, Version};
use tower::ServiceExt;

use super::*;

/// Replaces a file atomically, as the kubelet does.
fn write(dir: &Path, name: &str, content: &str) {
    std::fs::write(dir.join(".new"), content).unwrap();
    std::fs::rename(dir.join(".new"), dir.join(name)).unwrap();
}

fn holder(authenticator: &Authenticator, user: Option<&str>, secret: &str) -> Option<String> {
    Some(
        authenticator
            .authenticate(user.map(str::as_bytes), secret.as_bytes())?
            .0,
    )
}

async fn wait_until(condition: impl Fn() -> bool) {
    let poll = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), poll)
        .await
        .unwrap();
}

#[tokio::test]
async fn an_empty_or_missing_password_keeps_the_previous_one() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("password");
    write(dir.path(), "password", "old\r\n");
    let auth = Authenticator::password(Some(&file)).unwrap().unwrap();
    let accepted = || ["", "old", "new"].map(|it| holder(&auth, None, it).is_some());
    let fails_with = async |cause| {
        wait_until(|| auth.problem().is_some_and(|it| it.contains::<&str>(cause))).await;
        assert_eq!(accepted(), [false, true, false]);
        assert!(Authenticator::password(Some(&file)).is_err());
    };
    write(dir.path(), "password", "\n");
    fails_with("is empty").await;
    std::fs::remove_file(&file).unwrap();
    fails_with("cannot be read").await;
    write(dir.path(), "password", "new");
    wait_until(|| auth.problem().is_none()).await;
    assert_eq!(accepted(), [false, false, true]);
}

#[tokio::test]
async fn a_user_needs_its_name_and_its_own_password() {
    let dir = tempfile::tempdir().unwrap();
    for (user, password) in [("default", "a"), ("bob", "b"), ("off", "")] {
        write(dir.path(), user, password);
    }
    let auth = Authenticator::users(dir.path()).unwrap();
    assert_eq!(holder(&auth, Some("bob"), "b").unwrap(), "bob");
    for (user, password) in [(None, "a"), (Some("bob"), "a"), (Some("off"), "")] {
        assert_eq!(holder(&auth, user, password), None);
    }
}

#[tokio::test]
async fn an_overlap_adds_passwords_of_enabled_users_until_its_file_is_gone() {
    let dir = tempfile::tempdir().unwrap();
    let overlap = r#"{"allowsAnonymous": true, "passwords": {"bob": ["old"], "off": ["old"]}}"#;
    for (name, content) in [
        ("bob", "new"),
        ("eve", "e"),
        ("off", ""),
        (".overlap", overlap),
    ] {
        write(dir.path(), name, content);
    }
    let file = dir.path().join(".overlap");
    let auth = Authenticator::users(dir.path())
        .unwrap()
        .with_overlap(&OverlapFile::open(Some(&file)));
    let logins = [
        ("bob", "new"),
        ("bob", "old"),
        ("eve", "old"),
        ("off", "old"),
    ];
    let accepted = || logins.map(|(user, password)| holder(&auth, Some(user), password).is_some());
    assert_eq!(accepted(), [true, true, false, false]);
    assert!(auth.allows_anonymous());
    std::fs::remove_file(file).unwrap();
    wait_until(|| !auth.allows_anonymous()).await;
    assert_eq!(accepted(), [true, false, false, false]);
}

#[tokio::test]
async fn short_and_shared_tokens_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let (own, shared) = ("aaaaaaaaaaaaaaaa", "cccccccccccccccc");
    for (name, token) in [("a", own), ("b", "short"), ("c", shared), ("d", shared)] {
        write(dir.path(), name, &format!("{token} \n"));
    }
    let auth = Authenticator::tokens(dir.path(), |_| true);
    assert_eq!(
        [own, "short", shared].map(|it| holder(&auth, None, it)),
        [Some("a".into()), None, None]
    );
    assert!(auth.problem().is_some());
}

#[tokio::test]
async fn the_grace_period_covers_a_replaced_token_but_not_a_removed_one() {
    let dir = tempfile::tempdir().unwrap();
    let tokens = ["aaaaaaaaaaaaaaaa", "bbbbbbbbbbbbbbbb"];
    let accepted = |auth| tokens.map(|it| holder(auth, None, it).is_some());
    write(dir.path(), "a", tokens[0]);
    let strict = Authenticator::tokens(dir.path(), |_| true);
    let lenient = strict.clone().with_grace_period(Duration::MAX);
    write(dir.path(), "a", tokens[1]);
    wait_until(|| accepted(&strict) == [false, true]).await;
    assert_eq!(accepted(&lenient), [true, true]);
    write(dir.path(), "a", "");
    wait_until(|| accepted(&lenient) == [false, false]).await;
}

#[tokio::test]
async fn http_and_grpc_accept_bearer_and_basic() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), "password", "sesame");
    let auth = Authenticator::password(Some(&dir.path().join("password")));
    let routes = Router::new().fallback(async |_: Extension<Principal>| {});
    let routes = authenticated(routes, auth.unwrap().unwrap(), Challenge::PASSWORD);
    for (header, is_valid) in [
        ("bearer sesame", true),
        ("Basic ZGVmYXVsdDpzZXNhbWU=", true),
        ("Basic OnNlc2FtZQ==", true),
        ("Basic Ym9iOnNlc2FtZQ==", false),
        ("Bearer sesam", false),
        ("Bearer ", false),
        ("Basic sesame", false),
        ("Digest sesame", false),
        ("", false),
    ] {
        let send = |content_type| {
            let request = Request::post("/")
                .version(Version::HTTP_2)
                .header("authorization", header)
                .header("content-type", content_type);
            routes.clone().oneshot(request.body(Body::empty()).unwrap())
        };
        let http = send("application/json").await.unwrap();
        assert_eq!(http.status(), if is_valid { 200 } else { 401 }, "{header}");
        let challenge = http.headers().get("www-authenticate");
        let offers_basic = challenge.is_some_and(|it| it.to_str().unwrap().contains("Basic realm"));
        assert_eq!(offers_basic, !is_valid);
        let grpc = send("application/grpc+proto").await.unwrap();
        let code = grpc
            .headers()
            .get("grpc-status")
            .map(|it| it.to_str().unwrap());
        assert_eq!(
            (grpc.status().as_u16(), code),
            (200, (!is_valid).then_some("16")),
            "{header}"
        );
    }
}
