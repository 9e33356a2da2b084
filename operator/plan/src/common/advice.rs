//! Adapts the commands that conditions and events advise to the host and namespace of their resource.

use crate::Platform;

/// Rewrites each `quorate` command in backticks so that the user can paste it.
pub(crate) fn for_host(text: &str, platform: Platform, namespace: &str) -> String {
    let is_local = platform == Platform::Local;
    let prefix = if is_local { "" } else { "kubectl " };
    // A kubeconfig context may select any namespace, so Kubernetes needs `-n default` too.
    let flag = if is_local && namespace == "default" {
        String::new()
    } else {
        format!(" -n {namespace}")
    };
    let (mut adapted, mut rest) = (String::new(), text);
    while let Some((before, command)) = rest.split_once("`quorate ")
        && let Some((arguments, after)) = command.split_once('`')
    {
        adapted += &format!("{before}`{prefix}quorate {arguments}{flag}`");
        rest = after;
    }
    adapted + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_name_the_host_and_the_namespace() {
        for (platform, namespace, command) in [
            (Platform::Local, "default", "quorate a b"),
            (Platform::Local, "shop", "quorate a b -n shop"),
            (
                Platform::Kubernetes,
                "default",
                "kubectl quorate a b -n default",
            ),
            (Platform::OpenShift, "shop", "kubectl quorate a b -n shop"),
        ] {
            assert_eq!(
                for_host("`x`: run `quorate a b` or `quorate ", platform, namespace),
                format!("`x`: run `{command}` or `quorate ")
            );
        }
    }
}
