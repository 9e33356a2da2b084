import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Commits one transaction, and exits during the next. Arguments: brokers, transactional ID, topics. */
public class OpenTransaction {
    public static void main(String[] arguments) throws Exception {
        Map<String, Object> config = Map.of(
            "bootstrap.servers", arguments[0], "transactional.id", arguments[1], "transaction.timeout.ms", 900_000);
        var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        for (String value : new String[] {"committed", "open"}) {
            producer.beginTransaction();
            for (int topic = 2; topic < arguments.length; topic++) {
                producer.send(new ProducerRecord<>(arguments[topic], value)).get();
            }
            if (value.equals("committed")) {
                producer.commitTransaction();
            }
        }
        // Closing the producer would abort the transaction.
        Runtime.getRuntime().halt(0);
    }
}
