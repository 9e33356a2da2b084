//! InitProducerId: allocates unique ids to idempotent producers. A broker gets them in blocks, and unused ids are never reused.

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::{InitProducerIdAnswer, InitProducerIdRequest};

use super::Broker;
use super::serve::Serve;
use crate::Millis;
use crate::clients::Call;
use crate::cluster::{Command, Outcome, PRODUCER_IDS, TakeProducerIds};

impl Serve for InitProducerIdRequest {
    fn serve(self, broker: &mut Broker, call: &Call, now: Millis) -> Option<InitProducerIdAnswer> {
        if self.transaction.is_some() {
            return Some(refusal(ErrorCode::INVALID_REQUEST));
        }
        if let Some(producer) = broker.producer_ids.next() {
            return Some(given(producer));
        }
        let call = call.clone();
        let then = move |broker: &mut Broker, outcomes: Option<Vec<Outcome>>, _| {
            let outcome = outcomes.and_then(|mut outcomes| outcomes.pop());
            if let Some(outcome) = outcome.filter(|outcome| outcome.error == ErrorCode::NONE) {
                // A concurrent request may have fetched a block too. The rest of that one is discarded.
                broker.producer_ids = outcome.number..outcome.number + PRODUCER_IDS;
            }
            let next = broker.producer_ids.next();
            let answer = next.map_or(refusal(ErrorCode::COORDINATOR_NOT_AVAILABLE), given);
            broker.answer::<Self>(&call, &answer);
        };
        let take = Command::TakeProducerIds(TakeProducerIds {});
        broker.ask(vec![take], now, Box::new(then));
        None
    }
}

fn given(producer: i64) -> InitProducerIdAnswer {
    InitProducerIdAnswer {
        producer,
        epoch: 0,
        ..InitProducerIdAnswer::default()
    }
}

fn refusal(error: ErrorCode) -> InitProducerIdAnswer {
    InitProducerIdAnswer {
        error,
        ..InitProducerIdAnswer::default()
    }
}
