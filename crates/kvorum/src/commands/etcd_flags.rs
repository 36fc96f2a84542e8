//! Translates etcd's command line into one that clap can parse.
//!
//! ```text
//!  -name a  --name=b  --auto-tls ──┐ the last value is used
//!  ETCD_NAME=c ────────────────────┼──► --name=b --auto-tls=true …──► ServerArgs
//!  --config-file, instead of both ─┘
//! ```
//!
//! etcd parses flags as Go does: with one dash or two, and with or without `=`. A flag may be
//! repeated.

mod file;
mod older;
mod proxies;

use std::any::TypeId;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use api::ETCD_VERSION;
use clap::{Arg, Command, CommandFactory as _};
use serde_json::Value;

use self::older::{DEBUG, EXPERIMENTAL, RENAMED, Unsupported, Verdict};
use crate::commands::args::Args;
use crate::server::flags::has_data;

const ENV_PREFIX: &str = "ETCD_";
/// The flag that names a configuration file. If it is given, all other flags are ignored.
const CONFIG_FILE: &str = "config-file";

/// Commands of etcd that do not run a member.
const OTHER_COMMANDS: [&str; 2] = ["gateway", "grpc-proxy"];

/// Flags of etcd that have no effect in Kvorum, because it lacks the feature or configures it
/// itself. If they are given, there is a warning.
const UNUSED: &[&str] = &[
    "backend-batch-interval",
    "backend-batch-limit",
    "backend-bbolt-freelist-type",
    "bootstrap-defrag-threshold-megabytes",
    "client-cert-file",
    "client-key-file",
    "compaction-batch-limit",
    "compaction-sleep-interval",
    "discovery-dial-timeout",
    "discovery-fallback",
    "discovery-keepalive-time",
    "discovery-keepalive-timeout",
    "discovery-proxy",
    "discovery-request-timeout",
    "distributed-tracing-address",
    "distributed-tracing-instance-id",
    "distributed-tracing-sampling-rate",
    "distributed-tracing-service-name",
    "downgrade-check-time",
    "feature-gates",
    "grpc-keepalive-min-time",
    "logger",
    "max-snapshots",
    "max-wals",
    "raft-read-timeout",
    "raft-write-timeout",
    "snapshot-catchup-entries",
];

/// Boolean flags of etcd that have no effect in Kvorum.
const UNUSED_SWITCHES: &[&str] = &[
    "enable-distributed-tracing",
    "enable-pprof",
    "initial-election-tick-advance",
    "memory-mlock",
    "pre-vote",
    "socket-reuse-address",
    "socket-reuse-port",
    "unsafe-no-fsync",
];

/// A command line for clap.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct CommandLine {
    /// The program's name, then its arguments.
    pub(crate) args: Vec<String>,
    /// Warnings about flags that do not have their usual effect.
    pub(crate) warnings: Vec<String>,
    /// Whether the program was started under the name `etcd`.
    pub(crate) is_etcd: bool,
}

/// A message to print instead of running, and the exit code that etcd uses then.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct EarlyExit {
    pub(crate) message: String,
    pub(crate) code: u8,
}

/// The values of the given flags, by name.
type FlagValues = BTreeMap<String, String>;

/// Translates the arguments and the environment. A server's flags may use etcd's syntax.
pub(crate) fn read(
    args: Vec<String>,
    env: impl Iterator<Item = (String, String)>,
) -> Result<CommandLine, EarlyExit> {
    let mut command = Args::command();
    command.build();
    let program = args.first().map(Path::new).and_then(Path::file_name);
    let is_etcd = program.is_some_and(|program| program == "etcd");
    let subcommand = args.iter().skip(1).position(|arg| command.find_subcommand(arg).is_some());
    let (mut line, rest) = match subcommand.map(|index| index + 1) {
        _ if is_etcd && args.get(1).is_none_or(|arg| !OTHER_COMMANDS.contains(&&**arg)) => {
            (vec![args[0].clone(), "server".into()], &args[1..])
        }
        Some(index) if args[index] == "server" => (args[..=index].to_vec(), &args[index + 1..]),
        found => {
            let mut args = if found.is_none() { insert_open(args) } else { args };
            let mut warnings = Vec::new();
            if let Some(command) = args.iter().find_map(|arg| command.find_subcommand(arg)) {
                warnings.extend(proxies::remove_missing(command.get_name(), &mut args)?);
                normalize_lists(command, &mut args);
            }
            return Ok(CommandLine { args, warnings, is_etcd });
        }
    };
    let flags = Flags(command.find_subcommand("server").expect("the subcommand exists"));
    let mut warnings = Vec::new();
    let mut flag_values = flags.parse_args(rest)?;
    if flag_values.contains_key("help") {
        line.push("--help".into());
        return Ok(CommandLine { args: line, warnings, is_etcd });
    }
    let mut from_env = flags.parse_env(env, &mut warnings);
    let file = flag_values.remove(CONFIG_FILE).or(from_env.remove(CONFIG_FILE));
    if let Some(file) = file.filter(|file| !file.is_empty()) {
        warnings =
            vec![format!("{file} is the configuration; other flags and variables are ignored")];
        flag_values = flags.parse_file(&file, &mut warnings)?;
    } else {
        from_env.append(&mut flag_values);
        flag_values = from_env;
    }
    let normalized =
        flag_values.into_iter().filter_map(|(name, value)| match flags.supported(&name) {
            Some(arg) => normalize(arg, &value).map(|value| (name, value)),
            None => Some((name, value)),
        });
    flag_values = normalized.collect();
    if flag_values.remove(DEBUG).is_some_and(|debug| debug == "true") {
        flag_values.entry("log-level".into()).or_insert(DEBUG.into());
    }
    apply_feature_gates(&mut flag_values);
    if is_etcd {
        let name = flag_values.get("name").map_or("default", String::as_str);
        let data = format!("{name}.etcd");
        // Use etcd's defaults, and serve no page: users who start `etcd` do not expect one.
        let defaults =
            [("data-dir", &*data), ("log-format", "json"), ("log-level", "info"), ("site", "none")];
        for (name, value) in defaults {
            flag_values.entry(name.into()).or_insert(value.into());
        }
    }
    let mut unused = Vec::new();
    for (name, value) in &flag_values {
        if flags.supported(name).is_some() {
            line.push(format!("--{name}={value}"));
        } else if let Some(unsupported) = Unsupported::find(name) {
            let Unsupported { harmless, reason, verdict, .. } = unsupported;
            match value == harmless {
                true => {}
                false if !may_ignore(verdict, &flag_values) => {
                    return Err(EarlyExit::new(
                        1,
                        format!("--{name}={value} is not supported: {reason}"),
                    ));
                }
                false => warnings.push(format!("--{name}={value} has no effect: {reason}")),
            }
        } else {
            unused.push(format!("--{name}"));
        }
    }
    if !unused.is_empty() {
        warnings.push(format!("these flags have no effect in Kvorum: {}", unused.join(", ")));
    }
    Ok(CommandLine { args: line, warnings, is_etcd })
}

fn may_ignore(verdict: &Verdict, flag_values: &FlagValues) -> bool {
    let value = |name: &str| flag_values.get(name).map(String::as_str);
    match verdict {
        Verdict::Ignored => true,
        Verdict::Refused => false,
        Verdict::NeedsFlag(name) => value(name).is_some(),
        Verdict::NeedsData => has_data(value("data-dir").map(Path::new), value("name")),
    }
}

/// Replaces the feature gates that have a meaning here, and the older switch of `CompactHashCheck`,
/// by the flags that they stand for.
fn apply_feature_gates(flag_values: &mut FlagValues) {
    const TIME: &str = "compact-hash-check-time";
    let mut is_enabled = flag_values.remove("experimental-compact-hash-check-enabled");
    if let Some(gates) = flag_values.remove("feature-gates") {
        let mut others = Vec::new();
        for gate in gates.split(',').map(str::trim).filter(|gate| !gate.is_empty()) {
            let parts = gate.split_once('=');
            match parts.map(|(name, on)| (name.trim(), normalize_go_bool(true, on.trim()))) {
                Some(("CompactHashCheck", value)) => is_enabled = Some(value),
                Some(("InitialCorruptCheck", value)) => {
                    flag_values.insert("compare-before-serving".into(), value);
                }
                _ => others.push(gate),
            }
        }
        if !others.is_empty() {
            flag_values.insert("feature-gates".into(), others.join(","));
        }
    }
    match is_enabled.as_deref() {
        Some("true") => drop(flag_values.entry(TIME.into()).or_insert("1m".into())),
        Some(_) => drop(flag_values.remove(TIME)),
        None => {}
    }
}

/// Inserts the command `open` if there is no command.
fn insert_open(mut args: Vec<String>) -> Vec<String> {
    let info_flags = ["-h", "--help", "-V", "--version"];
    let has_no_command = args.get(1).is_none_or(|arg| arg.starts_with('-'))
        && !args.iter().any(|arg| info_flags.contains(&arg.as_str()));
    if has_no_command {
        args.insert(1, "open".into());
    }
    args
}

/// Removes spaces and empty items from comma-separated flag values, for commands other than
/// `server`.
fn normalize_lists(command: &Command, args: &mut [String]) {
    for index in 0..args.len() {
        let Some(flag) = args[index].strip_prefix("--") else { continue };
        let name = flag.split_once('=').map_or(flag, |(name, _)| name);
        let mut lists = command.get_arguments().filter(|arg| arg.get_value_delimiter().is_some());
        let Some(list) = lists.find(|arg| arg.get_long() == Some(name)) else { continue };
        let (value, start) = match flag.split_once('=') {
            Some((name, value)) => (value, (index, format!("--{name}="))),
            None => (args.get(index + 1).map_or("", String::as_str), (index + 1, String::new())),
        };
        if let Some(value) = normalize(list, value) {
            args[start.0] = start.1 + &value;
        }
    }
}

/// All flags of a server: those defined with clap, and etcd's remaining ones.
struct Flags<'a>(&'a Command);

impl Flags<'_> {
    /// Finds a flag that has an effect in Kvorum.
    fn supported(&self, name: &str) -> Option<&Arg> {
        self.0.get_arguments().find(|arg| arg.get_long() == Some(name))
    }

    /// Whether a flag is boolean; `None` if etcd has no flag of this name.
    fn is_switch(&self, name: &str) -> Option<bool> {
        if let Some(arg) = self.supported(name) {
            return Some(is_switch(arg));
        }
        let unsupported = Unsupported::find(name).map(Unsupported::is_switch);
        let is_in = |lists: [&[&str]; 2]| lists.iter().any(|list| list.contains(&name));
        let unused = (name == CONFIG_FILE || is_in([UNUSED, older::UNUSED])).then_some(false);
        let is_bool = name == DEBUG || is_in([UNUSED_SWITCHES, older::UNUSED_SWITCHES]);
        let is_bool = is_bool.then_some(true);
        unsupported.or(unused).or(is_bool)
    }

    /// The current name of a flag, and whether it is boolean.
    fn find<'a>(&self, name: &'a str) -> Option<(&'a str, bool)> {
        let renamed = RENAMED.iter().find(|(old, _)| *old == name);
        let current = renamed.map_or(name, |(_, current)| *current);
        let stable = current.strip_prefix(EXPERIMENTAL).unwrap_or(current);
        [current, stable].into_iter().find_map(|name| Some((name, self.is_switch(name)?)))
    }

    fn parse_args(&self, args: &[String]) -> Result<FlagValues, EarlyExit> {
        let mut flag_values = FlagValues::new();
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            let Some(flag) = arg.strip_prefix('-').filter(|flag| !flag.is_empty()) else {
                return Err(EarlyExit::new(1, format!("{arg:?} is not a valid flag")));
            };
            let flag = flag.strip_prefix('-').unwrap_or(flag);
            let (name, value) = match flag.split_once('=') {
                Some((name, value)) => (name, Some(value)),
                None => (flag, None),
            };
            if ["h", "help"].contains(&name) {
                return Ok(FlagValues::from([("help".into(), String::new())]));
            }
            if name == "version" {
                return Err(EarlyExit::new(0, version()));
            }
            let Some((name, is_bool)) = self.find(name) else {
                return Err(EarlyExit::new(2, format!("flag provided but not defined: -{name}")));
            };
            let value = match value {
                Some(value) => value,
                None if is_bool => "true",
                None => args
                    .next()
                    .ok_or_else(|| EarlyExit::new(2, format!("flag needs an argument: -{name}")))?,
            };
            flag_values.insert(name.into(), normalize_go_bool(is_bool, value));
        }
        Ok(flag_values)
    }

    fn parse_env(
        &self,
        env: impl Iterator<Item = (String, String)>,
        warnings: &mut Vec<String>,
    ) -> FlagValues {
        let mut flag_values = FlagValues::new();
        for (variable, value) in env {
            let Some(name) = variable.strip_prefix(ENV_PREFIX) else { continue };
            match self.find(&name.to_lowercase().replace('_', "-")) {
                Some((name, is_bool)) if !value.is_empty() => {
                    flag_values.insert(name.into(), normalize_go_bool(is_bool, &value));
                }
                Some(_) => {}
                None => warnings.push(format!("{variable} is not an etcd environment variable")),
            }
        }
        flag_values
    }

    fn parse_file(&self, path: &str, warnings: &mut Vec<String>) -> Result<FlagValues, EarlyExit> {
        let settings = file::read(path).map_err(|error| {
            EarlyExit::new(1, format!("cannot use --{CONFIG_FILE} {path}: {error}"))
        })?;
        let (mut flag_values, mut unknown) = (FlagValues::new(), Vec::new());
        for (key, value) in settings {
            let Some((name, is_bool)) = self.find(&key) else {
                unknown.push(key);
                continue;
            };
            let is_duration = || {
                let parser = self.supported(name).map(Arg::get_value_parser);
                parser.is_some_and(|parser| parser.type_id() == TypeId::of::<Duration>())
            };
            let value = match &value {
                Value::Null => continue,
                Value::Array(values) => values.iter().map(flag_text).collect::<Vec<_>>().join(","),
                value => flag_text(value),
            };
            // In Go, a number without a unit is a duration in nanoseconds.
            let is_number = value.parse::<f64>().is_ok();
            let value = if is_number && is_duration() { format!("{value}ns") } else { value };
            // Skip empty values, as etcd does.
            if !value.is_empty() {
                let value = if is_bool { normalize_yaml_bool(&value) } else { value };
                flag_values.insert(name.into(), normalize_go_bool(is_bool, &value));
            }
        }
        if !unknown.is_empty() {
            // Warn but do not fail, because etcd accepts unknown settings.
            warnings.push(format!("{path} has unknown settings: {}", unknown.join(", ")));
        }
        Ok(flag_values)
    }
}

fn is_switch(arg: &Arg) -> bool {
    arg.get_possible_values().iter().any(|value| value.get_name() == "false")
}

/// Converts a value to the form that clap accepts: lists have no spaces and no empty items. `None`
/// if the value is empty, which means the default.
fn normalize(arg: &Arg, value: &str) -> Option<String> {
    let Some(comma) = arg.get_value_delimiter() else {
        let is_choice = !is_switch(arg) && !arg.get_possible_values().is_empty();
        // An empty flag that has a variable stays, so that clap does not read the variable instead.
        let is_optional = arg.get_default_values().is_empty() && arg.get_env().is_none();
        return (!value.is_empty() || !(is_choice || is_optional)).then(|| value.to_owned());
    };
    let items = value.split(comma).map(str::trim).filter(|item| !item.is_empty());
    let items = items.collect::<Vec<_>>().join(&comma.to_string());
    // An empty `--follow` stays to be refused: its default would start a cluster of its own.
    (!items.is_empty() || arg.get_long() == Some("follow")).then_some(items)
}

/// Converts a YAML value to the text of a flag. Whole floats become integers, because templating
/// tools may write large numbers as `8.589934592e+09`.
fn flag_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Number(number) => match number.as_f64().filter(|_| number.is_f64()) {
            Some(float) if float.fract() == 0.0 => format!("{float:.0}"),
            _ => number.to_string(),
        },
        value => value.to_string(),
    }
}

/// Translates YAML's spellings of booleans that Go does not accept.
fn normalize_yaml_bool(value: &str) -> String {
    match value.to_ascii_lowercase().as_str() {
        "y" | "yes" | "on" => "true".into(),
        "n" | "no" | "off" => "false".into(),
        _ => value.to_owned(),
    }
}

/// Translates Go's spellings of booleans.
fn normalize_go_bool(is_bool: bool, value: &str) -> String {
    let value = match value {
        "1" | "t" | "T" | "TRUE" | "True" if is_bool => "true",
        "0" | "f" | "F" | "FALSE" | "False" if is_bool => "false",
        value => value,
    };
    value.into()
}

/// The version, in etcd's format for tools that read it.
fn version() -> String {
    let (kvorum_version, os, arch) =
        (env!("CARGO_PKG_VERSION"), std::env::consts::OS, std::env::consts::ARCH);
    let commit = env!("KVORUM_COMMIT");
    format!(
        "etcd Version: {ETCD_VERSION}\nKvorum Version: {kvorum_version}\nGit SHA: {commit}\n\
         OS/Arch: {os}/{arch}"
    )
}

impl EarlyExit {
    fn new(code: u8, message: String) -> Self {
        Self { message, code }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(args: &[&str], env: &[(&str, &str)]) -> Result<CommandLine, EarlyExit> {
        let env = env.iter().map(|(name, value)| ((*name).into(), (*value).into()));
        read(args.iter().map(ToString::to_string).collect(), env)
    }

    fn flags(args: &[&str], env: &[(&str, &str)]) -> Vec<String> {
        line(args, env).expect("valid flags").args.split_off(2)
    }

    #[test]
    fn flags_are_parsed_as_in_go_and_the_last_one_counts() {
        let input =
            ["kvorum", "server", "-name", "a", "--name=b", "-snapshot-count", "7", "--name", "-c"];
        assert_eq!(flags(&input, &[]), ["--name=-c", "--snapshot-count=7"]);
        let env =
            [("ETCD_NAME", "e"), ("ETCD_DATA_DIR", "d"), ("ETCD_CORS", ""), ("ETCDCTL_API", "3")];
        assert_eq!(flags(&["kvorum", "server", "--name=f"], &env), ["--data-dir=d", "--name=f"]);
        let old = ["kvorum", "server", "--experimental-watch-progress-notify-interval", "5s"];
        assert_eq!(flags(&old, &[]), ["--watch-progress-notify-interval=5s"]);
    }

    #[test]
    fn only_a_server_has_etcds_defaults() {
        let hub = ["kvorum", "--log", "info", "hub", "--site", "server"];
        assert_eq!(line(&hub, &[("ETCD_NAME", "a")]).expect("valid flags").args, hub);
        let etcd = line(&["/usr/bin/etcd", "--name=a"], &[]).expect("valid flags");
        let defaults = "--data-dir=a.etcd --log-format=json --log-level=info --name=a --site=none";
        assert_eq!(etcd.args.join(" "), format!("/usr/bin/etcd server {defaults}"));
    }

    #[test]
    fn without_a_command_the_page_is_opened() {
        let args = |args: &[&str]| line(args, &[]).expect("valid flags").args.join(" ");
        assert_eq!(args(&["kvorum"]), "kvorum open");
        assert_eq!(args(&["kvorum", "--port", "80"]), "kvorum open --port 80");
        assert_eq!(args(&["kvorum", "--version"]), "kvorum --version");
        assert_eq!(args(&["kvorum", "sevrer"]), "kvorum sevrer");
        assert_eq!(args(&["kvorum", "--log=info", "hub"]), "kvorum --log=info hub");
        let hub = ["kvorum", "hub", "--cors", "a, b,", "--listen-client-urls=http://a:1,"];
        assert_eq!(args(&hub), "kvorum hub --cors a,b --listen-client-urls=http://a:1");
    }

    #[test]
    fn harmless_flags_are_reported_and_harmful_ones_refused() {
        let unused = [
            "etcd",
            "--pre-vote=false",
            "--max-wals",
            "3",
            "--memory-mlock",
            "--auth-token=simple",
        ];
        let warnings = line(&unused, &[("ETCD_PORT", "1")]).expect("valid flags").warnings;
        let ignored =
            "these flags have no effect in Kvorum: --max-wals, --memory-mlock, --pre-vote";
        assert_eq!(warnings, ["ETCD_PORT is not an etcd environment variable", ignored]);
        for (flag, code, reason) in [
            ("--discovery=http://h", 1, "--initial-cluster"),
            ("--foo=1", 2, "flag provided but not defined: -foo"),
            ("--name", 2, "flag needs an argument: -name"),
            ("junk", 1, "\"junk\" is not a valid flag"),
        ] {
            let exit = line(&["etcd", flag], &[]).expect_err(flag);
            assert!(exit.code == code && exit.message.contains(reason), "{flag}: {exit:?}");
        }
        let version = line(&["etcd", "--version"], &[]).expect_err("an early exit");
        assert!(
            version.code == 0 && version.message.starts_with("etcd Version: 3."),
            "{version:?}"
        );
        assert!(version.message.contains(concat!("\nGit SHA: ", env!("KVORUM_COMMIT"), "\n")));
    }

    #[test]
    fn lists_may_have_spaces_and_a_trailing_comma_or_be_empty() {
        let input = [
            "etcd",
            "--listen-client-urls=http://a:1, http://b:2 ,",
            "--listen-metrics-urls=",
            "--log-level=",
            "--cert-file=",
        ];
        let args = flags(&input, &[("ETCD_CORS", " a , b,"), ("ETCD_LISTEN_PEER_URLS", ",")]);
        for flag in ["--listen-client-urls=http://a:1,http://b:2", "--cors=a,b"] {
            assert!(args.contains(&flag.into()), "{flag}: {args:?}");
        }
        assert!(args.contains(&"--log-level=info".into()), "the default: {args:?}");
        for flag in ["--listen-metrics-urls", "--listen-peer-urls", "--cert-file"] {
            assert!(!args.iter().any(|input| input.starts_with(flag)), "{flag}: {args:?}");
        }
    }

    #[test]
    fn flags_of_older_etcd_versions_are_accepted() {
        let input = [
            "etcd",
            "--experimental-initial-corrupt-check",
            "--experimental-corrupt-check-time=240m",
            "--experimental-watch-progress-notify-interval",
            "5s",
            "--enable-v2=true",
            "--logger=capnslog",
            "--log-package-levels=etcdserver=DEBUG",
            "--log-output=stdout",
            "--debug",
            "--proxy=off",
        ];
        let read = line(&input, &[]).expect("valid flags");
        let supported =
            ["--log-level=debug", "--log-outputs=stdout", "--watch-progress-notify-interval=5s"];
        assert!(supported.iter().all(|flag| read.args.contains(&(*flag).into())), "{read:?}");
        let warnings = [
            "--enable-v2=true has no effect: the v2 API is not served; clients must use v3",
            "these flags have no effect in Kvorum: --experimental-initial-corrupt-check, \
             --log-package-levels, --logger",
        ];
        assert_eq!(read.warnings, warnings);
        for (flag, reason) in [
            ("--proxy=on", "removed the proxy"),
            ("--ca-file=x", "it is --trusted-ca-file"),
            ("--peer-ca-file=x", "it is --peer-trusted-ca-file"),
        ] {
            let exit = line(&["etcd", flag], &[]).expect_err(flag);
            assert!(exit.code == 1 && exit.message.contains(reason), "{flag}: {exit:?}");
        }
        let replaced = [("ETCD_CA_FILE", "old"), ("ETCD_TRUSTED_CA_FILE", "new")];
        assert!(line(&["etcd"], &replaced).expect("valid flags").warnings[0].contains("--ca-file"));
        assert!(line(&["etcd", "--peer-ca-file=old"], &replaced).is_err());
    }

    #[test]
    fn the_gate_of_the_compact_hash_check_switches_its_flag() {
        let server = |args: &[&str]| {
            line(&[&["kvorum", "server"], args].concat(), &[]).expect("valid flags")
        };
        let (default, time) = (["--compact-hash-check-time=1m"], "--compact-hash-check-time=5s");
        let gate = server(&["--feature-gates=CompactHashCheck=true"]);
        assert!(gate.args[2..] == default && gate.warnings.is_empty(), "{gate:?}");
        assert_eq!(server(&["--experimental-compact-hash-check-enabled"]).args[2..], default);
        assert_eq!(server(&[time]).args[2..], [time]);
        let off = server(&[time, "--feature-gates=Other=true, CompactHashCheck=false"]);
        assert!(off.args.len() == 2 && off.warnings[0].ends_with("--feature-gates"), "{off:?}");
    }

    #[test]
    fn the_gate_of_the_initial_check_switches_its_flag() {
        for (value, flag) in [("true", "true"), ("1", "true"), ("false", "false")] {
            let gate = format!("--feature-gates=InitialCorruptCheck={value}");
            let read = line(&["kvorum", "server", &gate], &[]).expect("valid flags");
            assert_eq!(read.args[2..], [format!("--compare-before-serving={flag}")]);
            assert_eq!(read.warnings, [""; 0]);
        }
    }

    /// The command line that results from a configuration file with this text.
    fn configured(text: &str) -> CommandLine {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("etcd.yml");
        std::fs::write(&path, text).expect("write the file");
        let path = path.to_str().expect("a path");
        line(&["kvorum", "server", "--config-file", path], &[]).expect("valid flags")
    }

    #[test]
    fn configuration_files_may_have_any_usual_form() {
        let line = configured(
            "\u{feff}name: a\r\n\
             experimental-watch-progress-notify-interval: '5000000000'\r\n\
             experimental-initial-corrupt-check: true\r\n\
             quota-backend-bytes: 8.589934592e+09\r\n\
             strict-reconfig-check: No\r\n\
             listen-client-urls: http://a:1, http://b:2,\r\n\
             nmae: b\r\n\
             client-transport-security:\r\n  client-cert-auth: yes\r\n  auto-tls: on\r\n\
             socket-options:\r\n  reuse-port: true\r\n\
             discovery-config:\r\n  token: t\r\n  endpoints: [h:1, h:2]\r\n  \
             secure:\r\n    cacert: c\r\n",
        );
        let flags = [
            "--auto-tls=true",
            "--client-cert-auth=true",
            "--discovery-cacert=c",
            "--discovery-endpoints=h:1,h:2",
            "--discovery-token=t",
            "--listen-client-urls=http://a:1,http://b:2",
            "--name=a",
            "--quota-backend-bytes=8589934592",
            "--strict-reconfig-check=false",
            "--watch-progress-notify-interval=5000000000ns",
        ];
        assert_eq!(line.args[2..], flags);
        let [_, unknown, unused] = &line.warnings[..] else { panic!("{:?}", line.warnings) };
        assert!(unknown.ends_with("has unknown settings: nmae"), "{unknown}");
        assert!(unused.contains("--socket-reuse-port"), "{unused}");
    }

    #[test]
    fn a_file_protects_a_port_in_every_spelling_that_etcd_reads() {
        let line = configured(
            "Client-Transport-Security: {Client-Cert-Auth: true, allowed-cn: [a, b]}\n\
             discovery-config: {client: {secure: {insecure-transport: false}}}\n",
        );
        let flags = [
            "--client-cert-allowed-cn=a,b",
            "--client-cert-auth=true",
            "--discovery-insecure-transport=false",
        ];
        assert_eq!(line.args[2..], flags);
    }

    #[test]
    fn a_file_replaces_flags_and_variables() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("etcd.yml");
        let text = "name: 'a'\nwatch-progress-notify-interval: 5000000000\n\
                    log-outputs: [stderr, x]\nwal-dir:\nstrict-reconfig-check: false\n\
                    unknown: 1\nproxy: 'off'\n\
                    peer-transport-security:\n  allowed-cn: [a, b]\n  auto-tls: true\n";
        std::fs::write(&path, text).expect("write the file");
        let path = path.to_str().expect("a path");
        let input = flags(
            &["kvorum", "server", "--name=b", "--config-file", path],
            &[("ETCD_DATA_DIR", "d")],
        );
        assert!(
            input.contains(&"--watch-progress-notify-interval=5000000000ns".into()),
            "{input:?}"
        );
        assert!(
            input.contains(&"--name=a".into()) && !input.contains(&"--data-dir=d".into()),
            "{input:?}"
        );
        let error = line(&["etcd"], &[("ETCD_CONFIG_FILE", "/none")]).expect_err("no file");
        assert!(error.message.contains("cannot use --config-file /none"), "{error:?}");
    }
}
