CREATE TABLE numbers (digits STRING, n AS CAST(digits AS BIGINT))
WITH ('connector' = 'kafka', 'topic' = 'lab-input', 'format' = 'raw', 'scan.startup.mode' = 'earliest-offset');

CREATE TABLE copies (n BIGINT)
WITH ('connector' = 'kafka', 'topic' = 'lab-copies', 'format' = 'json');

CREATE TABLE totals (remainder BIGINT, records BIGINT, total BIGINT, PRIMARY KEY (remainder) NOT ENFORCED)
WITH ('connector' = 'upsert-kafka', 'topic' = 'lab-totals', 'key.format' = 'json', 'value.format' = 'json');

INSERT INTO copies SELECT n FROM numbers;
INSERT INTO totals SELECT MOD(n, 200), COUNT(*), SUM(n) FROM numbers GROUP BY MOD(n, 200);
