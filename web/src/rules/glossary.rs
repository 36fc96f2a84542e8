//! A glossary of terms for students.

/// The terms in the singular, with their explanations.
const TERMS: &[(&str, &str)] = &[
    (
        "applied",
        "A committed entry is applied when a member has changed its store by it. Reads see what is \
         applied.",
    ),
    (
        "candidate",
        "A member that has not heard from a leader for too long. It asks the others for their \
        votes.",
    ),
    (
        "committed",
        "An entry is committed once a majority of the members has it on disk. From then on no \
        crash of a minority can undo it.",
    ),
    (
        "compaction",
        "Drops old versions of keys up to a revision. What is newer stays, and so does the newest \
         version of each key.",
    ),
    (
        "election",
        "How a new leader is found: a candidate raises the term and asks for votes. Each member \
        votes once in a term, so a majority can choose only one.",
    ),
    ("entry", "One command in the log, with its index and the term in which a leader wrote it."),
    ("follower", "A member that takes entries from the leader and passes writes on to it."),
    (
        "heartbeat",
        "A short message by which the leader says that it is alive. Followers that miss it for too \
         long start an election.",
    ),
    (
        "index",
        "The place of an entry in the log, counted from 1. The same index holds the same entry on \
         every member, once it is committed.",
    ),
    ("leader", "The one member that may add entries to the log. There is at most one in a term."),
    (
        "lease",
        "A time to live that keys can hang on. Unless its owner renews it, it ends, and its keys \
        are deleted.",
    ),
    (
        "linearizable",
        "Such a read sees every write that was confirmed before it began. The member that answers \
         asks the leader first, so it needs a quorum.",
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
        "The members that must agree before anything counts: a majority. 3 members can lose 1, 5 \
        can lose 2.",
    ),
    (
        "revision",
        "Counts the changes of the whole store. Every write gets the next one, whatever its key.",
    ),
    (
        "serializable",
        "Such a read is answered by one member from what it has. It is quick and works without a \
         quorum, and may be behind.",
    ),
    (
        "synced",
        "An entry is synced when it is on disk for certain. A crash loses only what is not.",
    ),
    (
        "term",
        "Raft's count of elections. Whoever meets a higher term knows that its own leader is out \
        of date.",
    ),
    (
        "transaction",
        "Compares, then does one of two lists of things, all at one revision. Nobody sees half of \
        it.",
    ),
    ("version", "Counts the changes of one key since it was created. A deleted key has none."),
    ("vote", "A member gives it to one candidate in each term, and syncs that before it answers."),
    (
        "watch",
        "Tells every change of some keys in order, from a revision on, even if the connection is \
        lost in between.",
    ),
];

/// The explanation of a term, if there is one.
pub fn meaning(word: &str) -> Option<&'static str> {
    let at = TERMS.binary_search_by(|(known, _)| (*known).cmp(word)).ok()?;
    Some(TERMS[at].1)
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
