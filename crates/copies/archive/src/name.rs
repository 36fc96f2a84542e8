//! The names of an archive's objects, which sort by revision. An object holds either recent
//! changes, or one piece of a *full state* (a copy of the whole store, split into several objects).

use std::fmt::{self, Display, Formatter};

use crate::part::Part;

/// The name of an object in a cluster's archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Name {
    /// An object with the changes of consecutive revisions.
    Changes(ChangesName),
    /// The piece of a full state that begins after the given revision.
    Piece(StateName, i64),
    /// The end marker of a full state. It is written last, completes the state, and has no rows.
    End(StateName, EndMarker),
}

/// The name of an object with changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChangesName {
    /// The object holds the changes after this revision.
    pub after: i64,
    /// Numbers the objects that begin after the same revision. There are several if only leases,
    /// users or roles changed, which does not advance the revision. Numbers may be skipped.
    pub number: u32,
}

impl ChangesName {
    /// The name of the next object, given that this object holds `part`.
    #[must_use]
    pub fn following(self, part: &Part) -> Self {
        match part.revision > self.after {
            true => Self { after: part.revision, number: 0 },
            false => Self { number: self.number.saturating_add(1), ..self },
        }
    }

    /// The number before this one, for [`Part::previous`]; `None` for the first of its revision.
    #[must_use]
    pub fn previous_number(self) -> Option<u32> {
        self.number.checked_sub(1)
    }
}

/// The name of a full state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct StateName {
    /// The last revision in the state.
    pub revision: i64,
    /// Keeps names unique if two members write a state of the same revision at once.
    pub random: u32,
}

/// The metadata in the name of a full state's end marker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EndMarker {
    /// When the state was read, in milliseconds since 1970.
    pub time_ms: u64,
    /// Whether changes before the state are missing from the archive.
    pub after_gap: bool,
}

const CHANGES: &str = "changes";
const STATES: &str = "states";

impl Display for StateName {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{STATES}/{:019}-{:08x}", self.revision, self.random)
    }
}

impl Display for Name {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Changes(ChangesName { after, number }) => {
                write!(f, "{CHANGES}/{after:019}-{number:06}")
            }
            Self::Piece(state, after) => write!(f, "{state}/{after:019}"),
            Self::End(state, EndMarker { time_ms, after_gap: false }) => {
                write!(f, "{state}/end-{time_ms}")
            }
            Self::End(state, EndMarker { time_ms, after_gap: true }) => {
                write!(f, "{state}/end-{time_ms}-after-gap")
            }
        }
    }
}

impl Name {
    /// Parses a name; `None` if it is not a valid object name.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (kind, rest) = text.split_once('/')?;
        let name = match kind {
            CHANGES => {
                let (after, number) = rest.split_once('-')?;
                let (after, number) = (after.parse().ok()?, number.parse().ok()?);
                Self::Changes(ChangesName { after, number })
            }
            STATES => {
                let (state, object) = rest.split_once('/')?;
                let (revision, random) = state.split_once('-')?;
                let random = u32::from_str_radix(random, 16).ok()?;
                let state = StateName { revision: revision.parse().ok()?, random };
                match object.strip_prefix("end-") {
                    None => Self::Piece(state, object.parse().ok()?),
                    Some(time) => {
                        let after_gap = time.ends_with("-after-gap");
                        let time_ms = time.trim_end_matches("-after-gap").parse().ok()?;
                        Self::End(state, EndMarker { time_ms, after_gap })
                    }
                }
            }
            _ => return None,
        };
        // Reject non-canonical forms, such as numbers without padding: they name other objects.
        (name.to_string() == text).then_some(name)
    }
}

/// A sorted listing of a cluster's archive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Catalog {
    /// The complete full states, oldest first.
    pub states: Vec<(StateName, EndMarker)>,
    /// The pieces of all states, complete or not.
    pub pieces: Vec<(StateName, i64)>,
    /// The objects with changes, oldest first.
    pub changes: Vec<ChangesName>,
}

impl FromIterator<Name> for Catalog {
    fn from_iter<T: IntoIterator<Item = Name>>(names: T) -> Self {
        let mut catalog = Self::default();
        for name in names {
            match name {
                Name::Changes(changes) => catalog.changes.push(changes),
                Name::Piece(state, after) => catalog.pieces.push((state, after)),
                Name::End(state, marker) => catalog.states.push((state, marker)),
            }
        }
        catalog.states.sort_unstable_by_key(Self::order_of);
        catalog.pieces.sort_unstable();
        catalog.changes.sort_unstable();
        catalog
    }
}

impl Catalog {
    /// The key by which full states are ordered. Their times decide within one revision.
    #[must_use]
    pub fn order_of(&(state, marker): &(StateName, EndMarker)) -> (i64, u64, u32) {
        (state.revision, marker.time_ms, state.random)
    }

    /// Whether a later object begins at the same revision, and so has all rows of this one.
    #[must_use]
    pub fn has_rows_in_next(&self, name: ChangesName) -> bool {
        let next = self.changes.partition_point(|&other| other <= name);
        self.changes.get(next).is_some_and(|next| next.after == name.after)
    }

    /// The object that [`Part::previous`] names, if it is missing.
    #[must_use]
    pub fn missing_before(&self, name: ChangesName, previous: Option<u32>) -> Option<ChangesName> {
        let previous = ChangesName { number: previous?, ..name };
        self.changes.binary_search(&previous).is_err().then_some(previous)
    }

    /// The pieces of a full state, in order.
    pub fn pieces_of(&self, state: StateName) -> impl Iterator<Item = Name> {
        let first = self.pieces.partition_point(|piece| piece.0 < state);
        let pieces = self.pieces[first..].iter().take_while(move |piece| piece.0 == state);
        pieces.map(|&(state, after)| Name::Piece(state, after))
    }

    /// The pieces of a full state, and then its end marker.
    pub fn objects_of(&self, state: StateName, marker: EndMarker) -> impl Iterator<Item = Name> {
        self.pieces_of(state).chain([Name::End(state, marker)])
    }

    /// The objects of all complete states, and then those with changes.
    pub fn objects(&self) -> impl Iterator<Item = Name> {
        let states = self.states.iter().flat_map(|&(state, marker)| self.objects_of(state, marker));
        states.chain(self.changes.iter().map(|&changes| Name::Changes(changes)))
    }

    /// The objects that may hold changes after `revision`. The first may begin before it.
    #[must_use]
    pub fn changes_after(&self, revision: i64) -> &[ChangesName] {
        let later = self.changes.partition_point(|changes| changes.after <= revision);
        // Step back to the last objects that begin by `revision`: several may share that start.
        let first = later.checked_sub(1).map_or(0, |last| {
            let after = self.changes[last].after;
            self.changes.partition_point(|changes| changes.after < after)
        });
        &self.changes[first..]
    }
}
