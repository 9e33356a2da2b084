//! Seeded property tests of the protobuf conversions: round trips, malformed input and the field limit.

use bytes::Bytes;
use fastrand::Rng;
use prost::Message;
use strum::VariantArray;

use super::bounds::{self, MAX_FIELDS};
use super::v1::operation::Kind;
use super::*;
use crate::api::*;
use crate::causal::{Dependencies, Dot};

/// Generates arbitrary requests and results.
struct Generator(Rng);

impl Generator {
    fn list<T>(&mut self, mut element: impl FnMut(&mut Self) -> T) -> Vec<T> {
        (0..self.0.usize(..4)).map(|_| element(self)).collect()
    }

    fn maybe<T>(&mut self, value: impl FnOnce(&mut Self) -> T) -> Option<T> {
        self.0.bool().then(|| value(self))
    }

    fn number(&mut self) -> u64 {
        [0, 1, u64::MAX, self.0.u64(..)][self.0.usize(..4)]
    }

    fn bytes(&mut self) -> Bytes {
        self.list(|it| it.0.u8(..)).into()
    }

    fn data_type(&mut self) -> DataType {
        *self.0.choice(DataType::VARIANTS).unwrap()
    }

    fn dot(&mut self) -> Dot {
        Dot {
            actor: self.number(),
            seq: self.number(),
        }
    }

    fn context(&mut self) -> Context {
        Context(self.list(|it| (it.dot(), it.0.u16(..))))
    }

    fn session(&mut self) -> Dependencies {
        let mut session = Dependencies::default();
        self.list(|it| session.add(it.0.u16(..64), it.dot()));
        session
    }

    fn operation(&mut self) -> Operation {
        let data_type = self.maybe(Self::data_type);
        match self.0.u8(..11) {
            0 => Operation::Get {
                data_type,
                after: self.maybe(Self::bytes),
                limit: self.number() as usize,
            },
            1 => Operation::Describe,
            2 => Operation::Count(self.data_type()),
            3 => Operation::Contains(self.list(Self::bytes)),
            4 => Operation::Require {
                exists: self.0.bool(),
            },
            5 => Operation::Increment {
                data_type,
                by: self.number() as i64,
                idempotency_key: self.maybe(Self::bytes),
            },
            6 => Operation::Add {
                data_type,
                elements: self.list(Self::bytes),
            },
            7 => Operation::Remove(self.list(Self::bytes)),
            8 => Operation::Set {
                data_type,
                value: self.bytes(),
                context: self.maybe(Self::context),
                timestamp_ms: self.maybe(Self::number),
            },
            9 => Operation::Delete,
            _ => Operation::Expire(self.maybe(Self::number)),
        }
    }

    fn request(&mut self) -> Request {
        let (command, write) = match self.0.u8(..8) {
            0 => (
                Command::Scan {
                    cursor: self.0.u32(..),
                    limit: self.number() as usize,
                },
                WriteLevel::default(),
            ),
            _ => {
                let steps = self.list(|it| Step {
                    path: it.list(Self::bytes),
                    operation: it.operation(),
                });
                let levels = [WriteLevel::One, WriteLevel::Quorum, WriteLevel::All];
                (
                    Command::Key {
                        key: self.bytes(),
                        steps,
                    },
                    levels[self.0.usize(..3)],
                )
            }
        };
        let read = [ReadLevel::One, ReadLevel::Quorum][self.0.usize(..2)];
        Request {
            command,
            write,
            read,
            session: self.maybe(Self::session),
            reply_room: self.maybe(|it| it.0.usize(..)),
        }
    }

    fn description(&mut self) -> Description {
        Description {
            data_type: self.data_type(),
            conflicting_types: self.list(Self::data_type),
            expires_at_ms: self.maybe(Self::number),
        }
    }

    fn counter(&mut self) -> i128 {
        self.0.i128(..) >> self.0.u32(..128)
    }

    fn item(&mut self) -> Item {
        let value = match self.0.u8(..5) {
            0 => Value::Counter(self.counter()),
            1 => Value::Register(self.bytes()),
            2 => Value::Siblings(self.list(Self::bytes), self.context()),
            3 => Value::Set(self.list(Self::bytes)),
            _ => Value::Map(self.list(|it| (it.bytes(), it.item()))),
        };
        Item {
            description: self.description(),
            value,
            next: self.maybe(Self::bytes),
        }
    }

    fn outcome(&mut self) -> Outcome {
        match self.0.u8(..7) {
            0 => Outcome::Done,
            1 => Outcome::Count(self.number()),
            2 => Outcome::Counter(self.counter()),
            3 => Outcome::Flags(self.list(|it| it.0.bool())),
            4 => Outcome::Description(self.maybe(Self::description)),
            5 => Outcome::Value(self.maybe(Self::item)),
            _ => Outcome::Keys {
                keys: self.list(|it| (it.bytes(), it.data_type())),
                cursor: self.0.u32(..),
            },
        }
    }

    fn result(&mut self) -> Result<Response, Error> {
        let text = self.number().to_string();
        Err(match self.0.u8(..30) {
            0 => Error::WrongType(text),
            1 => Error::Overflow,
            2 => Error::NotAnInteger,
            3 => Error::TooLarge(text),
            4 => Error::Invalid(text),
            5 => Error::PreconditionFailed,
            6 => Error::SessionTimeout,
            7 => Error::Unavailable(text),
            8 => Error::Timeout(text),
            _ => {
                return Ok(Response {
                    outcomes: self.list(Self::outcome),
                    session: self.maybe(Self::session),
                });
            }
        })
    }

    fn damage(&mut self, bytes: &[u8]) -> Bytes {
        let mut bytes = bytes.to_vec();
        let at = self.0.usize(..bytes.len());
        match self.0.u8(..3) {
            0 => bytes.truncate(at),
            1 => bytes.insert(at, self.0.u8(..)),
            _ => bytes[at] = self.0.u8(..),
        }
        bytes.into()
    }
}

#[test]
fn requests_and_results_round_trip() {
    for seed in 0..2000 {
        let mut generator = Generator(Rng::with_seed(seed));
        let (request, result) = (generator.request(), generator.result());
        assert_eq!(
            decode_request(encode_request(&request)),
            Ok(request),
            "seed {seed}"
        );
        assert_eq!(decode_result(encode_result(&result)), result, "seed {seed}");
    }
}

#[test]
fn damaged_messages_are_refused_or_decode_to_something_encodable() {
    for seed in 0..5000 {
        let mut generator = Generator(Rng::with_seed(seed));
        let (request, result) = (generator.request(), generator.result());
        let damaged = generator.damage(&encode_request(&request));
        if let Ok(request) = decode_request(damaged.clone()) {
            assert_eq!(
                decode_request(encode_request(&request)),
                Ok(request),
                "seed {seed}"
            );
        }
        // The envelope has the wire format of a batch with one entry.
        if let Ok(batch) = bounds::decode::<v1::BatchRequest>(damaged.clone()) {
            assert_eq!(v1::BatchRequest::decode(damaged), Ok(batch), "seed {seed}");
        }
        let result = decode_result(generator.damage(&encode_result(&result)));
        assert_eq!(decode_result(encode_result(&result)), result, "seed {seed}");
    }
}

#[test]
fn undecodable_result_means_an_unknown_outcome() {
    // Empty, cut off, an outcome without a kind, and an unknown error code.
    for bytes in [
        &b""[..],
        b"\x0a\x05",
        b"\x0a\x02\x0a\x00",
        b"\x12\x02\x08\x63",
    ] {
        assert!(
            matches!(decode_result(bytes.into()), Err(Error::Timeout(_))),
            "{bytes:?}"
        );
    }
}

#[test]
fn every_list_in_a_client_message_counts_against_the_field_limit() {
    for (length, fits) in [(MAX_FIELDS - 4, true), (MAX_FIELDS + 1, false)] {
        let names = || vec![Bytes::new(); length];
        let one = |path, kind| vec![v1::Operation { path, kind }];
        for operations in [
            vec![v1::Operation::default(); length],
            one(names(), None),
            one(
                vec![],
                Some(Kind::Contains(v1::Elements { elements: names() })),
            ),
            one(
                vec![],
                Some(Kind::Remove(v1::Elements { elements: names() })),
            ),
            one(
                vec![],
                Some(Kind::Add(v1::operation::Add {
                    r#type: 0,
                    elements: names(),
                })),
            ),
        ] {
            let entry = v1::batch_request::Entry {
                key: Bytes::new(),
                operations,
            };
            let execute = bounds::decode::<v1::ExecuteRequest>(entry.encode_to_vec().into());
            assert_eq!(execute.is_ok(), fits);
            let batch = v1::BatchRequest {
                requests: vec![entry],
                ..Default::default()
            };
            let batch = bounds::decode::<v1::BatchRequest>(batch.encode_to_vec().into());
            assert_eq!(batch.is_ok(), fits);
        }
    }
}
