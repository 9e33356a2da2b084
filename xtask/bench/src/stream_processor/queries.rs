//! The scripts that both systems run.

/// A query and the columns of its result.
pub struct Query {
    pub name: &'static str,
    columns: &'static str,
    select: &'static str,
}

pub const QUERIES: [Query; 8] = [
    Query {
        name: "q1",
        columns: "auction BIGINT, bidder BIGINT, price DECIMAL(23, 3), ts TIMESTAMP(3), extra STRING",
        select: "SELECT auction, bidder, 0.908 * price, ts, extra FROM bids",
    },
    Query {
        name: "q2",
        columns: "auction BIGINT, price BIGINT",
        select: "SELECT auction, price FROM bids WHERE MOD(auction, 123) = 0",
    },
    Query {
        name: "q3",
        columns: "name STRING, city STRING, state STRING, auction BIGINT",
        select: "SELECT p.name, p.city, p.state, a.id FROM auctions a JOIN people p ON a.seller = p.id
            WHERE a.category = 10 AND p.state IN ('OR', 'ID', 'CA')",
    },
    Query {
        name: "q5",
        columns: "auction BIGINT, bids BIGINT",
        select: "WITH counts AS (
              SELECT auction, COUNT(*) AS n, window_start, window_end
              FROM TABLE(HOP(TABLE bids, DESCRIPTOR(ts), INTERVAL '2' SECOND, INTERVAL '10' SECOND))
              GROUP BY auction, window_start, window_end)
            SELECT c.auction, c.n FROM counts c
            JOIN (SELECT MAX(n) AS n, window_start, window_end FROM counts GROUP BY window_start, window_end) m
            ON c.window_start = m.window_start AND c.window_end = m.window_end AND c.n >= m.n",
    },
    Query {
        name: "q7",
        columns: "auction BIGINT, bidder BIGINT, price BIGINT, ts TIMESTAMP(3), extra STRING",
        select: "SELECT b.auction, b.bidder, b.price, b.ts, b.extra FROM bids b
            JOIN (SELECT MAX(price) AS price, window_time
                  FROM TABLE(TUMBLE(TABLE bids, DESCRIPTOR(ts), INTERVAL '10' SECOND))
                  GROUP BY window_start, window_end, window_time) m
            ON b.price = m.price AND b.ts BETWEEN m.window_time - INTERVAL '10' SECOND AND m.window_time",
    },
    Query {
        name: "q8",
        columns: "id BIGINT, name STRING, since TIMESTAMP(3)",
        select: "SELECT p.id, p.name, p.window_start
            FROM (SELECT id, name, window_start, window_end
                  FROM TABLE(TUMBLE(TABLE people, DESCRIPTOR(ts), INTERVAL '10' SECOND))
                  GROUP BY id, name, window_start, window_end) p
            JOIN (SELECT seller, window_start, window_end
                  FROM TABLE(TUMBLE(TABLE auctions, DESCRIPTOR(ts), INTERVAL '10' SECOND))
                  GROUP BY seller, window_start, window_end) a
            ON p.id = a.seller AND p.window_start = a.window_start AND p.window_end = a.window_end",
    },
    Query {
        name: "q11",
        columns: "bidder BIGINT, bids BIGINT, opened TIMESTAMP(3), closed TIMESTAMP(3)",
        select: "SELECT bidder, COUNT(*), window_start, window_end
            FROM TABLE(SESSION(TABLE bids PARTITION BY bidder, DESCRIPTOR(ts), INTERVAL '10' SECOND))
            GROUP BY bidder, window_start, window_end",
    },
    Query {
        name: "aggregate",
        columns: "auction BIGINT, bids BIGINT, total BIGINT, PRIMARY KEY (auction) NOT ENFORCED",
        select: "SELECT auction, COUNT(*), SUM(price) FROM bids GROUP BY auction",
    },
];

impl Query {
    /// Reads the topic `events` to its end. `run` names the output topic and the consumer group.
    pub fn script(&self, broker: &str, run: &str) -> String {
        let Self {
            columns, select, ..
        } = self;
        let common =
            format!("'properties.bootstrap.servers' = '{broker}', 'value.format' = 'json'");
        let connector = if columns.contains("PRIMARY KEY") {
            "'upsert-kafka', 'key.format' = 'json'"
        } else {
            "'kafka'"
        };
        format!(
            "CREATE TABLE events (
               event_type INT, ts TIMESTAMP(3),
               person ROW<id BIGINT, name STRING, city STRING, state STRING, extra STRING>,
               auction ROW<id BIGINT, seller BIGINT, category BIGINT, reserve BIGINT, extra STRING>,
               bid ROW<auction BIGINT, bidder BIGINT, price BIGINT, extra STRING>,
               WATERMARK FOR ts AS ts - INTERVAL '4' SECOND
             ) WITH ('connector' = 'kafka', 'topic' = 'events', {common}, 'properties.group.id' = '{run}',
               'scan.startup.mode' = 'earliest-offset', 'scan.bounded.mode' = 'latest-offset');
             CREATE VIEW people AS SELECT person.id, person.name, person.city, person.state, ts FROM events WHERE event_type = 0;
             CREATE VIEW auctions AS SELECT auction.id, auction.seller, auction.category, ts FROM events WHERE event_type = 1;
             CREATE VIEW bids AS SELECT bid.auction, bid.bidder, bid.price, bid.extra, ts FROM events WHERE event_type = 2;
             CREATE TABLE results ({columns}) WITH ('connector' = {connector}, 'topic' = '{run}', {common},
               'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = '{run}',
               'properties.transaction.timeout.ms' = '600000');
             INSERT INTO results {select}"
        )
    }
}
