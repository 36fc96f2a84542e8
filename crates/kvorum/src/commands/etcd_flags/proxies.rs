//! The flags of etcd's `gateway` and `grpc-proxy` that Kvorum does not have. Each is ignored with a
//! warning, or refused with advice if the proxy would otherwise do something else than it was
//! asked.

use super::EarlyExit;

/// A flag that Kvorum does not have.
struct Missing {
    name: &'static str,
    is_switch: bool,
    /// What to do instead; `None` if the flag can be ignored.
    advice: Option<&'static str>,
}

const fn ignored(name: &'static str) -> Missing {
    Missing { name, is_switch: false, advice: None }
}

const fn refused(name: &'static str, advice: &'static str) -> Missing {
    Missing { name, is_switch: false, advice: Some(advice) }
}

const fn switch(flag: Missing) -> Missing {
    Missing { is_switch: true, ..flag }
}

const DISCOVERY: &[Missing] = &[
    refused("discovery-srv", "list the members in --endpoints"),
    ignored("discovery-srv-name"),
    switch(ignored("insecure-discovery")),
];

/// etcd's gateway uses the file only to check what it has found in DNS.
const GATEWAY: &[Missing] = &[ignored("trusted-ca-file")];

const GRPC_PROXY: &[Missing] = &[
    switch(refused("auto-tls", "name a certificate with --cert-file and --key-file")),
    refused("client-crl-file", "let the clients connect to members, which have that flag"),
    ignored("data-dir"),
    switch(ignored("debug")),
    switch(ignored("enable-pprof")),
    switch(ignored("experimental-enable-grpc-logging")),
    refused("experimental-leasing-prefix", "leave it out, and the members answer the reads"),
    switch(refused("experimental-serializable-ordering", "use linearizable reads")),
    ignored("grpc-keepalive-min-time"),
    ignored("max-recv-bytes"),
    ignored("max-send-bytes"),
    ignored("metrics-addr"),
    refused("namespace", "let the clients add the prefix, and restrict them to it by a role"),
    switch(ignored("permit-without-stream")),
    refused("resolver-prefix", "give the clients the addresses of the proxies"),
    ignored("resolver-ttl"),
    ignored("self-signed-cert-validity"),
];

/// Removes the missing flags from the arguments of `command`. Returns a warning that names them.
pub(super) fn remove_missing(
    command: &str,
    args: &mut Vec<String>,
) -> Result<Option<String>, EarlyExit> {
    let own = match command {
        "gateway" => GATEWAY,
        "grpc-proxy" => GRPC_PROXY,
        _ => return Ok(None),
    };
    let mut unused = Vec::new();
    let mut words = std::mem::take(args).into_iter();
    while let Some(word) = words.next() {
        let flag = word.strip_prefix("--").unwrap_or_default();
        let (name, value) = flag.split_once('=').map_or((flag, None), |(n, v)| (n, Some(v)));
        let Some(missing) = DISCOVERY.iter().chain(own).find(|missing| missing.name == name) else {
            args.push(word);
            continue;
        };
        let value = match value {
            Some(value) => value.to_owned(),
            None if missing.is_switch => "true".into(),
            None => words.next().ok_or_else(|| fail(format!("--{name} needs a value")))?,
        };
        let is_off = ["0", "f", "false"].contains(&&*value.to_lowercase());
        match missing.advice {
            // Charts pass flags that are empty or off.
            _ if value.is_empty() || (missing.is_switch && is_off) => {}
            Some(advice) => return Err(fail(format!("--{name} is not supported: {advice}"))),
            None => unused.push(format!("--{name}")),
        }
    }
    let names = unused.join(", ");
    Ok((!unused.is_empty()).then(|| format!("these flags have no effect in Kvorum: {names}")))
}

fn fail(message: String) -> EarlyExit {
    EarlyExit { message, code: 1 }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(command: &str, line: &str) -> Result<(String, Option<String>), String> {
        let mut args = line.split(' ').map(String::from).collect();
        let warning = remove_missing(command, &mut args).map_err(|exit| exit.message)?;
        Ok((args.join(" "), warning))
    }

    #[test]
    fn missing_flags_are_named_or_refused() {
        let line = "start --debug --data-dir d --namespace= --auto-tls=false --trusted-ca-file ca";
        let warning = "these flags have no effect in Kvorum: --debug, --data-dir";
        let expected = ("start --trusted-ca-file ca".into(), Some(warning.into()));
        assert_eq!(read("grpc-proxy", line), Ok(expected));
        assert_eq!(read("gateway", "--trusted-ca-file ca start").expect("ignored").0, "start");
        assert_eq!(read("hub", "--debug"), Ok(("--debug".into(), None)));
        for line in ["--namespace 0", "--auto-tls", "--client-crl-file=f", "--discovery-srv a.b"] {
            let refusal = read("grpc-proxy", line).expect_err(line);
            assert!(refusal.contains("is not supported: "), "{refusal}");
        }
    }
}
