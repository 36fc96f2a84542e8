//! The title of the browser tab, with its members and their roles.

use crate::shared::rules::text;

/// A member in the page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalMember {
    /// The member's name.
    pub name: String,
    /// The text for the member's state, as on its card.
    pub text: String,
    /// Whether the member is the leader.
    pub leads: bool,
}

/// The title. Browsers show only its beginning, so the part that distinguishes tabs is first.
pub fn title(cluster: &str, local: &[LocalMember]) -> String {
    let names: Vec<String> = local.iter().map(|member| member.name.clone()).collect();
    let subject = text::sentence(&text::members(&names));
    match local {
        [] => format!("{cluster} · Kvorum"),
        [one] => format!("{subject} · {} · {cluster}", one.text),
        several => format!("{subject} · {} · {cluster}", role(several)),
    }
}

/// Describes which member leads, or the states of the members if none does.
fn role(members: &[LocalMember]) -> String {
    if let Some(leader) = members.iter().find(|member| member.leads) {
        return format!("{} leads", leader.name);
    }
    let mut text: Vec<&str> = members.iter().map(|member| member.text.as_str()).collect();
    text.dedup();
    text.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(name: &str, text: &str) -> LocalMember {
        LocalMember { name: name.into(), text: text.into(), leads: text == "leader" }
    }

    #[test]
    fn a_tab_is_named_after_its_members() {
        let (one, two) = (member("1", "follower"), member("2", "leader"));
        let three = member("3", "follower");
        assert_eq!(title("lab", &[]), "lab · Kvorum");
        assert_eq!(title("lab", std::slice::from_ref(&two)), "Member 2 · leader · lab");
        let all = [one.clone(), two, three.clone()];
        assert_eq!(title("lab", &all), "Members 1, 2 and 3 · 2 leads · lab");
        assert_eq!(title("lab", &[one.clone(), three]), "Members 1 and 3 · follower · lab");
        let mixed = [one, member("3", "stopped")];
        assert_eq!(title("lab", &mixed), "Members 1 and 3 · follower, stopped · lab");
    }
}
