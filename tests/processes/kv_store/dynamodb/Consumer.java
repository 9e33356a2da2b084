import com.amazonaws.services.dynamodbv2.streamsadapter.AmazonDynamoDBStreamsAdapterClient;
import com.amazonaws.services.dynamodbv2.streamsadapter.StreamsSchedulerFactory;
import com.amazonaws.services.dynamodbv2.streamsadapter.model.DynamoDBStreamsProcessRecordsInput;
import com.amazonaws.services.dynamodbv2.streamsadapter.polling.DynamoDBStreamsPollingConfig;
import com.amazonaws.services.dynamodbv2.streamsadapter.processor.DynamoDBStreamsShardRecordProcessor;
import java.net.URI;
import software.amazon.awssdk.auth.credentials.EnvironmentVariableCredentialsProvider;
import software.amazon.awssdk.awscore.client.builder.AwsClientBuilder;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.cloudwatch.CloudWatchAsyncClient;
import software.amazon.awssdk.services.dynamodb.DynamoDbAsyncClient;
import software.amazon.awssdk.services.dynamodb.streams.DynamoDbStreamsClient;
import software.amazon.kinesis.common.ConfigsBuilder;
import software.amazon.kinesis.common.InitialPositionInStream;
import software.amazon.kinesis.common.InitialPositionInStreamExtended;
import software.amazon.kinesis.lifecycle.events.InitializationInput;
import software.amazon.kinesis.lifecycle.events.LeaseLostInput;
import software.amazon.kinesis.lifecycle.events.ShardEndedInput;
import software.amazon.kinesis.lifecycle.events.ShutdownRequestedInput;
import software.amazon.kinesis.metrics.NullMetricsFactory;
import software.amazon.kinesis.processor.RecordProcessorCheckpointer;

/** Prints each lease's checkpoint and each record, with the Kinesis Client Library. Arguments: the endpoint, the stream. */
public class Consumer implements DynamoDBStreamsShardRecordProcessor {
  private String shard;

  public static void main(String[] arguments) {
    var endpoint = URI.create(arguments[0]);
    var adapter = new AmazonDynamoDBStreamsAdapterClient(client(DynamoDbStreamsClient.builder(), endpoint), Region.US_EAST_1);
    var start = InitialPositionInStreamExtended.newInitialPosition(InitialPositionInStream.TRIM_HORIZON);
    var configs = new ConfigsBuilder(
        StreamsSchedulerFactory.createSingleStreamTracker(arguments[1], start), "leases", adapter,
        client(DynamoDbAsyncClient.builder(), endpoint), client(CloudWatchAsyncClient.builder(), endpoint), "worker", Consumer::new);
    var leases = configs.leaseManagementConfig().leaseAssignmentIntervalMillis(2000L);
    // To choose its worker metrics, the library would call EC2's metadata service.
    leases.workerUtilizationAwareAssignmentConfig().disableWorkerMetrics(true);
    // The default metrics factory would call CloudWatch.
    var metrics = configs.metricsConfig().metricsFactory(new NullMetricsFactory());
    var coordinator = configs.coordinatorConfig().parentShardPollIntervalMillis(1000);
    var retrieval = configs.retrievalConfig().retrievalSpecificConfig(new DynamoDBStreamsPollingConfig(adapter));
    StreamsSchedulerFactory.createScheduler(
        configs.checkpointConfig(), coordinator, leases, configs.lifecycleConfig(), metrics, configs.processorConfig(), retrieval,
        adapter).run();
  }

  private static <B extends AwsClientBuilder<B, C>, C> C client(B builder, URI endpoint) {
    var key = EnvironmentVariableCredentialsProvider.create();
    return builder.endpointOverride(endpoint).region(Region.US_EAST_1).credentialsProvider(key).build();
  }

  public void initialize(InitializationInput input) {
    shard = input.shardId();
    System.out.println(shard + " " + input.extendedSequenceNumber().sequenceNumber());
  }

  public void processRecords(DynamoDBStreamsProcessRecordsInput input) {
    for (var adapted : input.records()) {
      var record = adapted.getRecord();
      var data = record.dynamodb();
      var change = data.hasNewImage() ? data.newImage().get("revision").n() : record.userIdentity().principalId();
      System.out.println(String.join(" ", shard, adapted.sequenceNumber(), data.keys().get("id").n(), change));
    }
    checkpoint(input.checkpointer());
  }

  public void shardEnded(ShardEndedInput input) {
    checkpoint(input.checkpointer());
  }

  public void leaseLost(LeaseLostInput input) {}

  public void shutdownRequested(ShutdownRequestedInput input) {}

  private static void checkpoint(RecordProcessorCheckpointer checkpointer) {
    try {
      checkpointer.checkpoint();
    } catch (Exception error) {
      throw new IllegalStateException(error);
    }
  }
}
