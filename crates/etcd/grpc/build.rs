//! Generates etcd's services from its protobuf definitions.
//!
//! The message types are defined in the crate `api`, so only the `package`, `service` and `rpc`
//! lines are parsed. Compiling a real protobuf parser would add a minute to the first build.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

use tonic_build::CodeGenBuilder;
use tonic_build::manual::Method;

/// The directories with etcd's definitions and Kvorum's own.
const DEFINITIONS: [&str; 2] = ["proto/etcd", "proto/kvorum"];

/// etcd sends these responses without a header, and some clients rely on that.
const EMPTY_RESPONSES: [&str; 2] = ["DefragmentResponse", "MoveLeaderResponse"];

/// The requests with lists of messages or texts. A server gets them encoded: see `api::lists`.
const REQUESTS_WITH_LISTS: [&str; 3] = ["TxnRequest", "MemberAddRequest", "MemberUpdateRequest"];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Client,
    Server,
}

fn main() -> Result<(), Box<dyn Error>> {
    let mut files: Vec<PathBuf> = Vec::new();
    for dir in DEFINITIONS {
        println!("cargo:rerun-if-changed={dir}");
        for file in fs::read_dir(dir)? {
            files.push(file?.path());
        }
    }
    files.sort();
    let mut packages: BTreeMap<String, String> = BTreeMap::new();
    for file in files {
        for side in [Side::Client, Side::Server] {
            let (package, services) = services(&fs::read_to_string(&file)?, side)
                .map_err(|line| format!("{}: cannot read {line:?}", file.display()))?;
            let code = packages.entry(package).or_default();
            services.iter().for_each(|service| *code += &generate(service, side));
        }
    }
    let out = std::env::var("OUT_DIR")?;
    for (package, code) in packages.iter().filter(|(_, code)| !code.is_empty()) {
        fs::write(Path::new(&out).join(format!("{package}.rs")), code)?;
    }
    Ok(())
}

struct Service {
    /// The name on the wire, such as `KV`.
    route: String,
    /// The name in Rust, such as `Kv`.
    name: String,
    package: String,
    methods: Vec<Method>,
}

impl tonic_build::Service for Service {
    type Comment = String;
    type Method = Method;

    fn name(&self) -> &str {
        &self.name
    }

    fn package(&self) -> &str {
        &self.package
    }

    fn identifier(&self) -> &str {
        &self.route
    }

    fn methods(&self) -> &[Method] {
        &self.methods
    }

    fn comment(&self) -> &[String] {
        &[]
    }
}

/// Generates server or client of a service, without a transport, because this crate is also
/// compiled for platforms without sockets.
fn generate(service: &Service, side: Side) -> String {
    let mut generator = CodeGenBuilder::new();
    // Unimplemented calls return the error UNIMPLEMENTED.
    generator.build_transport(false).emit_package(true).generate_default_stubs(true);
    match side {
        Side::Client => format!("{}\n", generator.generate_client(service, "")),
        Side::Server => format!("{}\n", generator.generate_server(service, "")),
    }
}

/// The package and the services of a file, or the first invalid line.
fn services(text: &str, side: Side) -> Result<(String, Vec<Service>), String> {
    let mut package = String::new();
    let mut services = Vec::new();
    let mut lines = text.lines().map(str::trim);
    while let Some(line) = lines.next() {
        if let Some(name) = line.strip_prefix("package ") {
            package = name.trim_end_matches(';').into();
        } else if let Some(name) = line.strip_prefix("service ") {
            let route = name.trim_end_matches('{').trim().to_owned();
            let mut methods = Vec::new();
            for line in lines.by_ref().take_while(|line| *line != "}") {
                if let Some(rpc) = line.strip_prefix("rpc ") {
                    methods.push(method(rpc, &package, side).ok_or(line)?);
                }
            }
            services.push(Service {
                name: rust_name(&route),
                route,
                package: package.clone(),
                methods,
            });
        }
    }
    Ok((package, services))
}

/// Parses a method such as `Watch(stream WatchRequest) returns (stream WatchResponse);`.
fn method(rpc: &str, package: &str, side: Side) -> Option<Method> {
    let (name, rest) = rpc.split_once('(')?;
    let (request, rest) = rest.split_once(')')?;
    let response = rest.split_once('(')?.1.split_once(')')?.0;
    let message = |text: &str| {
        let stream = text.strip_prefix("stream ");
        let name = rust_name(stream.unwrap_or(text));
        let path = match EMPTY_RESPONSES.contains(&name.as_str()) {
            true => "crate::Empty".to_owned(),
            false if side == Side::Server && REQUESTS_WITH_LISTS.contains(&name.as_str()) => {
                format!("crate::Encoded<crate::{package}::{name}>")
            }
            false => format!("crate::{package}::{name}"),
        };
        (path, stream.is_some())
    };
    let ((request, is_client_streaming), (response, is_server_streaming)) =
        (message(request), message(response));
    let mut method = Method::builder()
        .name(snake_case(name))
        .route_name(name)
        .input_type(request)
        .output_type(response)
        .codec_path(match side {
            Side::Client => "crate::codec::ProtobufCodec",
            Side::Server => "crate::request::ServerCodec",
        });
    if is_client_streaming {
        method = method.client_streaming();
    }
    if is_server_streaming {
        method = method.server_streaming();
    }
    Some(method.build())
}

/// Converts a name to Rust's style, in which only the first letter of an abbreviation is a capital.
fn rust_name(name: &str) -> String {
    name.replace("KV", "Kv")
}

/// Converts a name such as `HashKV` to `hash_kv`.
fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    let mut after_lower = false;
    for letter in name.chars() {
        if letter.is_uppercase() && after_lower {
            snake.push('_');
        }
        after_lower = letter.is_lowercase();
        snake.extend(letter.to_lowercase());
    }
    snake
}
