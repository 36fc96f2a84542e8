# The project as workerd runs it on one machine, without an account and without a network. Where it
# listens and where its objects are is said on the command line; `cargo xtask edge` does.

using Workerd = import "/workerd/workerd.capnp";

const config :Workerd.Config = (
  services = [
    (name = "kvorum", worker = .kvorum),
    # A hub may be on this machine, too.
    (name = "internet", network = (allow = ["public", "private"])),
    (name = "objects", disk = (path = "objects", writable = true)),
    (name = "files", disk = (path = "site")),
    (name = "site", worker = .site),
  ],
  sockets = [(name = "http", address = "127.0.0.1:8787", http = (), service = "kvorum")],
);

const kvorum :Workerd.Worker = (
  modules = [
    (name = "index.js", esModule = embed "index.js"),
    # The build lists the modules that index.js imports.
    {{modules}}
  ],
  # As in wrangler.jsonc.
  compatibilityDate = "2026-05-01",
  compatibilityFlags = ["enable_request_signal", "request_signal_passthrough"],
  bindings = [
    (name = "MEMBER", durableObjectNamespace = "Member"),
    (name = "ASSETS", service = "site"),
    (name = "MEMBERS", fromEnvironment = "KVORUM_MEMBERS"),
    (name = "LOCATIONS", fromEnvironment = "KVORUM_LOCATIONS"),
    (name = "OBJECTS", fromEnvironment = "KVORUM_OBJECTS"),
    (name = "RELAY", fromEnvironment = "KVORUM_RELAY"),
    (name = "JOIN", fromEnvironment = "KVORUM_JOIN"),
    (name = "GUESTS", fromEnvironment = "KVORUM_GUESTS"),
    (name = "HISTORY", fromEnvironment = "KVORUM_HISTORY"),
    (name = "TOKEN", fromEnvironment = "KVORUM_TOKEN"),
    (name = "DATABASE_BYTES", fromEnvironment = "KVORUM_DATABASE_BYTES"),
    (name = "QUOTA_BYTES", fromEnvironment = "KVORUM_QUOTA_BYTES"),
    (name = "FOLLOW", fromEnvironment = "KVORUM_FOLLOW"),
    (name = "FOLLOW_PREFIX", fromEnvironment = "KVORUM_FOLLOW_PREFIX"),
    (name = "FOLLOW_USER", fromEnvironment = "KVORUM_FOLLOW_USER"),
    (name = "ARCHIVE", fromEnvironment = "KVORUM_ARCHIVE"),
    (name = "ARCHIVE_INTERVAL", fromEnvironment = "KVORUM_ARCHIVE_INTERVAL"),
    (name = "ARCHIVE_KEEP", fromEnvironment = "KVORUM_ARCHIVE_KEEP"),
    (name = "ARCHIVE_KEY", fromEnvironment = "KVORUM_ARCHIVE_KEY"),
    (name = "ARCHIVE_RESTORE", fromEnvironment = "KVORUM_ARCHIVE_RESTORE"),
    (name = "ARCHIVE_RESTORE_USERS", fromEnvironment = "KVORUM_ARCHIVE_RESTORE_USERS"),
    (name = "AWS_ACCESS_KEY_ID", fromEnvironment = "AWS_ACCESS_KEY_ID"),
    (name = "AWS_SECRET_ACCESS_KEY", fromEnvironment = "AWS_SECRET_ACCESS_KEY"),
    (name = "AWS_SESSION_TOKEN", fromEnvironment = "AWS_SESSION_TOKEN"),
    (name = "AWS_REGION", fromEnvironment = "AWS_REGION"),
    (name = "AWS_ENDPOINT_URL", fromEnvironment = "AWS_ENDPOINT_URL"),
  ],
  durableObjectNamespaces = [
    (className = "Member", uniqueKey = "kvorum-member", enableSql = true),
  ],
  durableObjectStorage = (localDisk = "objects"),
);

const site :Workerd.Worker = (
  modules = [(name = "site.js", esModule = embed "site.js")],
  compatibilityDate = "2026-05-01",
  bindings = [(name = "FILES", service = "files")],
);
