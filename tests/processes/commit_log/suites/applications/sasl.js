// kafkajs writes a record and reads it in a group.
const { Kafka } = require("kafkajs");

const topic = "app-kafkajs";
const sasl = { mechanism: "scram-sha-512", username: "alice", password: "alice-secret" };
const kafka = new Kafka({ brokers: process.env.BROKERS.split(","), sasl });

(async () => {
  process.exitCode = 1;
  const [producer, consumer] = [kafka.producer(), kafka.consumer({ groupId: topic })];
  await producer.connect();
  await producer.send({ topic, messages: [{ value: "hello" }] });
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({ eachMessage: ({ message }) => process.exit(String(message.value) === "hello" ? 0 : 1) });
})();
