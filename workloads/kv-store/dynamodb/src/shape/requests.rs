//! The constrained members of each request, in the order in which DynamoDB reports violations.

use super::constraint::Shape::{
    Any, ByTable, Enum, Integer, List, Map, Name, NameOrArn, Required, Strict, Struct, Text,
};
use super::constraint::{Member, Shape};

const MANY: usize = usize::MAX;
const MAX_INT: i64 = i32::MAX as i64;

const TABLE: Member = ("TableName", Required(&NameOrArn));
const INDEX: Member = ("IndexName", Name);
const KEY: Member = ("Key", Required(&Any));
const ITEM: Member = ("Item", Required(&Any));
const LIMIT: Member = ("Limit", Integer(1, u32::MAX as i64));
const CAPACITY: Member = (
    "ReturnConsumedCapacity",
    Enum(&["INDEXES", "TOTAL", "NONE"]),
);
const METRICS: Member = ("ReturnItemCollectionMetrics", Enum(&["SIZE", "NONE"]));
const RETURN: Member = (
    "ReturnValues",
    Enum(&["ALL_NEW", "UPDATED_OLD", "ALL_OLD", "NONE", "UPDATED_NEW"]),
);
const ON_FAILURE: Member = (
    "ReturnValuesOnConditionCheckFailure",
    Enum(&["ALL_OLD", "NONE"]),
);
const SELECT: Member = (
    "Select",
    Enum(&[
        "SPECIFIC_ATTRIBUTES",
        "COUNT",
        "ALL_ATTRIBUTES",
        "ALL_PROJECTED_ATTRIBUTES",
    ]),
);
const TOKEN: Member = ("ClientRequestToken", Text(1, 36));

const ATTRIBUTES: Member = ("AttributesToGet", List(&Any, 1, MANY));
const CONJUNCTION: Member = ("ConditionalOperator", Enum(&["OR", "AND"]));
const COMPARISON: Member = (
    "ComparisonOperator",
    Enum(&[
        "IN",
        "NULL",
        "BETWEEN",
        "LT",
        "NOT_CONTAINS",
        "EQ",
        "GT",
        "NOT_NULL",
        "NE",
        "LE",
        "BEGINS_WITH",
        "GE",
        "CONTAINS",
    ]),
);
const EXPECTED: Member = ("Expected", Map(&Struct(&[COMPARISON])));
const CONDITIONS: Shape = Map(&Struct(&[
    COMPARISON,
    ("ComparisonOperator", Strict(&Required(&Any))),
]));
const ATTRIBUTE_UPDATE: Shape = Struct(&[("Action", Enum(&["ADD", "PUT", "DELETE"]))]);

const BATCH_GET: Shape = Struct(&[("Keys", Required(&List(&Any, 1, 100))), ATTRIBUTES]);
const BATCH_WRITE: Shape = Struct(&[
    ("DeleteRequest", Struct(&[KEY])),
    ("PutRequest", Struct(&[ITEM])),
]);
const TRANSACT_GET: Shape = Struct(&[("Get", Required(&Struct(&[KEY, TABLE])))]);
const CONDITION: Member = ("ConditionExpression", Required(&Any));
const UPDATE: Member = ("UpdateExpression", Strict(&Required(&Any)));
const TRANSACT_WRITE: Shape = Struct(&[
    (
        "ConditionCheck",
        Struct(&[KEY, TABLE, CONDITION, ON_FAILURE]),
    ),
    ("Put", Struct(&[ITEM, TABLE, ON_FAILURE])),
    ("Delete", Struct(&[KEY, TABLE, ON_FAILURE])),
    ("Update", Struct(&[KEY, UPDATE, TABLE, ON_FAILURE])),
]);

const STATEMENT_TEXT: Member = ("Statement", Required(&Text(1, 8192)));
const PARAMETERS: Member = ("Parameters", List(&Any, 1, MANY));
const STATEMENT: Shape = Struct(&[STATEMENT_TEXT, PARAMETERS, ON_FAILURE]);

const ATTRIBUTE: Member = ("AttributeName", Required(&Text(1, 255)));
const DEFINITION: Shape = Struct(&[
    ATTRIBUTE,
    ("AttributeType", Required(&Enum(&["B", "N", "S"]))),
]);
const KEY_ELEMENT: Shape = Struct(&[ATTRIBUTE, ("KeyType", Required(&Enum(&["HASH", "RANGE"])))]);
const KEY_SCHEMA: Member = ("KeySchema", Required(&List(&KEY_ELEMENT, 1, 2)));
const BILLING: Member = ("BillingMode", Enum(&["PROVISIONED", "PAY_PER_REQUEST"]));
const UNITS: Shape = Required(&Strict(&Integer(1, MAX_INT)));
const THROUGHPUT: Member = (
    "ProvisionedThroughput",
    Struct(&[("WriteCapacityUnits", UNITS), ("ReadCapacityUnits", UNITS)]),
);
const CLASS: Member = (
    "TableClass",
    Enum(&["STANDARD", "STANDARD_INFREQUENT_ACCESS"]),
);
const ENCRYPTION: Member = (
    "SSESpecification",
    Struct(&[
        ("SSEType", Enum(&["AES256", "KMS"])),
        ("KMSMasterKeyId", Text(0, 2048)),
    ]),
);
const STREAM: Member = (
    "StreamSpecification",
    Struct(&[(
        "StreamViewType",
        Enum(&["NEW_IMAGE", "OLD_IMAGE", "NEW_AND_OLD_IMAGES", "KEYS_ONLY"]),
    )]),
);
const PROJECTION: Member = (
    "Projection",
    Required(&Struct(&[
        ("ProjectionType", Enum(&["ALL", "INCLUDE", "KEYS_ONLY"])),
        ("NonKeyAttributes", Strict(&List(&Any, 1, 20))),
        ("NonKeyAttributes", List(&Text(1, 255), 0, MANY)),
    ])),
);
const INDEX_NAME: Member = ("IndexName", Required(&Name));
const LOCAL_INDEX: Shape = Struct(&[PROJECTION, INDEX_NAME, KEY_SCHEMA]);
const GLOBAL_INDEX: Shape = Struct(&[
    PROJECTION,
    INDEX_NAME,
    THROUGHPUT,
    ("KeySchema", Required(&List(&KEY_ELEMENT, 1, 8))),
]);
const INDEX_UPDATE: Shape = Struct(&[
    ("Update", Struct(&[INDEX_NAME, THROUGHPUT])),
    ("Create", GLOBAL_INDEX),
    ("Delete", Struct(&[INDEX_NAME])),
]);
const TTL: Shape = Struct(&[("Enabled", Required(&Any)), ATTRIBUTE]);
const RECOVERY: Shape = Struct(&[
    ("PointInTimeRecoveryEnabled", Required(&Any)),
    ("RecoveryPeriodInDays", Integer(1, 35)),
]);
const RESOURCE: Member = ("ResourceArn", Required(&Text(1, 1283)));
const TAG: Shape = Struct(&[
    ("Key", Required(&Text(1, 128))),
    ("Value", Required(&Text(0, 256))),
]);

const STREAM_ARN: Shape = Text(37, 1024);
const SHARD_ID: Shape = Text(28, 65);
const SHARD_FILTER: Shape = Struct(&[("Type", Enum(&["CHILD_SHARDS"])), ("ShardId", SHARD_ID)]);
const ITERATOR_TYPE: Shape = Enum(&[
    "TRIM_HORIZON",
    "LATEST",
    "AT_SEQUENCE_NUMBER",
    "AFTER_SEQUENCE_NUMBER",
]);

pub fn members(operation: &str) -> &'static [Member] {
    match operation {
        "GetItem" => &[CAPACITY, ATTRIBUTES, TABLE, KEY],
        "PutItem" => &[
            CAPACITY,
            TABLE,
            ITEM,
            CONJUNCTION,
            EXPECTED,
            RETURN,
            METRICS,
            ON_FAILURE,
        ],
        "DeleteItem" => &[
            CAPACITY,
            TABLE,
            RETURN,
            METRICS,
            KEY,
            CONJUNCTION,
            EXPECTED,
            ON_FAILURE,
        ],
        "UpdateItem" => &[
            CAPACITY,
            TABLE,
            METRICS,
            RETURN,
            KEY,
            CONJUNCTION,
            EXPECTED,
            ("AttributeUpdates", Map(&ATTRIBUTE_UPDATE)),
            ON_FAILURE,
        ],
        "Query" => &[
            SELECT,
            INDEX,
            CAPACITY,
            ("QueryFilter", CONDITIONS),
            TABLE,
            CONJUNCTION,
            ATTRIBUTES,
            LIMIT,
            ("KeyConditions", CONDITIONS),
        ],
        "Scan" => &[
            SELECT,
            INDEX,
            ("TotalSegments", Integer(1, 1_000_000)),
            CAPACITY,
            TABLE,
            CONJUNCTION,
            ("ScanFilter", CONDITIONS),
            ("Segment", Integer(0, 999_999)),
            LIMIT,
            ATTRIBUTES,
        ],
        "BatchGetItem" => &[CAPACITY, ("RequestItems", Required(&ByTable(&BATCH_GET)))],
        "BatchWriteItem" => &[
            CAPACITY,
            METRICS,
            (
                "RequestItems",
                Required(&ByTable(&List(&BATCH_WRITE, 1, 25))),
            ),
        ],
        "TransactGetItems" => &[
            ("TransactItems", Required(&List(&TRANSACT_GET, 1, 100))),
            CAPACITY,
        ],
        "TransactWriteItems" => &[
            ("TransactItems", Required(&List(&TRANSACT_WRITE, 1, 100))),
            CAPACITY,
            METRICS,
            TOKEN,
        ],
        "ExecuteStatement" => &[
            STATEMENT_TEXT,
            PARAMETERS,
            ("NextToken", Text(1, 32_768)),
            CAPACITY,
            LIMIT,
            ON_FAILURE,
        ],
        "BatchExecuteStatement" => &[("Statements", Required(&List(&STATEMENT, 1, 25))), CAPACITY],
        "ExecuteTransaction" => &[
            ("TransactStatements", Required(&List(&STATEMENT, 1, 100))),
            TOKEN,
            CAPACITY,
        ],
        "CreateTable" => &[
            (
                "AttributeDefinitions",
                Required(&List(&DEFINITION, 0, MANY)),
            ),
            TABLE,
            BILLING,
            THROUGHPUT,
            KEY_SCHEMA,
            ("LocalSecondaryIndexes", List(&LOCAL_INDEX, 0, MANY)),
            ("GlobalSecondaryIndexes", List(&GLOBAL_INDEX, 0, MANY)),
            STREAM,
            ENCRYPTION,
            ("Tags", List(&TAG, 0, MANY)),
            CLASS,
        ],
        "UpdateTable" => &[
            ("AttributeDefinitions", List(&DEFINITION, 0, MANY)),
            TABLE,
            THROUGHPUT,
            BILLING,
            ("GlobalSecondaryIndexUpdates", List(&INDEX_UPDATE, 0, 20)),
            STREAM,
            ENCRYPTION,
            CLASS,
        ],
        "DescribeTable"
        | "DeleteTable"
        | "DescribeTimeToLive"
        | "DescribeContinuousBackups"
        | "DescribeKinesisStreamingDestination" => &[TABLE],
        "ListTables" => &[
            ("Limit", Integer(1, 100)),
            ("ExclusiveStartTableName", Name),
        ],
        "UpdateTimeToLive" => &[TABLE, ("TimeToLiveSpecification", Required(&TTL))],
        "UpdateContinuousBackups" => &[
            TABLE,
            ("PointInTimeRecoverySpecification", Required(&RECOVERY)),
        ],
        "DescribeContributorInsights" => &[TABLE, INDEX],
        "UpdateContributorInsights" => &[
            TABLE,
            INDEX,
            (
                "ContributorInsightsAction",
                Required(&Enum(&["ENABLE", "DISABLE"])),
            ),
        ],
        "TagResource" => &[RESOURCE, ("Tags", Required(&List(&TAG, 0, MANY)))],
        "UntagResource" => &[RESOURCE, ("TagKeys", Required(&Any))],
        "ListTagsOfResource" | "GetResourcePolicy" | "DeleteResourcePolicy" => &[RESOURCE],
        "ListStreams" => &[
            ("TableName", NameOrArn),
            LIMIT,
            ("ExclusiveStartStreamArn", STREAM_ARN),
        ],
        "DescribeStream" => &[
            ("StreamArn", Required(&STREAM_ARN)),
            LIMIT,
            ("ExclusiveStartShardId", SHARD_ID),
            ("ShardFilter", SHARD_FILTER),
        ],
        "GetShardIterator" => &[
            ("StreamArn", Required(&STREAM_ARN)),
            ("ShardId", Required(&SHARD_ID)),
            ("ShardIteratorType", Required(&ITERATOR_TYPE)),
            ("SequenceNumber", Text(21, 40)),
        ],
        "GetRecords" => &[
            ("ShardIterator", Required(&Text(1, 2048))),
            ("Limit", Integer(1, 1000)),
        ],
        _ => &[],
    }
}
