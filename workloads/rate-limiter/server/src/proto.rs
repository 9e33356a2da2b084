//! What `build.rs` makes of `proto/rls.proto`: Envoy's own messages.

#![allow(missing_docs, dead_code, clippy::all)]

tonic::include_proto!("envoy.service.ratelimit.v3");

impl rate_limit_descriptor::Entry {
    /// The value as text. A byte that is not valid UTF-8 becomes `\xNN`, so that different values keep different counters.
    pub fn text(&self) -> std::borrow::Cow<'_, str> {
        if let Ok(text) = std::str::from_utf8(&self.value) {
            return text.into();
        }
        let mut text = String::new();
        for chunk in self.value.utf8_chunks() {
            text.push_str(chunk.valid());
            text.extend(chunk.invalid().escape_ascii().map(char::from));
        }
        text.into()
    }
}
