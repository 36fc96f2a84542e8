//! The tables of `kubectl get`, with the columns that the API server gives them.

use std::rc::Rc;

use k8s::Column;

use crate::kind::{Kind, Stored};

pub(super) struct Table {
    /// The time in seconds.
    pub(super) now: i64,
    pub(super) is_wide: bool,
    pub(super) has_headings: bool,
    pub(super) has_namespaces: bool,
}

impl Table {
    /// One table for each kind.
    pub(super) fn draw(&self, objects: &[Rc<Stored>]) -> String {
        let groups = Vec::from_iter(objects.chunk_by(|a, b| a.name.kind == b.name.kind));
        let draw = |group: &&[Rc<Stored>]| {
            let rows = Vec::from_iter(group.iter().map(|one| self.cells(one, groups.len() > 1)));
            let headings = rows[0].iter().map(|(heading, _)| (*heading).to_owned()).collect();
            let rows = rows.into_iter().map(|row| row.into_iter().map(|(_, cell)| cell).collect());
            aligned(&Vec::from_iter(self.has_headings.then_some(headings).into_iter().chain(rows)))
        };
        Vec::from_iter(groups.iter().map(draw)).join("\n")
    }

    fn cells(&self, one: &Stored, names_kind: bool) -> Vec<(&'static str, String)> {
        let (kind, name) = (one.name.kind, &one.name.name);
        let number = |pointer| one.number(pointer).to_string();
        let fill = |&(heading, fill): &Column| (heading, fill(&one.object));
        let mut cells = Vec::new();
        if self.has_namespaces && kind.is_namespaced() {
            cells.push(("NAMESPACE", one.name.namespace.clone()));
        }
        cells.push((
            "NAME",
            if names_kind { kind.resource().object_name(name) } else { name.into() },
        ));
        match kind {
            Kind::Lease => cells.push(("HOLDER", one.text("/spec/holderIdentity").into())),
            Kind::ReplicaSet => cells.extend([
                ("DESIRED", number("/spec/replicas")),
                ("CURRENT", number("/status/replicas")),
                ("READY", number("/status/readyReplicas")),
            ]),
            _ => cells.extend(k8s::columns(kind.resource()).iter().map(fill)),
        }
        let node = cells.pop_if(|(heading, _)| *heading == "NODE");
        let created = k8s::time::parse(one.text("/metadata/creationTimestamp"));
        cells.push(("AGE", created.map(|(then, _)| age(self.now - then)).unwrap_or_default()));
        if let Some(node) = node.filter(|_| self.is_wide) {
            cells.extend([("IP", one.text("/status/podIP").into()), node]);
        }
        let shown = |cell: String| match &*cell {
            "" => "<none>".into(),
            text => text.replace(char::is_control, " "),
        };
        cells.into_iter().map(|(heading, cell)| (heading, shown(cell))).collect()
    }
}

fn aligned(rows: &[Vec<String>]) -> String {
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let widths = Vec::from_iter((0..rows[0].len()).filter_map(width));
    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}"));
        Vec::from_iter(cells).join("   ").trim_end().to_owned() + "\n"
    };
    rows.iter().map(line).collect()
}

fn age(seconds: i64) -> String {
    match seconds.max(0) {
        seconds @ ..120 => format!("{seconds}s"),
        120..600 if seconds % 60 > 0 => format!("{}m{}s", seconds / 60, seconds % 60),
        120..10_800 => format!("{}m", seconds / 60),
        10_800..172_800 => format!("{}h", seconds / 3600),
        _ => format!("{}d", seconds / 86_400),
    }
}
