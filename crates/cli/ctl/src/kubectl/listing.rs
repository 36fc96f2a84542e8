//! Prints objects as they come, in a table, by name, or as a list in YAML or JSON.

use std::rc::Rc;

use api::kv::KeyValue;
use k8s::{JsonPath, KeyPath, KeyProblem, Object, Resource, Selector, Unreadable};
use serde_json::{Value, json};

use super::scope::Scope;
use crate::Host;
use crate::go::shown;
use crate::grammar::Input;
use crate::shell::Failure;

/// The rows that are aligned together, as in kubectl. Later ones can only widen the columns.
const CHUNK_ROWS: usize = 500;
/// The objects that cannot be read, and are each named. Further ones are counted.
const NAMED_FAILURES: usize = 10;
const NONE: &str = "<none>";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Format {
    Table,
    Name,
    Yaml,
    Json,
    JsonPath,
}

pub(super) struct Listing<'h, H> {
    pub(super) report: Report<'h, H>,
    format: Format,
    /// The template of [`Format::JsonPath`], and the objects to which it is applied at the end.
    template: Option<(JsonPath, Vec<Value>)>,
    selector: Selector,
    shows_managed_fields: bool,
    /// Whether one object was asked for, which is then not put into a list.
    is_single: bool,
    has_namespace_column: bool,
    has_several_types: bool,
    count: usize,
    table: Table,
}

/// Tells of objects that cannot be shown, or not whole.
pub(super) struct Report<'h, H> {
    pub(super) host: &'h H,
    objects: Rc<k8s::Reader>,
    failures: usize,
    /// Whether a value could have been read with a key.
    lacks_keys: bool,
    unknown_fields: usize,
}

#[derive(Default)]
struct Table {
    hides_headings: bool,
    /// What the rows have in common. Others begin a new table.
    subject: Option<String>,
    widths: Vec<usize>,
    rows: Vec<Vec<String>>,
}

impl<'h, H: Host> Report<'h, H> {
    pub(super) fn new(host: &'h H, objects: Rc<k8s::Reader>) -> Self {
        Self { host, objects, failures: 0, lacks_keys: false, unknown_fields: 0 }
    }

    pub(super) fn print_line(&self, line: &str) {
        self.host.print_error(format!("{}\n", shown(line)).as_bytes());
    }

    pub(super) fn fail(&mut self, why: &str) {
        self.failures += 1;
        if self.failures <= NAMED_FAILURES {
            self.print_line(&format!("Error: {why}"));
        }
    }

    /// Reads an object, or says why that is not possible.
    pub(super) fn read(&mut self, pair: &KeyValue) -> Option<Object> {
        let key = String::from_utf8_lossy(&pair.key);
        let read = self.objects.read(&pair.key, &pair.value, pair.mod_revision);
        self.lacks_keys |=
            matches!(read, Err(Unreadable::Encrypted { problem: KeyProblem::NotGiven, .. }));
        read.map_err(|why| self.fail(&format!("{key} is {why}"))).ok()
    }

    /// Fails if keys were given, and none of them decrypts a value that is only listed.
    fn check_keys(&mut self, pair: &KeyValue) {
        if self.objects.has_keys()
            && let Err(why) = self.objects.read(&pair.key, &pair.value, 0)
            && let Unreadable::Encrypted { problem, .. } = &why
            && matches!(problem, KeyProblem::Wrong | KeyProblem::NotListed)
        {
            self.fail(&format!("{} is {why}", String::from_utf8_lossy(&pair.key)));
        }
    }

    pub(super) fn finish(self) -> Result<(), Failure> {
        if self.unknown_fields > 0 {
            let unknown = Object::unknown_fields_text(self.unknown_fields);
            self.print_line(&format!("Warning: {unknown}, and shown as `field NUMBER`"));
        }
        if self.lacks_keys {
            self.print_line(match self.host.page_endpoint() {
                None => "Hint: name that file with --encryption-provider-config.",
                Some(_) => "Hint: open an encrypted value under Keys, and choose that file there.",
            });
        }
        match self.failures {
            0 => Ok(()),
            1..=NAMED_FAILURES => Err(Failure::silent(1)),
            count => Err(Failure::error(format!("{count} objects in all cannot be read"))),
        }
    }
}

impl<'h, H: Host> Listing<'h, H> {
    pub(super) fn new(report: Report<'h, H>, input: &Input) -> Result<Self, Failure> {
        let template = input.text("output").strip_prefix("jsonpath=").map(JsonPath::parse);
        let template = template.transpose().map_err(Failure::error)?;
        let format = match input.text("output") {
            _ if input.is_set("write-out") => return Err(Failure::error("-o chooses the format")),
            "" | "wide" => Format::Table,
            "name" => Format::Name,
            "yaml" => Format::Yaml,
            "json" => Format::Json,
            _ if template.is_some() => Format::JsonPath,
            other => {
                let known = "yaml, json, name or jsonpath=TEMPLATE";
                return Err(Failure::error(format!("-o is {known}, and not {other:?}")));
            }
        };
        Ok(Self {
            report,
            format,
            template: template.map(|template| (template, Vec::new())),
            selector: Selector::parse(input.text("selector")).map_err(Failure::error)?,
            shows_managed_fields: input.is_on("show-managed-fields"),
            is_single: false,
            has_namespace_column: false,
            has_several_types: false,
            count: 0,
            table: Table { hides_headings: input.is_on("no-headers"), ..<_>::default() },
        })
    }

    /// Chooses the layout. `may_be_single` is set if a name stands for one object at most.
    pub(super) fn begin(&mut self, scope: &Scope, may_be_single: bool) {
        let targets = &scope.targets;
        self.is_single = may_be_single && matches!(&targets[..], [one] if one.name.is_some());
        self.has_namespace_column = scope.namespace.is_none();
        self.has_several_types =
            targets.windows(2).any(|pair| pair[0].resource != pair[1].resource);
    }

    /// Whether a key is not enough to list its object in the history.
    pub(super) fn needs_values(&self) -> bool {
        self.needs_objects() || self.report.objects.has_keys()
    }

    /// Whether an object that cannot be read is left out.
    fn needs_objects(&self) -> bool {
        !matches!(self.format, Format::Table | Format::Name) || !self.selector.is_empty()
    }

    pub(super) fn add(&mut self, root: &str, resource: &Resource, pair: &KeyValue) {
        let Some(key_path) = KeyPath::below(root, &pair.key) else { return };
        let name = resource.object_name(key_path.name);
        if !self.select(&name, pair) {
            return;
        }
        let object = self.report.objects.read(&pair.key, &pair.value, pair.mod_revision);
        let cell = |fill: fn(&Object) -> String| match &object {
            Ok(object) => fill(object),
            Err(Unreadable::Encrypted { .. }) => "<encrypted>".into(),
            Err(_) => "<unreadable>".into(),
        };
        let namespace = key_path.namespace.filter(|_| self.has_namespace_column);
        let mut cells = Vec::from_iter(namespace.map(|namespace| ("NAMESPACE", namespace.into())));
        cells.push(("NAME", if self.has_several_types { name } else { key_path.name.into() }));
        cells.extend(k8s::columns(resource).iter().map(|&(heading, fill)| (heading, cell(fill))));
        cells.push(("CREATED", cell(|object| object.text("/metadata/creationTimestamp").into())));
        cells.push(("REVISION", pair.mod_revision.to_string()));
        self.table.add(self.report.host, &resource.path, cells);
    }

    /// Adds a row of the history. `pair` has a value if [`needs_values`](Self::needs_values).
    pub(super) fn add_change(
        &mut self,
        name: String,
        key_path: &KeyPath<'_>,
        pair: &KeyValue,
        (revision, change): (i64, &str),
    ) {
        if self.select(&name, pair) {
            let namespace = key_path.namespace.unwrap_or_default().into();
            let cells = [revision.to_string(), change.into(), namespace, name];
            let headings = ["REVISION", "CHANGE", "NAMESPACE", "NAME"];
            self.table.add(self.report.host, "", headings.into_iter().zip(cells).collect());
        }
    }

    /// Applies the selector, and prints the object. Returns `true` if it needs a row instead.
    fn select(&mut self, name: &str, pair: &KeyValue) -> bool {
        let object = self.needs_objects().then(|| self.report.read(pair));
        if object.is_none() {
            self.report.check_keys(pair);
        }
        if object
            .as_ref()
            .is_some_and(|read| !read.as_ref().is_some_and(|one| self.selector.matches(one)))
        {
            return false;
        }
        self.count += 1;
        let text = match (self.format, object.flatten()) {
            (Format::Table, _) => return true,
            (Format::Yaml | Format::Json, Some(object)) => self.item(object),
            (Format::JsonPath, Some(object)) => {
                self.report.unknown_fields += object.unknown_fields;
                if let Some((_, items)) = &mut self.template {
                    items.push(object.json);
                }
                return false;
            }
            _ => format!("{}\n", shown(name)),
        };
        self.report.host.print(text.as_bytes());
        false
    }

    fn item(&mut self, mut object: Object) -> String {
        self.report.unknown_fields += object.unknown_fields;
        if !self.shows_managed_fields {
            object.hide_managed_fields();
        }
        let is_first = self.count == 1;
        match (self.format == Format::Yaml, self.is_single) {
            (true, true) => k8s::yaml(&object.json),
            (false, true) => k8s::json(&object.json, 0),
            (true, false) => {
                let start = if is_first { "apiVersion: v1\nitems:\n" } else { "" };
                start.to_owned() + &k8s::yaml(&vec![object.json].into())
            }
            (false, false) => {
                let start = if is_first {
                    "{\n    \"apiVersion\": \"v1\",\n    \"items\": [\n"
                } else {
                    ",\n"
                };
                start.to_owned() + k8s::json(&object.json, 2).trim_end()
            }
        }
    }

    pub(super) fn finish(mut self, scope: &Scope) -> Result<(), Failure> {
        let (host, is_empty) = (self.report.host, self.count == 0);
        self.table.flush(host);
        let end = match self.format {
            _ if let Some((template, mut items)) = self.template.take() => {
                let metadata = json!({ "resourceVersion": "" });
                let mut list = json!({ "apiVersion": "v1", "kind": "List", "metadata": metadata });
                let all = match self.is_single {
                    true => items.pop(),
                    false => {
                        list["items"] = items.into();
                        Some(list)
                    }
                };
                let printed = all.map(|all| template.print(&all)).transpose();
                printed.map_err(Failure::error)?.unwrap_or_default()
            }
            Format::Table if is_empty && self.report.failures == 0 => {
                let suffix = scope.restriction().map(|name| format!(" in {name} namespace."));
                self.report
                    .print_line(&format!("No resources found{}", suffix.unwrap_or_default()));
                String::new()
            }
            Format::Yaml if !self.is_single => {
                let start = if is_empty { "apiVersion: v1\nitems: []\n" } else { "" };
                format!("{start}kind: List\nmetadata:\n  resourceVersion: \"\"\n")
            }
            Format::Json if !self.is_single => {
                let start = if is_empty {
                    "{\n    \"apiVersion\": \"v1\",\n    \"items\": ["
                } else {
                    "\n    "
                };
                let metadata = "\"metadata\": {\n        \"resourceVersion\": \"\"\n    }";
                format!("{start}],\n    \"kind\": \"List\",\n    {metadata}\n}}\n")
            }
            _ => String::new(),
        };
        host.print(end.as_bytes());
        self.report.finish()
    }
}

impl Table {
    fn add(&mut self, host: &impl Host, subject: &str, cells: Vec<(&str, String)>) {
        if self.subject.as_deref() != Some(subject) || self.widths.len() != cells.len() {
            self.flush(host);
            if self.subject.replace(subject.into()).is_some() && !self.hides_headings {
                host.print(b"\n");
            }
            self.widths = vec![0; cells.len()];
            let headings = cells.iter().map(|(heading, _)| (*heading).into());
            self.rows.extend((!self.hides_headings).then(|| headings.collect()));
        }
        let text = |(_, cell): (_, String)| shown(if cell.is_empty() { NONE } else { &cell });
        self.rows.push(cells.into_iter().map(text).collect());
        if self.rows.len() >= CHUNK_ROWS {
            self.flush(host);
        }
    }

    fn flush(&mut self, host: &impl Host) {
        for (column, cell) in self.rows.iter().flat_map(|row| row.iter().enumerate()) {
            self.widths[column] = self.widths[column].max(cell.chars().count());
        }
        let mut text = String::new();
        for row in self.rows.drain(..) {
            let pad = |(cell, width): (&String, &usize)| {
                cell.clone() + &" ".repeat(width + 3 - cell.chars().count())
            };
            text += row.iter().zip(&self.widths).map(pad).collect::<String>().trim_end();
            text.push('\n');
        }
        host.print(text.as_bytes());
    }
}
