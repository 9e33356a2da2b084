"""aiokafka writes a record and reads it in a group."""

import asyncio
import os

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer

TOPIC = "app-aiokafka"
LOGIN = {
    "bootstrap_servers": os.environ["BROKERS"],
    "security_protocol": "SASL_PLAINTEXT",
    "sasl_mechanism": "SCRAM-SHA-256",
    "sasl_plain_username": "alice",
    "sasl_plain_password": "alice-secret",
}


async def main() -> None:
    async with AIOKafkaProducer(enable_idempotence=True, **LOGIN) as producer:
        await producer.send_and_wait(TOPIC, b"hello")
    async with AIOKafkaConsumer(TOPIC, group_id=TOPIC, auto_offset_reset="earliest", **LOGIN) as consumer:
        assert (await consumer.getone()).value == b"hello"


asyncio.run(main())
