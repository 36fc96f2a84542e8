//! The faults that wait for calls, at whichever member these arrive.

use std::collections::BTreeSet;

use api::Bytes;
use api::session::{Credentials, Request, Response};

use crate::Error;
use crate::accesses::{self, Access, Keys};
use crate::error::{Result, ensure};
use crate::failover::Leadership;

/// The answers that may wait to be lost.
const LOST_ANSWERS: usize = 1000;
/// The logins that are remembered after tokens have ended. With one more, they all end again.
const FRESH_TOKENS: usize = 100_000;
/// Replaces a token that has ended, so that the node itself refuses the request.
const ENDED_TOKEN: &str = "ended.0";

#[derive(Default)]
pub(crate) struct CallFaults {
    pub(crate) leadership: Leadership,
    lost_answers: Vec<LostAnswer>,
    /// The first of those that were disarmed before a call had met them.
    disarmed: Vec<LostAnswer>,
    /// The tokens that were issued since all have ended; `None` if they never have.
    fresh_tokens: Option<BTreeSet<String>>,
}

/// An answer that waits to be lost.
pub(crate) struct LostAnswer {
    /// The key that the call writes; `None` for any key.
    key: Option<Bytes>,
    /// Whether chaos has armed it, and not the test.
    pub(crate) is_chaos: bool,
}

impl CallFaults {
    /// Loses the answer to the next write of this key, or of any key.
    pub(crate) fn lose_answer(&mut self, key: Option<Bytes>, is_chaos: bool) -> Result<()> {
        ensure(self.lost_answers.len() < LOST_ANSWERS, Error::TooManyLostAnswers(LOST_ANSWERS))?;
        self.lost_answers.push(LostAnswer { key, is_chaos });
        Ok(())
    }

    pub(crate) fn disarm(&mut self) {
        self.disarmed.append(&mut self.lost_answers);
        self.disarmed.truncate(LOST_ANSWERS);
    }

    pub(crate) fn unfired(&self) -> Vec<String> {
        let words = |LostAnswer { key, .. }: &LostAnswer| match key {
            Some(key) => format!("lose-answer {}", Keys::new(key, b"")),
            None => "lose-next-answer".into(),
        };
        self.disarmed.iter().chain(&self.lost_answers).map(words).collect()
    }

    pub(crate) fn end_tokens(&mut self) {
        self.fresh_tokens = Some(BTreeSet::new());
    }

    pub(crate) fn check_token(&self, credentials: &mut Option<Credentials>) {
        let credentials = credentials.as_mut().filter(|credentials| !credentials.is_probe());
        if let (Some(fresh), Some(Credentials { token, .. })) = (&self.fresh_tokens, credentials)
            && !token.is_empty()
            && !fresh.contains(token)
        {
            *token = ENDED_TOKEN.into();
        }
    }

    pub(crate) fn add_token(&mut self, token: &str) {
        let Some(fresh) = &mut self.fresh_tokens else { return };
        if fresh.len() == FRESH_TOKENS {
            fresh.clear();
        }
        fresh.insert(token.into());
    }

    /// Takes the fault that loses this answer, if there is one.
    pub(crate) fn loses(&mut self, request: &Request, response: &Response) -> Option<LostAnswer> {
        if self.lost_answers.is_empty() {
            return None;
        }
        let written: Vec<Keys> =
            accesses::of(request, response).iter().filter_map(Access::written).collect();
        let is_written = |LostAnswer { key, .. }: &LostAnswer| {
            written.iter().any(|keys| key.as_ref().is_none_or(|key| keys.contains(key)))
        };
        let found = self.lost_answers.iter().position(is_written);
        found.map(|index| self.lost_answers.remove(index))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_answers_and_fresh_tokens_are_limited() {
        let mut faults = CallFaults::default();
        (0..LOST_ANSWERS).for_each(|_| faults.lose_answer(None, false).expect("below the limit"));
        faults.lose_answer(None, false).expect_err("above the limit");
        faults.disarm();
        faults.lose_answer(Some("k".into()), false).expect("below the limit");
        assert_eq!(faults.unfired()[LOST_ANSWERS - 1..], ["lose-next-answer", "lose-answer \"k\""]);
        faults.disarm();
        assert_eq!(faults.unfired().len(), LOST_ANSWERS);

        let is_valid = |faults: &CallFaults| {
            let mut credentials = Some(Credentials::token("0".into()));
            faults.check_token(&mut credentials);
            credentials.is_some_and(|credentials| credentials.token == "0")
        };
        faults.end_tokens();
        (0..FRESH_TOKENS).for_each(|number| faults.add_token(&number.to_string()));
        assert!(is_valid(&faults));
        faults.add_token("one more");
        assert!(!is_valid(&faults));
    }
}
