//! The queue into the worker's thread. Each sender has its own bound: peers by bytes, clients by
//! admission, and all others by one result per effect.

use std::sync::mpsc;

use bytes::Bytes;
use quorate_stream_processor_core::{Input, Request, RequestError, Response};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

pub type Responder = oneshot::Sender<Result<Response, RequestError>>;

pub enum Event {
    Input(Input),
    /// A peer's message, which counts against the inbound limit until the worker has it.
    Message(Bytes, OwnedSemaphorePermit),
    Request(Request, Responder),
    Stop,
}

#[derive(Clone)]
pub struct Handle(mpsc::Sender<Event>);

impl Handle {
    pub fn new() -> (Self, mpsc::Receiver<Event>) {
        let (sender, inbox) = mpsc::channel();
        (Self(sender), inbox)
    }

    /// The event is dropped if the worker has stopped.
    pub fn send(&self, event: Event) {
        let _ = self.0.send(event);
    }

    pub fn input(&self, input: Input) {
        self.send(Event::Input(input));
    }

    pub async fn request(&self, request: Request) -> Result<Response, RequestError> {
        let (responder, response) = oneshot::channel();
        self.send(Event::Request(request, responder));
        response
            .await
            .map_err(|_| RequestError::Unavailable("the member is stopping".into()))?
    }
}
