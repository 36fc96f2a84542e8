//! Flags that etcd has removed or renamed since version 3.3, and flags that Kvorum does not
//! support.

/// The prefix of experimental flags. Most lose it in a later version.
pub(super) const EXPERIMENTAL: &str = "experimental-";

/// The flag for the log level `debug`, until etcd 3.4.
pub(super) const DEBUG: &str = "debug";

/// Old names of flags, and their current names.
pub(super) const RENAMED: &[(&str, &str)] = &[("log-output", "log-outputs")];

/// Old non-boolean flags that have no effect in Kvorum. [`super::UNUSED`] has the current ones.
pub(super) const UNUSED: &[&str] = &[
    "log-package-levels",
    "proxy-dial-timeout",
    "proxy-failure-wait",
    "proxy-read-timeout",
    "proxy-refresh-interval",
    "proxy-write-timeout",
];

/// Old boolean flags that have no effect in Kvorum. The flags from `cluster-active-size` on are
/// older than etcd 2, and etcd itself ignores them.
pub(super) const UNUSED_SWITCHES: &[&str] = &[
    "disable-log-sampling",
    "experimental-compact-hash-check-enabled",
    "experimental-enable-lease-checkpoint",
    "experimental-enable-lease-checkpoint-persist",
    "experimental-initial-corrupt-check",
    "experimental-stop-grpc-service-on-defrag",
    "experimental-txn-mode-write-with-shared-buffer",
    "cluster-active-size",
    "cluster-remove-delay",
    "cluster-sync-interval",
    "config",
    "force",
    "max-result-buffer",
    "max-retry-attempts",
    "peer-election-timeout",
    "peer-heartbeat-interval",
    "retry-interval",
    "snapshot",
    "v",
    "vv",
];

/// A flag whose feature Kvorum lacks.
pub(super) struct Unsupported {
    pub(super) name: &'static str,
    /// The value that is accepted silently, because it matches what Kvorum does anyway.
    pub(super) harmless: &'static str,
    /// The explanation for the user, with the alternative if there is one.
    pub(super) reason: &'static str,
    /// Whether the member must not start, because running without the feature would do harm.
    pub(super) is_refused: bool,
}

pub(super) const UNSUPPORTED: &[Unsupported] = &[
    refused("ca-file", "", "since etcd 3.4 it is --trusted-ca-file"),
    refused("discovery", "", DISCOVERY),
    refused("discovery-srv", "", DISCOVERY),
    refused("discovery-srv-name", "", DISCOVERY),
    refused("enable-grpc-gateway", "true", "the JSON gateway cannot be disabled"),
    refused("peer-ca-file", "", "since etcd 3.4 it is --peer-trusted-ca-file"),
    refused("proxy", "off", "etcd 3.6 has removed the proxy of the v2 API, and this is a member"),
    ignored("enable-v2", "false", NO_V2),
    ignored("experimental-enable-v2v3", "", NO_V2),
];

const DISCOVERY: &str =
    "only --discovery-endpoints is supported for discovery; or list peers in --initial-cluster";
const NO_V2: &str = "the v2 API is not served; clients must use v3";

const fn refused(name: &'static str, harmless: &'static str, reason: &'static str) -> Unsupported {
    Unsupported { name, harmless, reason, is_refused: true }
}

const fn ignored(name: &'static str, harmless: &'static str, reason: &'static str) -> Unsupported {
    Unsupported { name, harmless, reason, is_refused: false }
}

impl Unsupported {
    pub(super) fn find(name: &str) -> Option<&'static Self> {
        UNSUPPORTED.iter().find(|unsupported| unsupported.name == name)
    }

    pub(super) fn is_switch(&self) -> bool {
        ["true", "false"].contains(&self.harmless)
    }
}
