//! The sections of the page, and their addresses: `#/keys`, or `#/keys&prefix=app/`.

use crate::keys::rules::link;

/// A view that fills the page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Section {
    /// The drawing and the cards of the members.
    Cluster,
    /// The other view of the cluster: the members' figures, and what an operator does to them.
    Health,
    /// The list of keys, and the editor.
    Keys,
    /// What fills the store.
    Space,
    /// Users, roles and permissions.
    Access,
    /// Backups, imports and the like.
    Data,
    /// The list of lessons.
    Learn,
}

use Section::{Access, Cluster, Data, Health, Keys, Learn, Space};

impl Section {
    /// The sections of the navigation, in their order.
    pub const LISTED: [Self; 6] = [Cluster, Keys, Space, Access, Data, Learn];

    /// The name that users see.
    pub fn title(self) -> &'static str {
        ["Cluster", "Health", "Keys", "Space", "Access", "Data", "Learn"][self as usize]
    }

    /// The name in addresses and in the style sheets.
    pub fn name(self) -> String {
        self.title().to_ascii_lowercase()
    }

    /// The fragment of its address.
    pub fn address(self) -> String {
        format!("#/{}", self.name())
    }

    /// The section that a fragment names. A link to a key leads to the keys.
    pub fn of(hash: &str) -> Option<Self> {
        let address = hash.split('&').next()?;
        let named = Self::LISTED.into_iter().chain([Health]).find(|s| s.address() == address);
        named.or_else(|| link::read(hash).map(|_| Keys))
    }
}

/// The fragment that lists the keys with a prefix that also contain a text.
pub fn keys_address(prefix: &[u8], search: &[u8]) -> String {
    let search =
        if search.is_empty() { "".into() } else { format!("&search={}", link::escaped(search)) };
    format!("#/keys&prefix={}{search}", link::escaped(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_lead_to_their_sections() {
        for section in Section::LISTED.into_iter().chain([Health]) {
            assert_eq!(Section::of(&section.address()), Some(section));
        }
        assert_eq!(Section::of("#key=a&revision=2"), Some(Keys));
        assert_eq!([Section::of(""), Section::of("#join=00"), Section::of("#/x")], [None; 3]);
        let address = keys_address("a&search=ä".as_bytes(), b"/b/");
        assert_eq!(Section::of(&address), Some(Keys));
        let filters = link::Filters::read(&address).expect("the address has filters");
        assert_eq!([filters.prefix, filters.search], ["a&search=ä", "/b/"]);
    }
}
