//! `quorate kafka create-topic`, `alter-topic`, `delete-topic` and `configs`.

use anyhow::{Result, ensure};
use clap::{ArgGroup, Args, value_parser};
use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;
use quorate_kind_clients::commit_log::client::{Client, check};

use super::show::row;
use crate::output::print_line;
use crate::units;

/// How long a broker waits for the controller. It ends before the client's own timeout.
const TIMEOUT_MS: i32 = 10_000;
/// Deleting or repartitioning one loses every group's offsets, transactions or schemas.
const INTERNAL_TOPICS: [&str; 3] = ["__consumer_offsets", "__transaction_state", "_schemas"];

#[derive(Debug, Args)]
pub(crate) struct CreateTopicArgs {
    /// The topic.
    topic: String,
    /// The number of partitions. [default: the brokers' setting]
    #[arg(short, long, value_name = "N", value_parser = value_parser!(i32).range(1..))]
    partitions: Option<i32>,
    /// The replicas of each partition. [default: the brokers' setting]
    #[arg(short, long, value_name = "N", value_parser = value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// A topic config, such as retention.ms=7d or retention.bytes=10Gi; repeatable.
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = config_entry)]
    config: Vec<ConfigEntry>,
    /// Succeeds without a change if the topic exists.
    #[arg(long)]
    if_not_exists: bool,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("change").required(true).multiple(true))]
pub(crate) struct AlterTopicArgs {
    /// The topic.
    pub topic: String,
    /// Raises the number of partitions to this. Keys then map to other partitions.
    #[arg(short, long, group = "change", value_name = "N", value_parser = value_parser!(i32).range(1..))]
    pub partitions: Option<i32>,
    /// Sets a config, such as retention.ms=7d; repeatable. Other configs stay.
    #[arg(short, long, group = "change", value_name = "NAME=VALUE", value_parser = config_entry)]
    pub config: Vec<ConfigEntry>,
    /// Returns a config to its default; repeatable.
    #[arg(long, group = "change", value_name = "NAME")]
    pub delete_config: Vec<String>,
}

/// A bare number keeps the unit in the config's name, as in Kafka.
fn config_entry(text: &str) -> Result<ConfigEntry, String> {
    let (name, value) = text.split_once('=').ok_or("write it as NAME=VALUE")?;
    let value = match name.rsplit('.').next() {
        _ if value.parse::<i64>().is_ok() => value.to_owned(),
        Some("ms") => units::duration(value)?.as_millis().to_string(),
        Some("bytes") => units::size(value)?.to_string(),
        _ => value.to_owned(),
    };
    Ok(ConfigEntry {
        name: name.into(),
        value: Some(value),
    })
}

pub fn create(client: &mut Client, args: &CreateTopicArgs) -> Result<()> {
    let subject = format!("topic {}", args.topic);
    let request = CreateTopicsRequest {
        topics: vec![NewTopic {
            name: args.topic.clone(),
            partitions: args.partitions.unwrap_or(-1),
            replicas: args.replication_factor.unwrap_or(-1),
            assignments: Vec::new(),
            settings: args.config.clone(),
        }],
        timeout_ms: TIMEOUT_MS,
        validate_only: false,
    };
    client.administer(5, &request, |response| {
        for it in response.topics {
            if args.if_not_exists && it.error == ErrorCode::TOPIC_ALREADY_EXISTS {
                print_line(format!("{subject} exists"));
                continue;
            }
            check(&subject, it.error, it.message.as_deref())?;
            print_line(format!("{subject} created"));
        }
        Ok(())
    })
}

pub fn alter(client: &mut Client, args: &AlterTopicArgs) -> Result<()> {
    let topic = &args.topic;
    let current = client
        .run(client.inner.topic(topic, false))?
        .partitions
        .len();
    let partitions = args.partitions.filter(|count| *count as usize != current);
    if partitions.is_some() {
        ensure_not_internal(topic)?;
    }
    // Brokers accept the deletion of a misspelled config.
    for name in &args.delete_config {
        let is_known = describe_configs(client, topic)?
            .iter()
            .any(|it| it.name == *name);
        ensure!(is_known, "topic {topic} has no config {name}");
    }
    // Kafka cannot change both at once. Validating first keeps bad input from changing one.
    for validate_only in [true, false] {
        alter_configs(client, args, validate_only)?;
        if let Some(count) = partitions {
            add_partitions(client, topic, count, validate_only)?;
        }
    }
    print_line(format!("topic {topic} altered"));
    Ok(())
}

fn alter_configs(client: &mut Client, args: &AlterTopicArgs, validate_only: bool) -> Result<()> {
    let set = args.config.iter().map(|it| AlterConfigOp {
        name: it.name.clone(),
        operation: AlterConfigOp::SET,
        value: it.value.clone(),
    });
    let deleted = args.delete_config.iter().map(|name| AlterConfigOp {
        name: name.clone(),
        operation: AlterConfigOp::DELETE,
        value: None,
    });
    let settings: Vec<_> = set.chain(deleted).collect();
    if settings.is_empty() {
        return Ok(());
    }
    let request = IncrementalAlterConfigsRequest {
        resources: vec![IncrementalAlterResource {
            kind: ResourceKind::TOPIC,
            name: args.topic.clone(),
            settings,
        }],
        validate_only,
    };
    let subject = format!("configs of topic {}", args.topic);
    client.administer(1, &request, |response| {
        response
            .resources
            .iter()
            .try_for_each(|it| check(&subject, it.error, it.message.as_deref()))
    })
}

fn add_partitions(
    client: &mut Client,
    topic: &str,
    partitions: i32,
    validate_only: bool,
) -> Result<()> {
    let request = CreatePartitionsRequest {
        topics: vec![CreatePartitionsTopic {
            name: topic.into(),
            partitions,
            assignments: None,
        }],
        timeout_ms: TIMEOUT_MS,
        validate_only,
    };
    let subject = format!("partitions of topic {topic}");
    client.administer(2, &request, |response| {
        response
            .topics
            .iter()
            .try_for_each(|it| check(&subject, it.error, it.message.as_deref()))
    })
}

fn ensure_not_internal(topic: &str) -> Result<()> {
    ensure!(
        !INTERNAL_TOPICS.contains(&topic),
        "topic {topic} is internal; this change would lose the cluster's own state"
    );
    Ok(())
}

pub fn delete(client: &mut Client, topic: &str) -> Result<()> {
    ensure_not_internal(topic)?;
    let request = DeleteTopicsRequest {
        names: vec![topic.into()],
        timeout_ms: TIMEOUT_MS,
        ..DeleteTopicsRequest::default()
    };
    let subject = format!("topic {topic}");
    client.administer(5, &request, |response| {
        response
            .topics
            .iter()
            .try_for_each(|it| check(&subject, it.error, it.message.as_deref()))
    })?;
    print_line(format!("{subject} deleted"));
    Ok(())
}

fn describe_configs(client: &mut Client, topic: &str) -> Result<Vec<DescribedConfig>> {
    let request = DescribeConfigsRequest {
        resources: vec![DescribeConfigsResource {
            kind: ResourceKind::TOPIC,
            name: topic.into(),
            settings: None,
        }],
        ..DescribeConfigsRequest::default()
    };
    let subject = format!("topic {topic}");
    let mut configs = Vec::new();
    for resource in client.request_any(4, &request)?.resources {
        check(&subject, resource.error, resource.message.as_deref())?;
        configs.extend(resource.settings);
    }
    Ok(configs)
}

/// One row per config of a topic.
pub fn configs(client: &mut Client, topic: &str) -> Result<Vec<Vec<String>>> {
    let mut rows = vec![row(["NAME", "VALUE", "SOURCE"])];
    for config in describe_configs(client, topic)? {
        let source = match config.source {
            ConfigSource::TOPIC => "topic",
            ConfigSource::DEFAULT => "default",
            _ => "broker",
        };
        rows.push(vec![
            config.name,
            config.value.unwrap_or_default(),
            source.into(),
        ]);
    }
    rows[1..].sort();
    Ok(rows)
}
