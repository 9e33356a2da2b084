/* A librdkafka producer or consumer that prints its measurements as JSON. Kafka's own tools use both CPUs and report only
 * whole milliseconds; rdkafka_performance measures from the send time instead of the scheduled time.
 *
 *   clients ADDRESS TOPIC RECORDS                               consumes from the first partition
 *   clients ADDRESS TOPIC RECORDS BYTES PER_SECOND [KEY=VALUE]  produces; a rate of 0 is unlimited
 */

#include <librdkafka/rdkafka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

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

int main(int count, char **words) {
    long records = atol(words[3]), is_producer = count > 4, pace = is_producer ? atol(words[5]) : 0;
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    set(conf, "bootstrap.servers", words[1]);
    set(conf, "socket.nagle.disable", "true");
    /* A consumer with a full queue would back off for a second. */
    if (!is_producer) set(conf, "queued.min.messages", "10000000");
    if (!is_producer) set(conf, "queued.max.messages.kbytes", "2097151");
    if (is_producer) rd_kafka_conf_set_dr_msg_cb(conf, delivered);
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
