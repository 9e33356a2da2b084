import com.amazonaws.auth.EnvironmentVariableCredentialsProvider;
import com.amazonaws.client.builder.AwsClientBuilder;
import com.amazonaws.services.dynamodbv2.AmazonDynamoDBClientBuilder;
import com.amazonaws.services.dynamodbv2.AmazonDynamoDBStreamsClientBuilder;
import com.amazonaws.services.dynamodbv2.streamsadapter.AmazonDynamoDBStreamsAdapterClient;
import com.amazonaws.services.dynamodbv2.streamsadapter.StreamsWorkerFactory;
import com.amazonaws.services.dynamodbv2.streamsadapter.model.RecordAdapter;
import com.amazonaws.services.kinesis.clientlibrary.interfaces.IRecordProcessorCheckpointer;
import com.amazonaws.services.kinesis.clientlibrary.interfaces.v2.IRecordProcessor;
import com.amazonaws.services.kinesis.clientlibrary.lib.worker.InitialPositionInStream;
import com.amazonaws.services.kinesis.clientlibrary.lib.worker.KinesisClientLibConfiguration;
import com.amazonaws.services.kinesis.clientlibrary.lib.worker.ShutdownReason;
import com.amazonaws.services.kinesis.clientlibrary.types.InitializationInput;
import com.amazonaws.services.kinesis.clientlibrary.types.ProcessRecordsInput;
import com.amazonaws.services.kinesis.clientlibrary.types.ShutdownInput;
import com.amazonaws.services.kinesis.metrics.impl.NullMetricsFactory;
import java.util.concurrent.Executors;

/** Prints each lease's checkpoint and each record, with the Kinesis Client Library. Arguments: the endpoint, the stream. */
public class Consumer implements IRecordProcessor {
  private String shard;

  public static void main(String[] arguments) {
    var endpoint = new AwsClientBuilder.EndpointConfiguration(arguments[0], "us-east-1");
    var key = new EnvironmentVariableCredentialsProvider();
    var leases = AmazonDynamoDBClientBuilder.standard().withEndpointConfiguration(endpoint).withCredentials(key).build();
    var streams = AmazonDynamoDBStreamsClientBuilder.standard().withEndpointConfiguration(endpoint).withCredentials(key).build();
    var config = new KinesisClientLibConfiguration("leases", arguments[1], key, "worker")
        .withInitialPositionInStream(InitialPositionInStream.TRIM_HORIZON)
        .withParentShardPollIntervalMillis(1000);
    var adapter = new AmazonDynamoDBStreamsAdapterClient(streams);
    // The default metrics factory would call CloudWatch.
    StreamsWorkerFactory.createDynamoDbStreamsWorker(
        Consumer::new, config, adapter, leases, new NullMetricsFactory(), Executors.newCachedThreadPool()).run();
  }

  public void initialize(InitializationInput input) {
    shard = input.getShardId();
    System.out.println(shard + " " + input.getExtendedSequenceNumber().getSequenceNumber());
  }

  public void processRecords(ProcessRecordsInput input) {
    for (var adapted : input.getRecords()) {
      var record = ((RecordAdapter) adapted).getInternalObject();
      var image = record.getDynamodb().getNewImage();
      var change = image == null ? record.getUserIdentity().getPrincipalId() : image.get("revision").getN();
      var key = record.getDynamodb().getKeys().get("id").getN();
      System.out.println(String.join(" ", shard, adapted.getSequenceNumber(), key, change));
    }
    checkpoint(input.getCheckpointer());
  }

  public void shutdown(ShutdownInput input) {
    if (input.getShutdownReason() == ShutdownReason.TERMINATE) {
      checkpoint(input.getCheckpointer());
    }
  }

  private static void checkpoint(IRecordProcessorCheckpointer checkpointer) {
    try {
      checkpointer.checkpoint();
    } catch (Exception error) {
      throw new IllegalStateException(error);
    }
  }
}
