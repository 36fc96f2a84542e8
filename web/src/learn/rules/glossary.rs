//! A glossary of terms for students.

/// The terms in the singular, with their explanations.
const TERMS: &[(&str, &str)] = &[
    (
        "applied",
        "A member applies a committed entry by making its change to the store. Reads see only \
         applied entries.",
    ),
    (
        "candidate",
        "A member whose election timeout has expired without a message from a leader. It asks the \
         others for their votes.",
    ),
    (
        "committed",
        "An entry is committed once a majority of the members has it on disk. From then on no \
        crash of a minority can undo it.",
    ),
    (
        "compaction",
        "Drops old versions of keys up to a revision. Later versions stay, and so does the newest \
         version of each key.",
    ),
    (
        "election",
        "How a new leader is found: a candidate raises the term and asks for votes. Each member \
        votes once in a term, so a majority can choose only one.",
    ),
    ("entry", "One command in the log, with its index and the term in which a leader wrote it."),
    ("follower", "A member that receives entries from the leader and forwards writes to it."),
    (
        "heartbeat",
        "A short message that shows followers that the leader is alive. Followers that get none \
         for too long start an election.",
    ),
    (
        "index",
        "The position of an entry in the log, counted from 1. Once an entry is committed, it has \
         the same index on every member.",
    ),
    ("leader", "The one member that may add entries to the log. There is at most one in a term."),
    (
        "lease",
        "A time to live that keys can be attached to. Unless its owner renews it, it expires, and \
         its keys are deleted.",
    ),
    (
        "linearizable",
        "A linearizable read sees every write that was confirmed before it began. The member that \
         answers asks the leader first, so it needs a quorum.",
    ),
    (
        "log",
        "All writes in the order in which every member applies them. It is on disk before anything \
         is confirmed.",
    ),
    ("majority", "More than half of the members: 2 of 3, 3 of 5. Two majorities always share one."),
    ("member", "One of the processes that hold the data together. Here each is a Worker in a tab."),
    (
        "quorum",
        "The members that must agree on a write or a leader: a majority. 3 members can lose 1, 5 \
         can lose 2.",
    ),
    (
        "revision",
        "Counts the changes of the whole store. Every write gets the next one, whatever its key.",
    ),
    (
        "serializable",
        "A serializable read is answered from one member's own copy. It is fast and works without \
         a quorum, but may be stale.",
    ),
    (
        "synced",
        "An entry is synced when the disk has confirmed that it is stored. A crash loses only \
         unsynced entries.",
    ),
    (
        "term",
        "Raft's count of elections. A member that sees a higher term knows that its own leader is \
         out of date.",
    ),
    (
        "transaction",
        "Compares keys, then runs one of two lists of operations, atomically and at one revision.",
    ),
    ("version", "Counts the changes of one key since it was created. A deleted key has none."),
    ("vote", "A member votes once in each term, and syncs its vote before it answers."),
    (
        "watch",
        "Reports every change of some keys in order, from a revision on, even across reconnects.",
    ),
];

/// The explanation of a term, if there is one.
pub fn meaning(word: &str) -> Option<&'static str> {
    let index = TERMS.binary_search_by(|(known, _)| (*known).cmp(word)).ok()?;
    Some(TERMS[index].1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_term_is_found() {
        for (word, text) in TERMS {
            assert_eq!(meaning(word), Some(*text), "{word} is out of order");
        }
        assert_eq!(meaning("quora"), None);
    }
}
