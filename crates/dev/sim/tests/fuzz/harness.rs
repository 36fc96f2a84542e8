//! The fuzzer that all targets share: it mutates inputs of a corpus, and limits time and memory.
//!
//! Each target runs in a process of its own, whose memory the system limits. That process writes
//! each input to a file before it runs it, so the test knows the input however the process ends.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use sim::random::Random;

/// The maximum number and size of inputs in the in-memory corpus.
const CORPUS_INPUTS: usize = 4096;
const INPUT_BYTES: usize = 64 * 1024;
/// The maximum number and size of inputs that each target saves in the repository.
const SAVED_INPUTS: usize = 48;
const SAVED_BYTES: usize = 2048;
/// The memory limit for each target. Only Linux enforces it.
const MEMORY_KIB: u64 = 256 * 1024;
/// An input that takes this long hangs, however busy the machine is.
const INPUT_TIMEOUT: Duration = Duration::from_secs(120);
/// The variable that tells the process of a target where to write its current input.
const CURRENT_INPUT: &str = "KVORUM_FUZZ_CURRENT_INPUT";

/// Runs a target with mutations of the valid inputs `seeds`, by default with `count` of them.
/// `run` panics if it finds a bug, and otherwise describes the outcome.
pub(crate) fn fuzz(
    name: &str,
    count: u64,
    seeds: Vec<Vec<u8>>,
    mut run: impl FnMut(&[u8]) -> String,
) {
    let Some(current) = std::env::var_os(CURRENT_INPUT) else { return supervise(name) };
    let current = File::create(current).expect("create the file for the current input");
    let time = env_number("KVORUM_FUZZ_SECONDS").map(Duration::from_secs);
    let extends_corpus = std::env::var_os("KVORUM_FUZZ_KEEP").is_some();
    let saved = load_corpus(name);
    // By default the random seed depends only on the corpus, so that failures can be reproduced.
    // Runs that extend the corpus seed from the clock, to try new inputs each time.
    let seed = env_number("KVORUM_FUZZ_SEED").unwrap_or_else(|| match extends_corpus {
        true => {
            SystemTime::UNIX_EPOCH.elapsed().expect("the clock is after 1970").as_nanos() as u64
        }
        false => hash(&saved.concat()),
    });
    let mut fuzzer =
        Fuzzer { current, random: Random::new(seed), seen: BTreeSet::new(), corpus: vec![] };
    for input in saved.iter().cloned().chain(seeds) {
        fuzzer.try_one(input, &mut run);
    }
    let (started, mut inputs, mut saved) = (Instant::now(), 0u64, saved.len());
    while time.map_or(inputs < count, |time| started.elapsed() < time) {
        let input = fuzzer.next_input();
        inputs += 1;
        let new = fuzzer.try_one(input, &mut run);
        if let Some(input) = new.filter(|input| extends_corpus && input.len() <= SAVED_BYTES)
            && saved < SAVED_INPUTS
        {
            save(name, "", &input);
            saved += 1;
        }
    }
    // `cargo xtask test --long` parses this line.
    println!("fuzz {name}: {inputs} inputs, {} outcomes, seed {seed}", fuzzer.seen.len());
}

/// Runs the current test again in a process with limited memory, and saves the input that fails.
fn supervise(name: &str) {
    let file =
        |kind| std::env::temp_dir().join(format!("fuzz-{}-{name}.{kind}", std::process::id()));
    let (current, log) = (file("input"), file("log"));
    let output = File::create(&log).expect("create the log");
    let mut child = Command::new("sh")
        .args(["-c", &format!("ulimit -d {MEMORY_KIB}; exec \"$0\" \"$@\"")])
        .arg(std::env::current_exe().expect("the path of this program"))
        .args(["--nocapture", "--quiet", "--exact"])
        .arg(std::thread::current().name().expect("the thread has the name of its test"))
        .env(CURRENT_INPUT, &current)
        .stdout(output.try_clone().expect("share the log"))
        .stderr(output)
        .spawn()
        .expect("start the target");
    let mut hangs = false;
    while !hangs && child.try_wait().expect("poll the target").is_none() {
        std::thread::sleep(Duration::from_millis(100));
        hangs = age(&current).is_some_and(|age| age > INPUT_TIMEOUT);
    }
    child.kill().expect("end the target");
    let status = child.wait().expect("wait for the target");
    let [printed, input] = [log, current].map(|path| {
        let bytes = fs::read(&path).unwrap_or_default();
        let _ = fs::remove_file(path);
        bytes
    });
    let printed = String::from_utf8_lossy(&printed);
    match printed.lines().find(|line| line.starts_with(&format!("fuzz {name}: "))) {
        Some(summary) if status.success() => println!("{summary}"),
        _ => {
            let (length, input) = input.split_first_chunk().expect(&printed);
            let path = save(name, "failed-", &input[..usize::from_le_bytes(*length)]);
            let end = if hangs { "an input took too long".into() } else { status.to_string() };
            panic!("{printed}\n{name}: {end}. The input is saved in {}", path.display());
        }
    }
}

/// The time since a file was last written.
fn age(path: &Path) -> Option<Duration> {
    path.metadata().ok()?.modified().ok()?.elapsed().ok()
}

fn env_number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name}={text} is not a number")))
}

struct Fuzzer {
    /// The file with the length and the bytes of the input that is running.
    current: File,
    random: Random,
    /// Hashes of the outcomes so far.
    seen: BTreeSet<u64>,
    corpus: Vec<Vec<u8>>,
}

fn dir(name: &str) -> PathBuf {
    // The crates that include this file are at different depths.
    let mut dirs = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    let root =
        dirs.find(|dir| dir.join("Cargo.lock").exists()).expect("a workspace has a lock file");
    root.join("tests/corpus").join(name)
}

/// The inputs that earlier runs have saved. Those that failed come first.
fn load_corpus(name: &str) -> Vec<Vec<u8>> {
    let files = fs::read_dir(dir(name)).map(|files| files.flatten().collect::<Vec<_>>());
    let mut paths: Vec<_> = files.unwrap_or_default().iter().map(fs::DirEntry::path).collect();
    paths.sort_by_key(|path| {
        (!path.to_string_lossy().contains("failed-"), path.as_os_str().to_owned())
    });
    paths.iter().map(|path| fs::read(path).expect("read a corpus file")).collect()
}

fn save(name: &str, kind: &str, input: &[u8]) -> PathBuf {
    let path = dir(name).join(format!("{kind}{:016x}", hash(input)));
    fs::create_dir_all(dir(name)).expect("create the corpus directory");
    fs::write(&path, input).expect("write a corpus file");
    path
}

impl Fuzzer {
    /// Runs one input. Returns it if its outcome is new.
    fn try_one(
        &mut self,
        input: Vec<u8>,
        run: &mut impl FnMut(&[u8]) -> String,
    ) -> Option<Vec<u8>> {
        let record = [&input.len().to_le_bytes()[..], &input].concat();
        self.current.write_all_at(&record, 0).expect("write the current input");
        let text = run(&input);
        let outcome_key: String = text.chars().filter(|c| !c.is_ascii_digit()).take(4000).collect();
        let new = self.seen.insert(hash(outcome_key.as_bytes()));
        if new && self.corpus.len() < CORPUS_INPUTS {
            self.corpus.push(input.clone());
        }
        new.then_some(input)
    }

    fn below(&mut self, end: usize) -> usize {
        self.random.between(0, end as u64) as usize
    }

    /// A random input of the corpus, with random changes.
    fn next_input(&mut self) -> Vec<u8> {
        let index = self.below(self.corpus.len());
        let mut input = self.corpus[index].clone();
        for _ in 0..=self.below(6) {
            self.mutate(&mut input);
        }
        input.truncate(INPUT_BYTES);
        input
    }

    fn mutate(&mut self, input: &mut Vec<u8>) {
        const EDGE_VALUES: [u8; 8] = [0, 1, 2, 0x7f, 0x80, 0xfe, 0xff, 0x10];
        let at = self.below(input.len());
        let max_count = if self.random.in_1000(100) { 200 } else { 8 };
        let count = 1 + self.below(max_count);
        let end = (at + count).min(input.len());
        match self.below(9) {
            0 if at < input.len() => {
                let bit = self.below(8);
                input[at] ^= 1 << bit;
            }
            1 if at < input.len() => input[at] = EDGE_VALUES[self.below(EDGE_VALUES.len())],
            2 if at < input.len() => input[at] = input[at].wrapping_add(self.below(5) as u8),
            3 => {
                let new: Vec<u8> = (0..count).map(|_| self.random.next_u64() as u8).collect();
                input.splice(at..at, new);
            }
            4 => drop(input.drain(at..end)),
            5 => {
                let repeated = input[at..end].to_vec();
                let to = self.below(input.len());
                input.splice(to..to, repeated);
            }
            6 => {
                // The largest varint.
                input.splice(at..at, [0xff; 9].into_iter().chain([1]));
            }
            7 => {
                let other = self.below(self.corpus.len());
                let other = &self.corpus[other];
                let from = self.random.between(0, other.len() as u64) as usize;
                input.truncate(at);
                input.extend(&other[from.min(other.len())..]);
            }
            _ if at < input.len() => {
                let byte = self.random.next_u64() as u8;
                input[at..end].fill(byte);
            }
            _ => {}
        }
    }
}

fn hash(bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    bytes.hash(&mut hasher);
    hasher.finish()
}

/// Reads values from an input. Missing bytes are zeros.
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn byte(&mut self) -> u8 {
        let Some((first, rest)) = self.0.split_first() else { return 0 };
        self.0 = rest;
        *first
    }

    /// Reads bytes with a length prefix.
    pub(crate) fn bytes(&mut self) -> &'a [u8] {
        let length = usize::from(self.byte()) | usize::from(self.byte()) << 8;
        let (bytes, rest) = self.0.split_at(length.min(self.0.len()));
        self.0 = rest;
        bytes
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Adds a length prefix, for [`Reader::bytes`].
pub(crate) fn with_length(bytes: &[u8]) -> Vec<u8> {
    let length = u16::try_from(bytes.len()).expect("a seed is short");
    [length.to_le_bytes().as_slice(), bytes].concat()
}
