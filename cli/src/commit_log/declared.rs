//! Refuses changes to what a CommitLog's manifest declares, which the brokers would revert.

use anyhow::{Result, ensure};
use quorate_operations::status::fields::items;
use serde_json::Value;

use super::args::KafkaCommand;

pub fn ensure_undeclared(resource: &Value, command: &KafkaCommand) -> Result<()> {
    let topics = items(&resource["spec"]["declaredTopics"]);
    let declared = |name: &str| topics.iter().find(|it| it["name"] == name);
    match command {
        KafkaCommand::DeleteTopic { topic } => ensure!(
            declared(topic).is_none(),
            "topic {topic} is in spec.declaredTopics; move it to spec.deletedTopics to delete it"
        ),
        KafkaCommand::AlterTopic(args) => {
            let topic = &args.topic;
            for (field, is_changed) in [
                ("partitions", args.partitions.is_some()),
                (
                    "configs",
                    !args.config.is_empty() || !args.delete_config.is_empty(),
                ),
            ] {
                ensure!(
                    !is_changed || declared(topic).is_none_or(|it| it[field].is_null()),
                    "spec.declaredTopics sets the {field} of topic {topic}; change them there"
                );
            }
        }
        KafkaCommand::CreateAcl(args) | KafkaCommand::DeleteAcl(args) => {
            let users = items(&resource["status"]["declarations"]["users"]);
            let name = args.principal.strip_prefix("User:");
            ensure!(
                users.iter().all(|it| it.as_str() != name),
                "a manifest declares the ACLs of {}; change spec.users, or the application's manifest",
                args.principal
            );
        }
        _ => {}
    }
    Ok(())
}
