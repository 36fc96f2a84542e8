//! What `kvorum test` prints after its command.

use std::fs;
use std::path::PathBuf;

use super::say;
use crate::testing::Summary;
use crate::testing::plan::{self, Plans};

pub(super) struct Report<'a> {
    /// Each cluster with its name. The shared one is the first, and has none.
    pub(super) summaries: Vec<(String, Summary)>,
    pub(super) plans: Option<&'a Plans>,
    pub(super) has_failed: bool,
    pub(super) record: Option<PathBuf>,
}

impl Report<'_> {
    pub(super) fn print(&self) {
        let of = |name: &str| if name.is_empty() { String::new() } else { format!("{name}: ") };
        for (name, Summary { timeline, .. }) in &self.summaries {
            if !timeline.is_empty() && (self.plans.is_some() || self.has_failed) {
                let title = "faults, and the errors that clients were given";
                say(&format!("{}{title}:\n{timeline}", of(name)));
            }
        }
        for (name, Summary { suspicions, .. }) in &self.summaries {
            if !suspicions.is_empty() {
                say(&format!("{}suspicions, from the traffic alone:\n{suspicions}", of(name)));
            }
        }
        if let Some(plans) = self.plans {
            self.print_chaos(plans);
        }
    }

    fn print_chaos(&self, plans: &Plans) {
        let any = |holds: fn(&Summary) -> bool| self.summaries.iter().any(|(_, one)| holds(one));
        if !any(|summary| summary.has_client) {
            return say("no client has made a request, so there was no fault. Do the tests use \
                 ETCD_ENDPOINTS or KVORUM_CLUSTERS? Was their result cached (go test -count=1)?\n");
        }
        let shown =
            |name: &str| if name.is_empty() { "the shared cluster" } else { name }.to_owned();
        if let Plans::Recorded(recorded) = plans {
            for (name, steps) in recorded {
                let own = self.summaries.iter().find(|(own, one)| own == name && one.has_client);
                let (name, all) = (shown(name), steps.len());
                match own.map(|(_, summary)| summary.steps.len()) {
                    None => {
                        say(&format!(
                            "the faults for {name} were not replayed: it has had no client\n"
                        ));
                    }
                    Some(done) if done < all => {
                        say(&format!("{name} has ended after {done} of its {all} faults\n"));
                    }
                    Some(_) => {}
                }
            }
        }
        for (name, Summary { steps, misses, .. }) in &self.summaries {
            // A seed draws some faults in vain, which is no news unless they are all.
            let is_news = |count| count >= steps.len() || matches!(plans, Plans::Recorded(_));
            if let Some((count, first)) = misses.as_ref().filter(|(count, _)| is_news(*count)) {
                say(&format!("faults without effect in {}: {count}. {first}\n", shown(name)));
            }
        }
        if !any(|summary| !summary.steps.is_empty()) {
            return say(
                "the clients have ended before the first fault, or their clusters are too \
                 small for the chosen ones\n",
            );
        }
        let Plans::Seeded { seed, .. } = plans else { return };
        if self.has_failed {
            self.leave_record(*seed);
        }
        say(&format!("--chaos --seed {seed} repeats these faults\n"));
    }

    fn leave_record(&self, seed: u64) {
        let steps = self.summaries.iter().map(|(name, summary)| (&**name, &*summary.steps));
        let path = self.record.clone().unwrap_or_else(|| format!("kvorum-chaos-{seed}.txt").into());
        let (text, shown) = (plan::file(steps), path.display());
        say(&match fs::write(&path, &text) {
            Ok(()) => format!("the faults are in a file that you can edit: --replay {shown}\n"),
            Err(error) => format!("cannot write {shown}: {error}. It would be:\n{text}"),
        });
    }
}
