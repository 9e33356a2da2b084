import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.stream.IntStream;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Starts short-lived idempotent producers until the file `stop` exists. Prints the records that are acknowledged. */
public class NewProducers {
    public static void main(String[] args) {
        IntStream.range(0, 8).forEach(thread -> new Thread(() -> {
            for (int run = 0; !Files.exists(Path.of("stop")); run++) {
                produce(args[0], thread + "-" + run);
            }
        }).start());
    }

    /** Sends each record as its own batch, so that a partition's first batches are in flight together. */
    static void produce(String brokers, String name) {
        Map<String, Object> config = Map.of(
            "bootstrap.servers", brokers, "batch.size", 0, "linger.ms", 0, "retry.backoff.ms", 5, "retry.backoff.max.ms", 5,
            "delivery.timeout.ms", 40_000);
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            for (int number = 0; number < 40; number++) {
                var record = new ProducerRecord<>("events", number % 4, name + "-" + number % 4, String.valueOf(number / 4));
                producer.send(record, (metadata, error) -> {
                    if (error != null) {
                        error.printStackTrace();
                        Runtime.getRuntime().halt(1);
                    }
                    System.out.println(record.key() + " " + record.value());
                });
            }
        }
    }
}
