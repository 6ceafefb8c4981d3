//! The scalars in a manifest of Kubernetes.

use serde_json::Value;

/// The fields of a Pod that are booleans.
const FLAGS: &str = "allowPrivilegeEscalation automountServiceAccountToken enableServiceLinks hostIPC hostNetwork hostPID hostUsers optional \
    privileged readOnly readOnlyRootFilesystem runAsNonRoot setHostnameAsFQDN shareProcessNamespace stdin stdinOnce tty";
/// The fields of a Pod whose keys users choose, and whose values are texts.
const PAIRS: &[&str] = &["annotations", "labels", "matchLabels", "nodeSelector", "options", "volumeAttributes"];

/// kubectl reads YAML 1.1, in which `0755` is an octal number and `yes` is true. Our reader leaves both as texts.
pub fn as_kubectl_reads(value: &mut Value) {
    value.as_array_mut().into_iter().flatten().for_each(as_kubectl_reads);
    for (key, member) in value.as_object_mut().into_iter().flatten().filter(|(key, _)| !PAIRS.contains(&key.as_str())) {
        let read = match member.as_str() {
            Some(text) if key == "mode" || key == "defaultMode" => {
                let digits = text.strip_prefix("0o").or(text.strip_prefix('0'));
                digits.and_then(|digits| u32::from_str_radix(digits, 8).ok()).map(Value::from)
            }
            Some(text) if FLAGS.split_whitespace().any(|name| name == key) => flag(text).map(Value::from),
            _ => None,
        };
        match read {
            Some(read) => *member = read,
            None => as_kubectl_reads(member),
        }
    }
}

fn flag(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "y" | "on" => Some(true),
        "false" | "no" | "n" | "off" => Some(false),
        _ => None,
    }
}
