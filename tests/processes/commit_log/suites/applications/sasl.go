// Sarama, with both handshake versions, and kafka-go each write a record and read it.
package main

import (
	"context"
	"os"
	"strings"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	kafkascram "github.com/segmentio/kafka-go/sasl/scram"
	"github.com/xdg-go/scram"
)

type conversation struct{ *scram.ClientConversation }

func (c *conversation) Begin(user, password, actsAs string) error {
	c.ClientConversation = must(scram.SHA512.NewClient(user, password, actsAs)).NewConversation()
	return nil
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func expectHello(value []byte) {
	if string(value) != "hello" {
		panic(value)
	}
}

func main() {
	brokers := strings.Split(os.Getenv("BROKERS"), ",")
	for _, version := range []int16{sarama.SASLHandshakeV0, sarama.SASLHandshakeV1} {
		config := sarama.NewConfig()
		config.Producer.Return.Successes, config.ApiVersionsRequest = true, version > 0
		sasl := &config.Net.SASL
		sasl.Enable, sasl.Version, sasl.Mechanism = true, version, sarama.SASLTypeSCRAMSHA512
		sasl.User, sasl.Password = "alice", "alice-secret"
		sasl.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &conversation{} }
		sent := &sarama.ProducerMessage{Topic: "app-sarama", Value: sarama.StringEncoder("hello")}
		must(0, must(sarama.NewSyncProducer(brokers, config)).SendMessages([]*sarama.ProducerMessage{sent}))
		consumer := must(sarama.NewConsumer(brokers, config))
		expectHello((<-must(consumer.ConsumePartition(sent.Topic, sent.Partition, sarama.OffsetOldest)).Messages()).Value)
	}

	topic, login := "app-kafka-go", must(kafkascram.Mechanism(kafkascram.SHA256, "alice", "alice-secret"))
	writer := kafka.Writer{Addr: kafka.TCP(brokers...), Topic: topic, Transport: &kafka.Transport{SASL: login}}
	must(0, writer.WriteMessages(context.Background(), kafka.Message{Value: []byte("hello")}))
	dialer := &kafka.Dialer{SASLMechanism: login}
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: brokers, Topic: topic, GroupID: topic, Dialer: dialer})
	expectHello(must(reader.ReadMessage(context.Background())).Value)
}
