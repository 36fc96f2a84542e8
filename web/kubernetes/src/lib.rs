//! A model of Kubernetes' control plane, for teaching what etcd is to it. It writes Kubernetes'
//! real keys and bytes, and fails as Kubernetes does when etcd fails. It runs no containers.
//!
//! ```text
//!  kubectl ──────────────────────┐
//!  controller manager ┐ elected  ├─► API server ─┬─ gets, transactions ──► etcd
//!  scheduler ─────────┘ by Leases┤       ▲       │                          │
//!  nodes, whose pods answer ─────┘       └─ lists ── watch cache ◄── watch ─┘
//! ```
//!
//! The model is sans-IO. Its host calls a method of [`ControlPlane`], takes all [`Output`], and
//! calls [`tick`](ControlPlane::tick) at [`wake_at`](ControlPlane::wake_at). Times are milliseconds
//! since 1970. Several control planes may share one etcd, as in a highly available cluster.

mod api_server;
pub mod bindings;
mod controllers;
mod election;
mod kind;
mod kubectl;
mod nodes;
mod runtime;
mod view;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use serde_json::Value;

use crate::api_server::ApiServer;
use crate::election::Elector;
use crate::kubectl::Observations;
use crate::nodes::Nodes;
use crate::runtime::{Runtime, Task};

/// The number of a command that [`ControlPlane::run`] has started.
pub type CommandId = u32;

/// What the host has to do, in this order.
#[derive(Debug, PartialEq, Eq)]
pub enum Output {
    /// Send a `ClientMessage` to etcd. A new number begins a session, and `End` ends it.
    Send {
        /// The session.
        session: u64,
        /// The encoded message.
        body: Vec<u8>,
    },
    /// A command has ended.
    Exit {
        /// The command.
        command: CommandId,
        /// What it has printed.
        outcome: Outcome,
    },
}

/// The result of a command.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// The standard output.
    pub stdout: String,
    /// The standard error.
    pub stderr: String,
    /// Whether the exit code is 1.
    pub has_failed: bool,
}

/// One API server, controller manager and scheduler, and the nodes.
pub struct ControlPlane {
    parts: Rc<Parts>,
    daemons: Vec<Task<()>>,
    commands: BTreeMap<CommandId, Task<Outcome>>,
    last_command: CommandId,
}

/// The state that all tasks share.
struct Parts {
    runtime: Rc<Runtime>,
    api: ApiServer,
    manager: Elector,
    scheduler: Elector,
    nodes: Nodes,
    observations: RefCell<Observations>,
}

impl ControlPlane {
    /// Starts all parts. The seed must differ from that of every other control plane.
    #[must_use]
    pub fn new(now: u64, seed: u64) -> Self {
        fn spawn(parts: &Rc<Parts>, work: impl AsyncFnOnce(&Parts) + 'static) -> Task<()> {
            let parts = parts.clone();
            Box::pin(async move { work(&parts).await })
        }
        let runtime = Rc::new(Runtime::new(now, seed));
        let identity = format!("tab-{}", runtime.random_name(5));
        let parts = Rc::new(Parts {
            api: ApiServer::new(runtime.clone()),
            manager: Elector::new("kube-controller-manager", &identity),
            scheduler: Elector::new("kube-scheduler", &identity),
            nodes: Nodes::default(),
            observations: RefCell::default(),
            runtime,
        });
        let daemons = vec![
            spawn(&parts, async |parts| parts.api.fill_cache().await),
            spawn(&parts, async |parts| parts.manager.campaign(&parts.api).await),
            spawn(&parts, async |parts| parts.scheduler.campaign(&parts.api).await),
            spawn(&parts, async |parts| controllers::manage(&parts.api, &parts.manager).await),
            spawn(&parts, async |parts| controllers::schedule(&parts.api, &parts.scheduler).await),
            spawn(&parts, async |parts| nodes::run_kubelets(&parts.api).await),
            spawn(&parts, async |parts| parts.nodes.serve(&parts.api).await),
        ];
        let mut plane = Self { parts, daemons, commands: BTreeMap::new(), last_command: 0 };
        plane.tick(now);
        plane
    }

    /// Handles a `ServerMessage` from etcd.
    pub fn receive(&mut self, now: u64, session: u64, body: &[u8]) {
        self.parts.runtime.receive(now, session, body);
        self.tick(now);
    }

    /// Starts a command line of `kubectl` or `curl`. `documents` are those of the file that
    /// [`file_name`](Self::file_name) names.
    pub fn run(&mut self, now: u64, words: Vec<String>, documents: Vec<Value>) -> CommandId {
        let parts = self.parts.clone();
        let task = async move { kubectl::run(&parts, &words, documents).await };
        self.last_command += 1;
        self.commands.insert(self.last_command, Box::pin(task));
        self.tick(now);
        self.last_command
    }

    /// The file that a command line reads; `-` is the standard input.
    #[must_use]
    pub fn file_name(words: &[String]) -> Option<String> {
        kubectl::file_name(words)
    }

    /// Ends a command without an output. A write that it has sent may still take effect.
    pub fn interrupt(&mut self, command: CommandId) {
        self.commands.remove(&command);
    }

    /// Restarts the API server, which forgets its cache.
    pub fn restart_api_server(&mut self, now: u64) {
        self.parts.api.restart();
        self.tick(now);
    }

    /// Runs all tasks until each of them waits.
    pub fn tick(&mut self, now: u64) {
        let runtime = &self.parts.runtime;
        runtime.run(now, || {
            self.daemons.retain_mut(|task| runtime::resume(task).is_none());
            self.commands.retain(|&command, task| {
                let exit = runtime::resume(task).map(|outcome| Output::Exit { command, outcome });
                exit.map(|exit| runtime.emit(exit)).is_none()
            });
        });
    }

    /// The next thing for the host to do.
    pub fn poll(&mut self) -> Option<Output> {
        self.parts.runtime.next_output()
    }

    /// The time of the next [`tick`](Self::tick).
    #[must_use]
    pub fn wake_at(&self) -> u64 {
        self.parts.runtime.wake_at()
    }

    /// What the drawing shows, and the facts for lessons.
    #[must_use]
    pub fn view(&self) -> Value {
        view::of(&self.parts)
    }
}
