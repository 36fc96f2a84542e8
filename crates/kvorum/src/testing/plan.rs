//! What determines the faults of chaos: a seed, or the file of an earlier run.
//!
//! ```text
//! 0.412s  crash leader        the shared cluster; times count from its first client
//! [TestLock]
//! 0.130s  expire-lease any    the cluster with this name
//! 0.541s  no-space  #@ POINT  with a point in the traffic, which counts instead of the time
//! ```

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::Read as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use faults::{Fault, InjectionPoint, Scheduled, Time};

use super::chaos::Kinds;

/// The largest file, and the latest time in it.
const FILE_BYTES: u64 = 64 * 1024 * 1024;
const TIME_MAX: Duration = Duration::from_secs(30 * 24 * 3600);
const HEADER: &str = "\
# The faults of a run of `kvorum test --chaos`. Edit them, and run them with --replay.
# Each has its time since the first client. `kvorum ctl fault --help` lists the faults.
# After #@ is the call that it has hit. A replay waits for that call, instead of the time.
";
/// Precedes the injection point of a fault.
const POINT_PREFIX: &str = "@ ";

/// The faults of one cluster.
#[derive(Clone, Debug)]
pub(crate) enum Plan {
    /// The name of the cluster is a part of the seed.
    Seeded {
        seed: u64,
        name: String,
        kinds: Kinds,
        is_early: bool,
    },
    Recorded(Vec<Scheduled>),
}

/// The faults of all clusters.
pub(crate) enum Plans {
    Seeded {
        seed: u64,
        kinds: Kinds,
        is_early: bool,
    },
    /// By the names of the clusters. That of the shared one is empty.
    Recorded(BTreeMap<String, Vec<Scheduled>>),
}

impl Plans {
    pub(crate) fn read(path: &Path) -> Result<Self> {
        let read = || {
            let mut bytes = Vec::new();
            std::fs::File::open(path)?.take(FILE_BYTES + 1).read_to_end(&mut bytes)?;
            ensure!(bytes.len() as u64 <= FILE_BYTES, "it has more than {FILE_BYTES} bytes");
            parse(&text_file::decode(&bytes)?)
        };
        read().map(Self::Recorded).with_context(|| format!("cannot replay {}", path.display()))
    }

    pub(crate) fn of(&self, name: &str) -> Plan {
        match self {
            Self::Seeded { seed, kinds, is_early } => {
                let (name, kinds) = (name.into(), kinds.clone());
                Plan::Seeded { seed: *seed, name, kinds, is_early: *is_early }
            }
            Self::Recorded(all) => Plan::Recorded(all.get(name).cloned().unwrap_or_default()),
        }
    }
}

/// The text of a file with the steps of these clusters, of which the shared one is the first.
pub(crate) fn file<'a>(clusters: impl Iterator<Item = (&'a str, &'a [Scheduled])>) -> String {
    let mut text = HEADER.to_owned();
    for (name, steps) in clusters.filter(|(_, steps)| !steps.is_empty()) {
        text += &if name.is_empty() { "\n".into() } else { format!("\n[{name}]\n") };
        for Scheduled { at, words, point } in steps {
            let _ = write!(text, "{:3}.{:03}s  {words}", at / 1000, at % 1000);
            if *point != InjectionPoint::default() {
                let _ = write!(text, "  #{POINT_PREFIX}{point}");
            }
            text.push('\n');
        }
    }
    text
}

fn parse(text: &str) -> Result<BTreeMap<String, Vec<Scheduled>>> {
    let (mut clusters, mut name) = (BTreeMap::<_, Vec<Scheduled>>::new(), "");
    let text = text.replace("\r\n", "\n");
    for (index, line) in text.split(['\n', '\r']).map(str::trim).enumerate() {
        if let Some(next) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']')) {
            name = next;
        } else if !line.is_empty() && !line.starts_with('#') {
            let step = parse_step(line).with_context(|| format!("line {}", index + 1))?;
            clusters.entry(name.to_owned()).or_default().push(step);
        }
    }
    clusters.values_mut().for_each(|steps| steps.sort_by_key(|step| step.at));
    Ok(clusters)
}

fn parse_step(line: &str) -> Result<Scheduled> {
    let form = "write a time and a fault, such as `1.5s crash leader`";
    let mut parts = line.split(" #");
    let (line, comment) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    let point = comment.strip_prefix(POINT_PREFIX).map(InjectionPoint::parse).transpose();
    let point = point.map_err(|form| anyhow!("after #@, {form}"))?.unwrap_or_default();
    let (time, words) = line.split_once(char::is_whitespace).context(form)?;
    let at = units::duration::parse_duration(time).map_err(|error| anyhow!("{error}; {form}"))?;
    ensure!(at <= TIME_MAX, "{time} is more than 30 days");
    Fault::parse(words.trim().as_bytes())?;
    Ok(Scheduled { at: at.as_millis() as Time, words: words.trim().into(), point })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_as_it_was_written_and_as_it_is_edited() {
        let step = |at, words: &str, point| Scheduled {
            at,
            words: words.into(),
            point: InjectionPoint::parse(point).unwrap(),
        };
        let shared = [step(5, "crash leader", "leader m2"), step(1500, "recover", "")];
        let own = [step(0, "compact", "")];
        let text = file([("", &shared[..]), ("none", &[]), ("Test [a] #2", &own)].into_iter());
        let expected = BTreeMap::from([
            (String::new(), shared.to_vec()),
            ("Test [a] #2".into(), own.to_vec()),
        ]);
        assert_eq!(parse(&text).unwrap(), expected);
        let edited = "1.5s\trecover # at last\r\n\r\n 5ms  crash leader #@ leader m2 # why \r\
            [Test [a] #2]\n0s compact";
        assert_eq!(parse(edited).unwrap(), expected);
        for (text, reason) in [
            ("\n\ncrash leader", "line 3: "),
            ("1s crash", "crash MEMBER"),
            ("1s heal #@ soon", "after #@, write `before CALL`"),
        ] {
            let error = format!("{:#}", parse(text).unwrap_err());
            assert!(error.contains(reason), "{error}");
        }
    }
}
