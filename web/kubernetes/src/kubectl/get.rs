//! `kubectl get`. A list comes from the API server's cache, and an object by its name from etcd.

use std::rc::Rc;

use k8s::Selector;
use serde_json::{Value, json};

use super::table::Table;
use super::{Command, Failure, error};
use crate::api_server::Status;
use crate::kind::{Kind, Stored};

/// How long a check of the API server's health waits for etcd.
const CHECK_MS: u64 = 2000;

impl Command<'_> {
    pub(super) async fn get(&mut self) -> Result<(), Failure> {
        if let Some(path) = self.line.get("raw").map(String::from) {
            return self.check_health(&path).await;
        }
        let format = self.line.get("output").unwrap_or_default().to_owned();
        if !["", "json", "name", "wide", "yaml"].contains(&&*format) {
            return Err(error(&format!("-o is yaml, json, name or wide here, and not {format:?}")));
        }
        let is_list = !matches!(&*self.line.arguments, [_, _, ..])
            && !self.line.arguments.iter().any(|word| word.contains('/'));
        let (objects, is_single) = match is_list || self.line.has("selector") {
            true => (self.list().await?, false),
            false => (self.get_named().await?, self.names()?.len() == 1),
        };
        let text = match (&*format, &*objects) {
            ("name", _) => {
                let name = |one: &Rc<Stored>| one.name.kind.resource().object_name(&one.name.name);
                objects.iter().map(|one| name(one) + "\n").collect()
            }
            (_, []) if self.outcome.has_failed => String::new(),
            ("" | "wide", []) => return self.say_none(),
            ("" | "wide", _) => self.table(format == "wide").draw(&objects),
            (_, [one]) if is_single => formatted(&format, one.json()),
            _ => {
                let items = Vec::from_iter(objects.iter().map(|one| one.json()));
                let mut list = json!({"apiVersion": "v1", "items": items, "kind": "List"});
                list["metadata"] = json!({"resourceVersion": ""});
                formatted(&format, &list)
            }
        };
        self.outcome.stdout += &text;
        Ok(())
    }

    fn table(&self, is_wide: bool) -> Table {
        Table {
            now: self.parts.runtime.seconds(),
            is_wide,
            has_headings: !self.line.has("no-headers"),
            has_namespaces: self.line.has("all-namespaces"),
        }
    }

    fn say_none(&mut self) -> Result<(), Failure> {
        let is_everywhere = self.line.has("all-namespaces")
            || !self.kinds()?.iter().any(|kind| kind.is_namespaced());
        self.outcome.stderr += &match is_everywhere {
            true => "No resources found\n".into(),
            false => format!("No resources found in {} namespace.\n", self.line.namespace()),
        };
        Ok(())
    }

    async fn list(&mut self) -> Result<Vec<Rc<Stored>>, Failure> {
        let mut objects = Vec::new();
        for kind in self.kinds()? {
            let selected = self.select(kind).await?;
            if kind == Kind::Deployment {
                let names = selected.iter().map(|one| one.name.name.clone()).collect();
                self.parts.observations.borrow_mut().listed = names;
            }
            self.count(&format!("lists of {}", kind.resource().plural));
            if !selected.is_empty() {
                self.count(&format!("lists with {}", kind.resource().plural));
            }
            objects.extend(selected);
        }
        Ok(objects)
    }

    /// Lists the objects of a kind that the namespace and the selector mean.
    pub(super) async fn select(&self, kind: Kind) -> Result<Vec<Rc<Stored>>, Failure> {
        let selector = Selector::parse(self.line.get("selector").unwrap_or_default());
        let selector = selector.map_err(|why| error(&why))?;
        let is_everywhere = self.line.has("all-namespaces") || !kind.is_namespaced();
        let mut objects = self.api.list(kind).await?;
        objects.retain(|one| is_everywhere || one.name.namespace == self.line.namespace());
        objects.retain(|one| selector.matches(&one.object));
        Ok(objects)
    }

    async fn get_named(&mut self) -> Result<Vec<Rc<Stored>>, Failure> {
        if self.line.has("all-namespaces") {
            return Err(error("a resource cannot be retrieved by name across all namespaces"));
        }
        let mut objects = Vec::new();
        for name in self.names()? {
            let result = self.api.get(&name).await;
            if name.kind == Kind::Deployment && matches!(result, Ok(_) | Err(Status::NotFound(_))) {
                self.count("gets of deployments");
                if name.namespace == "default" {
                    self.count(&format!("gets of deployment {}", name.name));
                }
            }
            if result.is_ok() {
                self.count("objects found");
            }
            self.report(result.map(|one| objects.push(one)).map_err(Into::into));
        }
        Ok(objects)
    }

    /// The API server's own checks, which name etcd.
    async fn check_health(&mut self, path: &str) -> Result<(), Failure> {
        let (name, check) = match path.trim_end_matches("?verbose") {
            "/readyz" => ("readyz", "etcd-readiness"),
            "/livez" => ("livez", "etcd"),
            _ => return Err(error("the model answers --raw only for /readyz and /livez")),
        };
        match self.parts.runtime.within(CHECK_MS, self.api.ping()).await {
            Some(Ok(())) if path.ends_with("?verbose") => {
                self.print(&format!("[+]ping ok\n[+]{check} ok\n{name} check passed"));
            }
            Some(Ok(())) => self.print("ok"),
            _ => {
                self.count("failed health checks");
                let text =
                    format!("[+]ping ok\n[-]{check} failed: reason withheld\n{name} check failed");
                let text = format!(
                    "an error on the server ({text:?}) has prevented the request from succeeding"
                );
                return Err(Status::Internal(text).into());
            }
        }
        Ok(())
    }
}

/// An object in `json`, or else in YAML.
pub(super) fn formatted(format: &str, object: &Value) -> String {
    if format == "json" { k8s::json(object, 0) } else { k8s::yaml(object) }
}
