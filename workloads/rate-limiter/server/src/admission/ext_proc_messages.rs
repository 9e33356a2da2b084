//! The fields of `envoy.service.ext_proc.v3` that admission uses. Header names and values are
//! `Bytes`, so that they are not copied and need not be UTF-8.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::{Message, Oneof};

use crate::proto::Struct;

/// `HeaderAppendAction.OVERWRITE_IF_EXISTS_OR_ADD`.
const OVERWRITE: i32 = 2;

#[derive(Message)]
pub struct ProcessingRequest {
    #[prost(oneof = "Part", tags = "2, 3, 4, 5, 6, 7")]
    pub part: Option<Part>,
    #[prost(btree_map = "string, message", tag = "9")]
    pub attributes: BTreeMap<String, Struct>,
}

#[derive(Oneof)]
pub enum Part {
    #[prost(message, tag = "2")]
    RequestHeaders(HttpHeaders),
    #[prost(message, tag = "3")]
    ResponseHeaders(HttpHeaders),
    #[prost(message, tag = "4")]
    RequestBody(()),
    #[prost(message, tag = "5")]
    ResponseBody(()),
    #[prost(message, tag = "6")]
    RequestTrailers(()),
    #[prost(message, tag = "7")]
    ResponseTrailers(HttpHeaders),
}

/// Also decodes `HttpTrailers`.
#[derive(Message)]
pub struct HttpHeaders {
    #[prost(message, required, tag = "1")]
    pub map: HeaderMap,
}

#[derive(Message)]
pub struct HeaderMap {
    #[prost(message, repeated, tag = "1")]
    pub headers: Vec<HeaderValue>,
}

#[derive(Message)]
pub struct HeaderValue {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    pub raw_value: Bytes,
}

#[derive(Message)]
pub struct ProcessingResponse {
    #[prost(oneof = "Reply", tags = "1, 2, 3, 4, 5, 6, 7")]
    pub reply: Option<Reply>,
}

#[derive(Oneof)]
pub enum Reply {
    #[prost(message, tag = "1")]
    RequestHeaders(HeadersResponse),
    #[prost(message, tag = "2")]
    ResponseHeaders(HeadersResponse),
    #[prost(message, tag = "3")]
    RequestBody(()),
    #[prost(message, tag = "4")]
    ResponseBody(()),
    #[prost(message, tag = "5")]
    RequestTrailers(()),
    #[prost(message, tag = "6")]
    ResponseTrailers(()),
    #[prost(message, tag = "7")]
    Immediate(ImmediateResponse),
}

#[derive(Message)]
pub struct HeadersResponse {
    #[prost(message, optional, tag = "1")]
    response: Option<CommonResponse>,
}

#[derive(Message)]
struct CommonResponse {
    #[prost(message, required, tag = "2")]
    header_mutation: HeaderMutation,
}

#[derive(Message)]
pub struct HeaderMutation {
    #[prost(message, repeated, tag = "1")]
    set_headers: Vec<HeaderValueOption>,
    #[prost(string, repeated, tag = "2")]
    remove_headers: Vec<String>,
}

#[derive(Message)]
struct HeaderValueOption {
    #[prost(message, required, tag = "1")]
    header: HeaderValue,
    #[prost(int32, tag = "3")]
    append_action: i32,
}

#[derive(Message)]
pub struct ImmediateResponse {
    /// `HttpStatus` has the encoding of a wrapped integer.
    #[prost(message, required, tag = "1")]
    pub status: u32,
    #[prost(message, required, tag = "2")]
    pub headers: HeaderMutation,
    #[prost(bytes = "vec", tag = "3")]
    pub body: Vec<u8>,
    /// Envoy's `%RESPONSE_CODE_DETAILS%`.
    #[prost(string, tag = "5")]
    pub details: String,
}

impl HttpHeaders {
    /// The first value of a header. One that is not UTF-8 reads as empty.
    pub fn get(&self, name: &str) -> Option<&str> {
        let header = self.map.headers.iter().find(|it| it.key == name)?;
        Some(std::str::from_utf8(&header.raw_value).unwrap_or(""))
    }

    pub fn number(&self, name: &str) -> Option<u32> {
        self.get(name)?.parse().ok()
    }

    /// The mutation that removes a header, if it is present.
    pub fn without(&self, name: &str) -> Option<HeaderMutation> {
        self.get(name).map(|_| HeaderMutation {
            set_headers: Vec::new(),
            remove_headers: vec![name.to_owned()],
        })
    }
}

impl HeaderMutation {
    pub fn set(headers: &[(&'static str, &str)]) -> Self {
        let options = headers.iter().map(|&(key, value)| HeaderValueOption {
            header: HeaderValue {
                key: key.into(),
                raw_value: value.to_owned().into(),
            },
            append_action: OVERWRITE,
        });
        Self {
            set_headers: options.collect(),
            remove_headers: Vec::new(),
        }
    }
}

impl From<Option<HeaderMutation>> for HeadersResponse {
    fn from(mutation: Option<HeaderMutation>) -> Self {
        Self {
            response: mutation.map(|header_mutation| CommonResponse { header_mutation }),
        }
    }
}
