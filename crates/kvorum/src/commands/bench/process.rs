//! Resource usage of a server's process, read from `/proc` if it runs on this machine.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Resource usage of one server so far.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Usage {
    pub(crate) cpu: Option<Duration>,
    /// Resident memory in bytes, now.
    pub(crate) memory: Option<u64>,
    /// The number of syncs of the server's log.
    pub(crate) syncs: Option<f64>,
}

impl Usage {
    /// Resource usage of the server at the first of these endpoints.
    pub(crate) async fn read(endpoints: &str) -> Self {
        let first = endpoints.split(',').next().unwrap_or_default();
        let address = first.split_once("://").map_or(first, |(_, address)| address);
        let port = address.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
        let process = port.and_then(find_listener);
        Self {
            cpu: process.as_deref().and_then(cpu),
            memory: process.as_deref().and_then(memory).map(|memory| memory.current),
            syncs: metric(address, "etcd_disk_wal_fsync_duration_seconds_count").await,
        }
    }
}

/// The directory in `/proc` of the process that listens on this port.
fn find_listener(port: u16) -> Option<String> {
    // Fields: sl, local_address, rem_address, st (0A is listening), …; the tenth is the inode.
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(|path| fs::read_to_string(path).ok());
    let tables = tables.into_iter().flatten().collect::<String>();
    let sockets = tables.lines().filter_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let listens = fields.get(1)?.ends_with(&format!(":{port:04X}")) && fields.get(3)? == &"0A";
        let inode = fields.get(9)?;
        listens.then(|| PathBuf::from(format!("socket:[{inode}]")))
    });
    let sockets: Vec<PathBuf> = sockets.collect();
    let processes = fs::read_dir("/proc").ok()?.flatten().map(|entry| entry.path());
    let owns_socket = |process: &Path| {
        let files = fs::read_dir(process.join("fd")).into_iter().flatten().flatten();
        files
            .filter_map(|file| fs::read_link(file.path()).ok())
            .any(|target| sockets.contains(&target))
    };
    let mut found = processes.filter(|process| owns_socket(process));
    found.next().map(|process| process.display().to_string())
}

/// Reads the CPU time so far from a process's directory in `/proc`.
pub(super) fn cpu(process: &str) -> Option<Duration> {
    let stat = fs::read_to_string(format!("{process}/stat")).ok()?;
    // Skip past the process name in parentheses, because it may contain spaces. Fields 14 and 15
    // are utime and stime, in ticks of 10 ms.
    let (_, fields) = stat.rsplit_once(") ")?;
    let ticks = fields.split(' ').skip(11).take(2).map(str::parse::<u32>);
    Some(Duration::from_millis(10) * ticks.sum::<Result<u32, _>>().ok()?)
}

/// Resident memory of a process in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Memory {
    pub(super) current: u64,
    pub(super) peak: u64,
}

/// Reads the memory usage from a process's directory in `/proc`.
pub(super) fn memory(process: &str) -> Option<Memory> {
    let status = fs::read_to_string(format!("{process}/status")).ok()?;
    let field = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name))?;
        Some(line.split_whitespace().next()?.parse::<u64>().ok()? * 1024)
    };
    Some(Memory { current: field("VmRSS:")?, peak: field("VmHWM:")? })
}

/// Sets the peak memory of a process to its current memory.
pub(super) fn reset_peak(process: &str) {
    // This fails on a system without `/proc`, where no peak can be read either.
    let _ = fs::write(format!("{process}/clear_refs"), "5");
}

/// The value of a server's metric without labels.
pub(super) async fn metric(address: &str, name: &str) -> Option<f64> {
    let mut stream = TcpStream::connect(address).await.ok()?;
    let request = format!("GET /metrics HTTP/1.1\r\nConnection: close\r\nHost: {address}\r\n\r\n");
    stream.write_all(request.as_bytes()).await.ok()?;
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await.ok()?;
    let response = String::from_utf8_lossy(&response).into_owned();
    response
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?
        .trim()
        .parse()
        .ok()
}
