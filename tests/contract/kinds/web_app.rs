//! WebApp: a file server without an index page.

use serde_json::{Value, json};

use super::{Host, Kind, Size};

pub const KIND: Kind = Kind {
    name: "WebApp",
    spec,
    dependency: None,
    http_port: "http",
    auth: None,
    data: None,
};

fn spec(host: &Host, size: Size) -> Value {
    let server = if host.is_kubernetes() {
        // As process 1, httpd would ignore SIGTERM.
        "trap exit TERM; httpd -f -p $PORT -h /usr/share & wait"
    } else {
        "exec python3 -m http.server --bind $HOST --directory /nonexistent $PORT"
    };
    json!({
        "replicas": size.members(), "image": "quorate.local/quorate:dev",
        "command": ["sh", "-c", server],
    })
}
