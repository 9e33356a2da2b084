/* A librdkafka producer or consumer that prints its measurements as JSON. Kafka's own tools use both CPUs and report only
 * whole milliseconds; rdkafka_performance measures from the send time instead of the scheduled time.
 *
 *   clients ADDRESS TOPIC RECORDS                               consumes from the first partition
 *   clients ADDRESS TOPIC RECORDS BYTES PER_SECOND [KEY=VALUE]  produces; a rate of 0 is unlimited
 *   clients create ADDRESS TOPIC PARTITIONS REPLICAS FLUSH      creates a topic and writes a record to each partition
 *   clients replay ADDRESS TOPIC PARTITIONS                     consumes from the beginning until standard input is closed
 */

#include <librdkafka/rdkafka.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

/* Kafka limits the partitions that one request creates. */
#define MAX_NEW_PARTITIONS 5000

static long done;
/* A transactional producer commits at this interval. */
#define COMMIT_MICROS 100000
static int is_transactional;
/* The latency of each record in microseconds, at a fixed rate only. */
static long *waited;

static void fail(const char *why) {
    fprintf(stderr, "%s\n", why);
    exit(1);
}

static long micros(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static void set(rd_kafka_conf_t *conf, const char *key, const char *value) {
    char why[512];
    if (rd_kafka_conf_set(conf, key, value, why, sizeof why)) fail(why);
}

static void delivered(rd_kafka_t *client, const rd_kafka_message_t *record, void *opaque) {
    if (record->err) fail(rd_kafka_err2str(record->err));
    if (waited) waited[done] = micros() - (long)record->_private;
    done++;
}

static void check(rd_kafka_error_t *error) {
    if (error) fail(rd_kafka_error_string(error));
}

static void commit(rd_kafka_t *client) {
    check(rd_kafka_commit_transaction(client, -1));
    check(rd_kafka_begin_transaction(client));
}

static void produce(rd_kafka_t *client, rd_kafka_topic_t *topic, long records, long bytes, long pace) {
    char *value = memset(malloc(bytes), 'v', bytes);
    long begun = micros(), committed = begun;
    for (long sent = 0; done < records;) {
        long due = pace ? begun + sent * 1000000 / pace : 0;
        if (sent == records || (pace && due > micros())) {
            rd_kafka_poll(client, 1);
        } else if (!rd_kafka_produce(topic, RD_KAFKA_PARTITION_UA, 0, value, bytes, NULL, 0, (void *)due)) {
            if (++sent % 256 == 0) rd_kafka_poll(client, 0);
            if (is_transactional && (sent == records || (sent % 256 == 0 && micros() > committed + COMMIT_MICROS))) {
                committed = micros();
                commit(client);
            }
        } else if (rd_kafka_last_error() == RD_KAFKA_RESP_ERR__QUEUE_FULL) {
            rd_kafka_poll(client, 10);
        } else {
            fail(rd_kafka_err2str(rd_kafka_last_error()));
        }
    }
}

static void consumed(rd_kafka_message_t *record, void *opaque) {
    if (record->err) fail(rd_kafka_message_errstr(record));
    done++;
}

static void consume(rd_kafka_topic_t *topic, long records) {
    rd_kafka_consume_start(topic, 0, RD_KAFKA_OFFSET_TAIL(records));
    while (done < records)
        if (rd_kafka_consume_callback(topic, 0, 60000, consumed, NULL) <= 0) fail("nothing came for a minute");
}

static int by_size(const void *one, const void *other) {
    return (*(long *)one > *(long *)other) - (*(long *)one < *(long *)other);
}

static void await_topic(rd_kafka_queue_t *queue) {
    size_t count;
    rd_kafka_event_t *event = rd_kafka_queue_poll(queue, -1);
    if (rd_kafka_event_error(event)) fail(rd_kafka_event_error_string(event));
    const rd_kafka_topic_result_t **results = rd_kafka_event_CreateTopics_result(event)
        ? rd_kafka_CreateTopics_result_topics(event, &count)
        : rd_kafka_CreatePartitions_result_topics(event, &count);
    if (rd_kafka_topic_result_error(*results)) fail(rd_kafka_topic_result_error_string(*results));
}

static int create(const char *address, const char *name, int partitions, int replicas, const char *flush) {
    char why[512];
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    set(conf, "bootstrap.servers", address);
    set(conf, "allow.auto.create.topics", "false");
    rd_kafka_conf_set_dr_msg_cb(conf, delivered);
    rd_kafka_t *client = rd_kafka_new(RD_KAFKA_PRODUCER, conf, why, sizeof why);
    if (!client) fail(why);
    rd_kafka_queue_t *queue = rd_kafka_queue_new(client);
    long begun = micros();
    int first = partitions < MAX_NEW_PARTITIONS ? partitions : MAX_NEW_PARTITIONS;
    rd_kafka_NewTopic_t *created = rd_kafka_NewTopic_new(name, first, replicas, why, sizeof why);
    rd_kafka_NewTopic_set_config(created, "flush.messages", flush);
    rd_kafka_CreateTopics(client, &created, 1, NULL, queue);
    await_topic(queue);
    if (first < partitions) {
        rd_kafka_NewPartitions_t *grown = rd_kafka_NewPartitions_new(name, partitions, why, sizeof why);
        rd_kafka_CreatePartitions(client, &grown, 1, NULL, queue);
        await_topic(queue);
    }
    /* A record for a partition that a broker does not know yet would fail. */
    for (int known = 0; known < partitions; rd_kafka_poll(client, 5)) {
        const rd_kafka_metadata_t *all;
        if (rd_kafka_metadata(client, 1, NULL, &all, 60000)) fail("no metadata came for a minute");
        for (int at = 0; at < all->topic_cnt; at++)
            if (!strcmp(all->topics[at].topic, name)) known = all->topics[at].partition_cnt;
        rd_kafka_metadata_destroy(all);
    }
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, name, NULL);
    for (int at = 0; at < partitions; at++)
        if (rd_kafka_produce(topic, at, 0, "v", 1, NULL, 0, NULL)) fail(rd_kafka_err2str(rd_kafka_last_error()));
    while (done < partitions) rd_kafka_poll(client, 1);
    printf("%f\n", (micros() - begun) / 1e6);
    return 0;
}

static rd_kafka_conf_t *configure(const char *address, int is_producer) {
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    set(conf, "bootstrap.servers", address);
    set(conf, "socket.nagle.disable", "true");
    /* A consumer with a full queue would back off for a second. */
    if (!is_producer) set(conf, "queued.min.messages", "10000000");
    if (!is_producer) set(conf, "queued.max.messages.kbytes", "2097151");
    if (is_producer) rd_kafka_conf_set_dr_msg_cb(conf, delivered);
    return conf;
}

/* Prints an empty line once records arrive, and at the end how many followed. Reaching the end of a partition is an error. */
static int replay(const char *address, const char *name, int partitions) {
    char why[512];
    rd_kafka_conf_t *conf = configure(address, 0);
    set(conf, "enable.partition.eof", "true");
    rd_kafka_t *client = rd_kafka_new(RD_KAFKA_CONSUMER, conf, why, sizeof why);
    if (!client) fail(why);
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, name, NULL);
    rd_kafka_queue_t *queue = rd_kafka_queue_new(client);
    for (int at = 0; at < partitions; at++) rd_kafka_consume_start_queue(topic, at, 0, queue);
    if (rd_kafka_consume_callback_queue(queue, 60000, consumed, NULL) <= 0) fail("nothing came for a minute");
    puts("");
    fflush(stdout);
    done = 0;
    struct pollfd input = {.fd = 0, .events = POLLIN};
    while (!poll(&input, 1, 0)) rd_kafka_consume_callback_queue(queue, 10, consumed, NULL);
    printf("%ld\n", done);
    return 0;
}

int main(int count, char **words) {
    if (!strcmp(words[1], "create")) return create(words[2], words[3], atoi(words[4]), atoi(words[5]), words[6]);
    if (!strcmp(words[1], "replay")) return replay(words[2], words[3], atoi(words[4]));
    long records = atol(words[3]), is_producer = count > 4, pace = is_producer ? atol(words[5]) : 0;
    rd_kafka_conf_t *conf = configure(words[1], is_producer);
    for (int at = 6; at < count; at++) {
        const char *key = strsep(&words[at], "=");
        set(conf, key, words[at]);
        is_transactional |= !strcmp(key, "transactional.id");
    }
    char why[512];
    rd_kafka_t *client = rd_kafka_new(is_producer ? RD_KAFKA_PRODUCER : RD_KAFKA_CONSUMER, conf, why, sizeof why);
    if (!client) fail(why);
    if (is_transactional) check(rd_kafka_init_transactions(client, 60000));
    if (is_transactional) check(rd_kafka_begin_transaction(client));
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, words[2], NULL);
    /* Leader discovery and getting a producer ID are not measured. */
    if (is_producer) produce(client, topic, 1, 1, 0);
    done = 0;
    if (pace) waited = calloc(records, sizeof *waited);

    long begun = micros();
    is_producer ? produce(client, topic, records, atol(words[4]), pace) : consume(topic, records);
    printf("{\"perSecond\": %f", records * 1e6 / (micros() - begun));
    if (pace) {
        qsort(waited, records, sizeof *waited, by_size);
        printf(", \"micros\": [%ld, %ld, %ld]", waited[records / 2], waited[records * 99 / 100], waited[records * 999 / 1000]);
    }
    puts("}");
}
