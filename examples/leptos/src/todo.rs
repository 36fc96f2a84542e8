//! The items of the list, and their changes. Each item is one key:
//!
//! ```text
//! todos/TIME-RANDOM   "[ ] buy milk", or "[x] buy milk" when it is done
//! ```

use js_sys::{Date, Math};

use crate::kvorum::{Client, Condition, Error, KeyValue, Operation};

pub(crate) const PREFIX: &str = "todos/";
const OPEN: &str = "[ ] ";
const DONE: &str = "[x] ";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Todo {
    pub(crate) key: String,
    pub(crate) text: String,
    pub(crate) is_done: bool,
    /// The revision at which the item was last written; 0 for a new one.
    mod_revision: u64,
}

impl Todo {
    pub(crate) fn new(text: &str) -> Self {
        // Keys are sorted, so the time keeps the items in the order of their creation.
        let key = format!("{PREFIX}{}-{:08x}", Date::now(), (Math::random() * 4e9) as u32);
        Self { key, text: text.to_owned(), ..Self::default() }
    }

    pub(crate) fn toggled(self) -> Self {
        Self { is_done: !self.is_done, ..self }
    }

    fn value(&self) -> String {
        format!("{}{}", if self.is_done { DONE } else { OPEN }, self.text)
    }
}

impl From<KeyValue> for Todo {
    /// A value without a mark, which another program may have written, is an open item.
    fn from(KeyValue { key, value, mod_revision }: KeyValue) -> Self {
        let text = value.strip_prefix(DONE).or(value.strip_prefix(OPEN)).unwrap_or(&value);
        Self { key, text: text.to_owned(), is_done: value.starts_with(DONE), mod_revision }
    }
}

/// A write to the list. It is safe to repeat one whose outcome is unknown.
#[derive(Clone)]
pub(crate) enum Change {
    Save(Todo),
    Delete(Todo),
}

impl Change {
    pub(crate) fn key(&self) -> &str {
        let (Self::Save(todo) | Self::Delete(todo)) = self;
        &todo.key
    }

    pub(crate) async fn apply(self, client: &Client) -> Result<(), Failure> {
        let (Todo { text, .. }, verb, outcome) = match &self {
            Self::Save(todo) => (todo, "saved", save(client, todo).await),
            Self::Delete(todo) => (todo, "deleted", client.delete(&todo.key).await.map(|()| true)),
        };
        let message = match &outcome {
            Ok(true) => return Ok(()),
            Ok(false) => format!("“{text}” was changed or deleted elsewhere."),
            Err(error) if error.not_applied => format!("“{text}” was not {verb}: {error}"),
            Err(error) => format!("“{text}” may not have been {verb}: {error}"),
        };
        Err(Failure { change: self, message, can_retry: outcome.is_err() })
    }
}

/// A change that has failed, or whose outcome is unknown.
#[derive(Clone)]
pub(crate) struct Failure {
    pub(crate) change: Change,
    /// A sentence for the user.
    pub(crate) message: String,
    /// False after a conflict, which a retry would only meet again.
    pub(crate) can_retry: bool,
}

/// Writes an item, unless its key has changed since the item was read. Returns whether it is saved.
async fn save(client: &Client, todo: &Todo) -> Result<bool, Error> {
    let (key, value) = (todo.key.as_str(), todo.value());
    let is_unchanged = Condition { key, mod_revision: todo.mod_revision };
    if client.txn(&[is_unchanged], &[Operation::Put(key, &value)]).await? {
        return Ok(true);
    }
    // The key may have been changed by an earlier attempt of this write, whose answer was lost.
    Ok(client.get(key).await?.is_some_and(|stored| stored.value == value))
}
