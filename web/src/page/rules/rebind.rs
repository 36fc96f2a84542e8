//! The texts of the dialog that confirms a *rebind*: giving the cluster's name to another cluster.

/// The new owner of a cluster's name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Rebind {
    /// A new cluster that is started here.
    #[default]
    New,
    /// A new cluster with the data of a backup.
    Restore,
    /// The previous cluster, whose data is still in this browser.
    Back,
    /// No cluster, until members are started again.
    Wipe,
}

/// The question to the user.
pub fn question(rebind: Rebind) -> &'static str {
    match rebind {
        Rebind::New => "Start a new cluster here?",
        Rebind::Restore => "Restore this backup?",
        Rebind::Back => "Reclaim the name?",
        Rebind::Wipe => "Wipe this cluster?",
    }
}

/// The label of the button that confirms.
pub fn button_label(rebind: Rebind) -> &'static str {
    match rebind {
        Rebind::New => "Start a new cluster",
        Rebind::Restore => "Restore it",
        Rebind::Back => "Reclaim the name",
        Rebind::Wipe => "Wipe it",
    }
}

/// Describes the consequences. `key_count` is the number of keys in the cluster, if it is known.
pub fn consequences(rebind: Rebind, cluster: &str, key_count: Option<i64>) -> String {
    let keys = match key_count {
        None => "What this browser holds of the old one".into(),
        Some(1) => "The old one has 1 key. What this browser holds of it".into(),
        Some(n) => format!("The old one has {n} keys. What this browser holds of it"),
    };
    let removed = "is removed and cannot be recovered; export it first if you may need it. \
         Another browser that holds a part of it cannot run it under this name any more.";
    match rebind {
        Rebind::New => format!(
            "The name “{cluster}” goes to a new, empty cluster whose members run in this browser. \
             {keys} {removed}"
        ),
        Rebind::Restore => format!(
            "The name “{cluster}” goes to a new cluster, whose members run in this browser and \
             begin with the backup: keys, history, leases and users. {keys} {removed}"
        ),
        Rebind::Wipe => format!(
            "All members of “{cluster}” in this browser stop, and the name is free. {keys} \
             {removed}"
        ),
        Rebind::Back => format!(
            "The name “{cluster}” goes back to the cluster that this browser holds, and its \
             members start here. The cluster that has the name now is not removed where it is, \
             but cannot run under this name any more."
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_data_that_would_be_lost_is_counted() {
        let text = consequences(Rebind::Wipe, "default", Some(1));
        assert!(text.contains("“default”") && text.contains("has 1 key."), "{text}");
        let text = consequences(Rebind::New, "default", Some(12));
        assert!(text.contains("has 12 keys. ") && text.contains("export it first"), "{text}");
        assert!(!consequences(Rebind::New, "default", None).contains("keys"));
    }

    #[test]
    fn a_return_to_the_old_cluster_removes_nothing() {
        let text = consequences(Rebind::Back, "default", Some(3));
        assert!(text.contains("not removed") && !text.contains("keys"), "{text}");
    }
}
