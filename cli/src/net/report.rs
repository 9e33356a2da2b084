//! The output of `quorate net explain`.

use quorate_net_policy::{Decision, Direction, Host, Name, RuleRef};

use super::Connection;
use super::end::End;
use super::policies::Policies;

/// The verdict, then both ends with the deciding one first.
pub(super) fn lines(connection: &Connection<'_>, policies: &Policies) -> Vec<String> {
    let Connection {
        source,
        destination,
        protocol,
        port,
        explanation,
    } = connection;
    let mut ends = [
        (
            &explanation.ingress,
            Direction::Ingress,
            format!("ingress to {destination} on {port}/{protocol}"),
            *destination,
            *source,
        ),
        (
            &explanation.egress,
            Direction::Egress,
            format!("egress from {source}"),
            *source,
            *destination,
        ),
    ];
    ends.sort_by_key(|(decision, ..)| match decision {
        Decision::Denied { .. } => 0,
        Decision::Allowed(_) => 1,
        _ => 2,
    });
    let verdict = if explanation.is_allowed() {
        "allowed"
    } else {
        "denied"
    };
    let mut lines = vec![verdict.to_owned()];
    for (decision, direction, heading, subject, peer) in ends {
        lines.push(format!(
            "{heading}: {}",
            reason(decision, direction, subject)
        ));
        if let Decision::Denied {
            other_ports,
            address_dependent,
            isolating,
        } = decision
        {
            let unknown = peer
                .namespace()
                .filter(|name| policies.lack_labels_of(name, isolating));
            lines.extend(unknown.map(|name| {
                format!("  a rule selects namespaces by label, and the labels of namespace {name} are unknown; add its Namespace with -f")
            }));
            lines.extend(other_ports.iter().map(|it| {
                format!(
                    "  {} matches {peer}, but only on other ports",
                    rule(it, direction)
                )
            }));
            lines.extend(address_dependent.iter().map(|it| {
                format!(
                    "  {} allows it if {peer} gets an address in its ipBlock",
                    rule(it, direction)
                )
            }));
        }
    }
    lines
}

fn reason(decision: &Decision, direction: Direction, subject: &End) -> String {
    match decision {
        Decision::OutsidePodNetwork => match subject.host() {
            Host::Pod(..) => "no policy applies to a pod on the host's network".into(),
            Host::Address(_) => "no policy applies, because no pod has this address".into(),
        },
        Decision::SamePod => "a pod always reaches itself".into(),
        Decision::FromOwnNode => "a node always reaches its own pods".into(),
        Decision::NotIsolated => format!("no NetworkPolicy selects the pod for {direction}"),
        Decision::Allowed(rules) => {
            let rules: Vec<_> = rules.iter().map(|it| rule(it, direction)).collect();
            format!("allowed by NetworkPolicy {}", rules.join(", "))
        }
        Decision::Denied { isolating, .. } => {
            let names: Vec<_> = isolating.iter().map(Name::to_string).collect();
            format!(
                "isolated by NetworkPolicy {}, and no rule matches",
                names.join(", ")
            )
        }
    }
}

fn rule(rule: &RuleRef, direction: Direction) -> String {
    format!("{} (spec.{direction}[{}])", rule.policy, rule.index)
}
