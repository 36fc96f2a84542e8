// Whether a write may have been applied, as `Error::may_have_been_applied` of Rust says.
// `cargo xtask fix` writes this file: do not edit it.

/** The codes which mean that a request had no effect. */
export const REFUSAL_CODES = [3, 5, 7, 8, 9, 11, 12, 16];

/** The kinds which mean that, whatever their code. */
export const REFUSAL_KINDS = ["NoMember", "Offline", "NoPasswordUser", "PasswordTooLong", "Unhealthy", "NoLeader", "LeaderChanged", "Corrupt"];

/** The kinds after which a write may have been applied, whatever their code. */
export const UNCERTAIN_KINDS = ["AppliedWithoutAnswer", "MessageTooLarge", "HistoryNotFreed"];
