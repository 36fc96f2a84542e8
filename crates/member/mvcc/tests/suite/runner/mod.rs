//! Golden scripts: commands to a store and its watches, with their output.
//!
//! [`run`] takes a script as a string, and [`SCRIPTS`] contains all scripts, so that they run
//! natively and in wasm.
//!
//! ```text
//!  put a=1 [lease=N] [prev_kv] [ignore_value] [ignore_lease]
//!  put a size=N                             a value of N bytes
//!  get KEYS [limit=N] [rev=N] [order=asc|desc] [by=key|version|create|mod|value]
//!           [keys_only] [count_only] [min_mod=N] [max_mod=N] [min_create=N] [max_create=N]
//!  del KEYS [prev_kv]
//!  txn if COMPARE… then OP… else OP…         each compare and operation is one quoted word
//!  define NAME if … then … else …            for the operation "txn NAME"
//!  grant ID SECONDS     revoke ID     leases        lists all leases with their keys
//!  compact REV     hash [rev=N]     status     rows
//!  freeze   arrive [SLICE]   purge [SLICE]   jobs on the disk store (`arrive` ends the flush);
//!                                           `compact` runs all of them, unless tagged [lazy]
//!  fill PREFIX N                             puts N keys, each at a new revision
//!  pace EVENTS ROWS                          limits the events per answer and rows per step
//!  watch KEYS [session=N] [id=N] [rev=N] [no_put] [no_delete] [prev_kv] [progress] [fragment]
//!  cancel ID [session=N]   progress [session=N]   end|hold|release [session=N]
//!  changed   step   drain   notify           calls this method of Watchers
//!
//!  KEYS     a   or  a..c   or  a..  (from a on)   or  a*  (all with this prefix)
//!  COMPARE  "version(KEYS) = 1", create, mod, lease, value; with =, !=, <, >
//! ```
//!
//! Each request goes through [`check`] first, unless its command has the tag `[unchecked]`.

mod args;
mod print;
mod scripts;
mod txn;

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write as _;

use api::kv::{PutRequest, TxnRequest};
use api::lease::LeaseGrantResponse;
use api::session::{Request, Response};
use api::watch::{
    FilterType, WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest,
};
use mvcc::testing::{MemWorker, read_txn, write_in_slices};
use mvcc::{Step, Store, Watchers, WriteTxn, check};

use args::Args;
pub(crate) use scripts::SCRIPTS;

/// Runs a script. Returns it with its output filled in, or an error.
pub(crate) fn run(script: &str) -> String {
    let mut runner = Runner::new();
    goldenscript::generate(&mut runner, script).unwrap_or_else(|error| error.to_string())
}

type Outcome = Result<String, Box<dyn Error>>;

struct Runner {
    store: Store,
    worker: MemWorker,
    watchers: Watchers,
    defined: BTreeMap<String, TxnRequest>,
}

impl Runner {
    fn new() -> Self {
        let store = Store::new();
        let watchers = Watchers::new(&store);
        Self { store, worker: MemWorker::default(), watchers, defined: BTreeMap::new() }
    }

    fn request(&mut self, request: &Request, unchecked: bool) -> Outcome {
        if !unchecked {
            check::request(request, &api::limits::RequestLimits::DEFAULT)?;
        }
        Ok(match request {
            Request::Range(range) => print::range(&self.store.range(range)?),
            Request::Put(put) => print::put(&self.store.put(put)?),
            Request::DeleteRange(delete) => print::delete_range(&self.store.delete_range(delete)?),
            Request::Txn(txn) => self.txn(txn)?,
            Request::LeaseGrant(grant) => {
                let LeaseGrantResponse { header, id, ttl, .. } = self.store.grant(grant)?;
                format!("rev={} lease={id} ttl={ttl}\n", header.revision)
            }
            Request::LeaseRevoke(revoke) => {
                let write_txn = WriteTxn::revoke(revoke.id);
                let response = write_in_slices(&mut self.store, write_txn, 1, |_| {})?;
                format!("rev={}\n", response.header().revision)
            }
            // Other requests do not concern the store.
            _ => String::new(),
        })
    }

    /// Runs a transaction both at once and in steps, and checks that the responses are equal.
    fn txn(&mut self, txn: &TxnRequest) -> Outcome {
        let read = check::is_read_only(txn).then(|| read_txn(&self.store, txn));
        let mut sliced = self.store.clone();
        let write_txn = WriteTxn::txn(&sliced, txn.clone());
        let sliced = write_in_slices(&mut sliced, write_txn, 1, |_| {});
        let written = self.store.txn(txn);
        if read.is_some_and(|read| read != written) {
            return Err("the responses of the read path and the write path differ".into());
        }
        if sliced != written.clone().map(Response::Txn) {
            return Err("the responses at once and in slices differ".into());
        }
        let mut output = print::txn(&written?);
        if check::is_read_only(txn) {
            let kind = if check::is_serializable(txn) { "serializable" } else { "linearizable" };
            writeln!(output, "read only, {kind}")?;
        }
        Ok(output)
    }

    fn fill(&mut self, args: &mut Args) -> Outcome {
        let prefix = args.word()?;
        let count: usize = args.word()?.parse()?;
        let digits = count.to_string().len();
        for n in 0..count {
            let key = format!("{prefix}{n:0digits$}").into_bytes().into();
            self.store.put(&PutRequest { key, ..PutRequest::default() })?;
        }
        Ok(format!("rev={}\n", self.store.revision()))
    }

    fn watch(&mut self, args: &mut Args) -> Outcome {
        let session = args.number("session")?.unwrap_or(1);
        let (key, range_end) = args.keys()?;
        let filters = [("no_put", FilterType::NoPut), ("no_delete", FilterType::NoDelete)];
        let filters = filters.into_iter().filter(|(name, _)| args.flag(name));
        let create = WatchCreateRequest {
            filters: filters.map(|(_, filter)| filter.into()).collect(),
            key,
            range_end,
            start_revision: args.number("rev")?.unwrap_or_default(),
            progress_notify: args.flag("progress"),
            prev_kv: args.flag("prev_kv"),
            watch_id: args.number("id")?.unwrap_or_default(),
            fragment: args.flag("fragment"),
        };
        self.watchers.request(&self.store, session, &WatchRequest::Create(create))?;
        Ok(self.answers())
    }

    fn watch_command(&mut self, name: &str, args: &mut Args) -> Outcome {
        let session = args.number("session")?.unwrap_or(1);
        match name {
            "cancel" => {
                let request = WatchCancelRequest { watch_id: args.word()?.parse()? }.into();
                self.watchers.request(&self.store, session, &request)?;
            }
            "progress" => {
                let request = WatchProgressRequest {}.into();
                self.watchers.request(&self.store, session, &request)?;
            }
            "notify" => self.watchers.notify_progress(&self.store)?,
            "changed" => drop(self.watchers.changed(&self.store)?),
            "end" => self.watchers.end(session),
            "hold" => self.watchers.hold(session, true),
            _ => self.watchers.hold(session, false),
        }
        Ok(self.answers())
    }

    /// The answers to requests, without the events of watches.
    fn answers(&mut self) -> String {
        print::messages(&self.watchers.take_answers())
    }

    fn step(&mut self) -> Outcome {
        let Step { messages, more } = self.watchers.step(&self.store)?;
        let mut output = print::messages(&messages);
        if more {
            output.push_str("more\n");
        }
        Ok(output)
    }

    fn drain(&mut self) -> Outcome {
        let mut output = String::new();
        loop {
            let Step { messages, more } = self.watchers.step(&self.store)?;
            output.push_str(&print::messages(&messages));
            if !more {
                return Ok(output);
            }
        }
    }

    fn compact(&mut self, revision: i64, lazy: bool) -> Outcome {
        self.store.compact(revision)?;
        if !lazy {
            self.worker.flush_and_purge(&mut self.store);
        }
        Ok(print::status(&self.store))
    }
}

impl goldenscript::Runner for Runner {
    type Command = goldenscript::Command;

    fn run(&mut self, command: &Self::Command, context: &goldenscript::Context) -> Outcome {
        let args = &mut Args::of(command);
        let unchecked = context.tags.contains("unchecked");
        let output = match command.name.as_str() {
            "txn" => {
                let request = Request::Txn(txn::parse(args, &self.defined)?);
                self.request(&request, unchecked)?
            }
            "define" => {
                let name = args.word()?;
                let txn = txn::parse(args, &self.defined)?;
                self.defined.insert(name, txn);
                String::new()
            }
            "compact" => self.compact(args.word()?.parse()?, context.tags.contains("lazy"))?,
            "freeze" => {
                self.worker.freeze(&mut self.store);
                String::new()
            }
            "arrive" => {
                self.worker.flush(&mut self.store, args.slice()?);
                String::new()
            }
            "purge" => match self.worker.purge(&mut self.store, args.slice()?) {
                true => print::status(&self.store),
                false => "nothing to drop\n".into(),
            },
            "hash" => print::hash(self.store.hash(args.number("rev")?.unwrap_or_default())?),
            "status" => print::status(&self.store),
            "rows" => print::rows(&self.store)?,
            "leases" => print::leases(&self.store)?,
            "fill" => self.fill(args)?,
            "pace" => {
                let events = args.word()?.parse()?;
                let rows = args.word()?.parse()?;
                self.watchers = Watchers::with_step_limits(&self.store, events, rows);
                String::new()
            }
            "watch" => self.watch(args)?,
            "step" => self.step()?,
            "drain" => self.drain()?,
            name @ ("cancel" | "progress" | "notify" | "changed" | "end" | "hold" | "release") => {
                self.watch_command(name, args)?
            }
            name => self.request(&args::request(name, args)?, unchecked)?,
        };
        args.finish()?;
        Ok(output)
    }
}
