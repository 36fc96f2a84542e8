//! Logging in plain text, or in JSON as etcd writes it.

mod rotation;

use std::fmt;
use std::fs::File;
use std::io::{self, IsTerminal as _, Write, stderr, stdout};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use clap::ValueEnum;
use serde::Serialize;
use serde_json::{Map, Value};
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};
use tracing_subscriber::fmt::writer::{BoxMakeWriter, MakeWriterExt as _};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, MakeWriter};
use tracing_subscriber::registry::LookupSpan;
use units::duration::parse_period;

pub(crate) use sidecar::USER_LOG;

use self::rotation::{RotatedFile, Rotation};

/// The defaults of etcd's `--warning-unary-request-duration` and `--warning-apply-duration`.
const SLOW_REQUEST: Duration = Duration::from_millis(300);
pub(crate) const SLOW_APPLY: Duration = Duration::from_millis(100);

/// The values of `--log-outputs` that name no file.
const STREAMS: [&str; 4] = ["default", "stderr", "systemd/journal", "stdout"];

/// A server's flags for logging, as in etcd.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Logging")]
pub(crate) struct LogArgs {
    /// The log level; replaces --log
    #[arg(long, value_enum, value_name = "LEVEL", ignore_case = true)]
    log_level: Option<Level>,
    /// Plain text, or JSON as etcd writes it
    #[arg(long, value_enum, value_name = "FORMAT", default_value = "console")]
    log_format: Format,
    /// Where to log: stderr, stdout or files, separated by commas
    #[arg(long, value_delimiter = ',', value_name = "OUTPUTS", default_value = "stderr")]
    log_outputs: Vec<String>,
    /// Rotate the files of --log-outputs
    #[arg(long, value_name = "BOOL", default_value_t = false, action = clap::ArgAction::Set)]
    enable_log_rotation: bool,
    /// When to rotate, and what to keep: maxsize (100 MiB), maxage (days), maxbackups, localtime
    /// and compress
    #[arg(long, value_name = "JSON")]
    log_rotation_config_json: Option<String>,
    /// Log calls that take longer than this, with their caller and key; 0 means 300ms
    #[arg(long, value_name = "DURATION", default_value = "300ms", value_parser = parse_period)]
    warning_unary_request_duration: Duration,
    /// Log changes that take longer than this to apply; 0 means 100ms
    #[arg(long, value_name = "DURATION", default_value = "100ms", value_parser = parse_period)]
    warning_apply_duration: Duration,
}

impl LogArgs {
    /// Whether the log goes to a file, where the reason of a failed start then belongs, too.
    pub(crate) fn has_file(&self) -> bool {
        self.log_outputs.iter().any(|output| !STREAMS.contains(&&**output))
    }

    fn rotation(&self) -> Result<Option<Rotation>> {
        let json = self.log_rotation_config_json.as_deref().unwrap_or("{}");
        self.enable_log_rotation.then(|| Rotation::parse(json)).transpose()
    }

    pub(crate) fn slow_request(&self) -> Duration {
        let duration = self.warning_unary_request_duration;
        if duration.is_zero() { SLOW_REQUEST } else { duration }
    }

    pub(crate) fn slow_apply(&self) -> Duration {
        let duration = self.warning_apply_duration;
        if duration.is_zero() { SLOW_APPLY } else { duration }
    }
}

/// The log levels. Their aliases are the names of zap, etcd's logger.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Level {
    Debug,
    Info,
    #[value(alias = "warning")]
    Warn,
    #[value(aliases = ["dpanic", "panic", "fatal"])]
    Error,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    Console,
    Json,
}

/// Starts logging with this filter, or with the settings of a server's flags.
pub(crate) fn start(filter: &str, args: Option<&LogArgs>) -> Result<()> {
    let level = args.and_then(|args| args.log_level);
    let filter = match level {
        // Keep libraries at `warn`. `news` is the target of messages for the user, `USER_LOG`.
        Some(Level::Debug) => "warn,kvorum=debug,sidecar=debug,news=info",
        Some(Level::Info) => "warn,kvorum=info,sidecar=info,news=info",
        Some(Level::Warn) => "warn",
        Some(Level::Error) => "error",
        None => normalize_level(filter),
    };
    let filter = EnvFilter::try_new(filter).context("cannot use --log")?;
    let log = tracing_subscriber::fmt().with_env_filter(filter);
    let Some(args) = args else {
        log.with_writer(WithoutSecrets(stderr)).with_ansi(stderr().is_terminal()).init();
        return Ok(());
    };
    let is_terminal = args.log_outputs == ["stderr"] && stderr().is_terminal();
    let log = log
        .with_writer(WithoutSecrets(writer(&args.log_outputs, args.rotation()?)?))
        .with_ansi(is_terminal);
    match args.log_format {
        Format::Console => log.init(),
        Format::Json => log.event_format(Json).init(),
    }
    if args.enable_log_rotation && !args.has_file() {
        tracing::warn!("--enable-log-rotation has no effect, because --log-outputs names no file");
    }
    Ok(())
}

/// Translates zap's level names, such as `fatal`, which `EnvFilter` would take for module names.
fn normalize_level(filter: &str) -> &str {
    match Level::from_str(filter, true) {
        Ok(Level::Warn) => "warn",
        Ok(Level::Error) => "error",
        _ => filter,
    }
}

fn writer(outputs: &[String], rotation: Option<Rotation>) -> Result<BoxMakeWriter> {
    let mut combined: Option<BoxMakeWriter> = None;
    for output in outputs {
        let writer = match output.as_str() {
            // systemd writes a service's stderr to its journal.
            "default" | "stderr" | "systemd/journal" => BoxMakeWriter::new(stderr),
            "stdout" => BoxMakeWriter::new(stdout),
            path => {
                let url = path.strip_prefix("file://localhost").or(path.strip_prefix("file://"));
                let path = url.unwrap_or(path);
                let create = |dir| crate::directories::create(dir, crate::directories::BY_UMASK);
                let created = Path::new(path).parent().map_or(Ok(()), create);
                let opened = created.and_then(|()| match rotation {
                    Some(rotation) => RotatedFile::open(Path::new(path), rotation)
                        .map(|file| BoxMakeWriter::new(Mutex::new(file))),
                    None => (File::options().create(true).append(true).open(path))
                        .map(|file| BoxMakeWriter::new(Arc::new(file))),
                });
                opened.with_context(|| format!("cannot log to {path} (--log-outputs)"))?
            }
        };
        combined = Some(match combined {
            None => writer,
            Some(combined) => BoxMakeWriter::new(combined.and(writer)),
        });
    }
    Ok(combined.unwrap_or_else(|| BoxMakeWriter::new(stderr)))
}

/// Limits the lines that one warning adds to the log in each second.
pub(crate) struct Throttle {
    per_second: u32,
    /// The start of the current second, and its lines so far.
    window: Mutex<(Instant, u32)>,
}

impl Throttle {
    pub(crate) fn new(per_second: u32) -> Self {
        Self { per_second, window: Mutex::new((Instant::now(), 0)) }
    }

    /// Counts a line, and returns whether to log it.
    pub(crate) fn allows(&self) -> bool {
        let (since, lines) = &mut *self.window.lock().unwrap_or_else(PoisonError::into_inner);
        if since.elapsed() >= Duration::from_secs(1) {
            (*since, *lines) = (Instant::now(), 0);
        }
        *lines = lines.saturating_add(1);
        *lines <= self.per_second
    }
}

/// An output that hides passwords in URLs and the keys of invitations, whoever has logged them.
struct WithoutSecrets<W>(W);

impl<'a, W: MakeWriter<'a>> MakeWriter<'a> for WithoutSecrets<W> {
    type Writer = WithoutSecrets<W::Writer>;

    fn make_writer(&'a self) -> Self::Writer {
        WithoutSecrets(self.0.make_writer())
    }
}

impl<W: Write> Write for WithoutSecrets<W> {
    /// Writes one event, which arrives whole.
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        self.0.write_all(ctl::hide_secrets(&String::from_utf8_lossy(event)).as_bytes())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Formats each event as a line of JSON.
struct Json;

/// A line of the log, with its fields in etcd's order.
#[derive(Serialize)]
struct Line {
    level: String,
    ts: String,
    caller: String,
    msg: String,
    #[serde(flatten)]
    fields: Map<String, Value>,
}

impl<S, F> FormatEvent<S, F> for Json
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    F: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _: &FmtContext<'_, S, F>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let (metadata, mut ts, mut fields) = (event.metadata(), String::new(), Fields::default());
        SystemTime.format_time(&mut Writer::new(&mut ts))?;
        event.record(&mut fields);
        let file =
            metadata.file().unwrap_or_default().rsplit_once("src/").map_or("", |(_, file)| file);
        let msg = match fields.0.remove("message") {
            Some(Value::String(text)) => text,
            _ => metadata.name().to_owned(),
        };
        let line = Line {
            level: metadata.level().as_str().to_lowercase(),
            ts,
            caller: format!("{file}:{}", metadata.line().unwrap_or_default()),
            msg,
            fields: fields.0,
        };
        writeln!(writer, "{}", serde_json::to_string(&line).map_err(|_| fmt::Error)?)
    }
}

/// The fields of an event. Its text is the field `message`.
#[derive(Default)]
struct Fields(Map<String, Value>);

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.0.insert(field.name().into(), format!("{value:?}").into());
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.0.insert(field.name().into(), value.into());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.0.insert(field.name().into(), value.into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_have_zaps_names_in_any_case() {
        for (text, name) in
            [("WARN", "Warn"), ("warning", "Warn"), ("Info", "Info"), ("DPanic", "Error")]
        {
            let level = Level::from_str(text, true).expect(text);
            assert_eq!(format!("{level:?}"), name);
        }
        assert!(Level::from_str("loud", true).is_err());
        assert_eq!(
            ["WARNING", "fatal", "kvorum=debug"].map(normalize_level),
            ["warn", "error", "kvorum=debug"]
        );
    }
}
