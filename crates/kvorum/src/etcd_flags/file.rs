//! etcd's configuration file, in YAML or JSON, as a list of flags and their values.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::text::decode;

/// Reads a configuration file as pairs of flag and value, sorted by flag.
pub(super) fn read(path: &str) -> Result<Vec<(String, Value)>, String> {
    let bytes = std::fs::read(path).map_err(|error| error.to_string())?;
    let file: Option<BTreeMap<String, Value>> =
        serde_yaml_ng::from_str(&decode(&bytes)?).map_err(|error| error.to_string())?;
    let mut settings = Vec::new();
    for (key, value) in file.unwrap_or_default() {
        match value {
            Value::Object(section) => flatten(&key, section, &mut settings),
            value => settings.push((key, value)),
        }
    }
    Ok(settings)
}

/// Adds a section's settings under the names of their flags.
fn flatten(section: &str, entries: Map<String, Value>, settings: &mut Vec<(String, Value)>) {
    for (key, value) in entries {
        let flag = match (section, key.as_str()) {
            ("client-transport-security", "allowed-hostname") => {
                "client-cert-allowed-hostname".into()
            }
            ("client-transport-security", _) => key,
            ("peer-transport-security", "allowed-cn" | "allowed-hostname") => {
                format!("peer-cert-{key}")
            }
            ("peer-transport-security", _) => format!("peer-{key}"),
            ("socket-options", _) => format!("socket-{key}"),
            ("discovery-config", "secure" | "auth") => {
                if let Value::Object(section) = value {
                    flatten("discovery-config", section, settings);
                }
                continue;
            }
            ("discovery-config", "insecure-skip-verify") => {
                "discovery-insecure-skip-tls-verify".into()
            }
            ("discovery-config", "username") => "discovery-user".into(),
            ("discovery-config", _) => format!("discovery-{key}"),
            _ => format!("{section}.{key}"),
        };
        settings.push((flag, value));
    }
}
