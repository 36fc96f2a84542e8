//! What `kvorum test` prints after its command.

use std::fs;
use std::path::PathBuf;

use faults::{Deviation, Scheduled, Verdict};

use super::print_notice;
use crate::testing::Summary;
use crate::testing::plan::{self, Plans};

/// The clusters without a fault, and the faults that were not replayed, that the report names.
const NAMED: usize = 20;

pub(super) struct Report<'a> {
    /// Each cluster with its name. The shared one is the first, and has none.
    pub(super) summaries: Vec<(String, Summary)>,
    pub(super) plans: Option<&'a Plans>,
    pub(super) has_failed: bool,
    /// The flags that determine the faults, apart from the seed.
    pub(super) chaos_flags: String,
    pub(super) record: Option<PathBuf>,
}

impl Report<'_> {
    pub(super) fn print(&self) {
        let of = |name: &str| if name.is_empty() { String::new() } else { format!("{name}: ") };
        for (name, Summary { timeline, .. }) in &self.summaries {
            if !timeline.is_empty() && (self.plans.is_some() || self.has_failed) {
                let title = "faults, and the errors that clients were given";
                print_notice(&format!("{}{title}:\n{timeline}", of(name)));
            }
        }
        for (name, Summary { suspicions, .. }) in &self.summaries {
            if !suspicions.is_empty() {
                print_notice(&format!(
                    "{}suspicions, from the traffic alone:\n{suspicions}",
                    of(name)
                ));
            }
        }
        for (name, Summary { unfired, .. }) in &self.summaries {
            if !unfired.is_empty() {
                print_notice(&format!(
                    "{}armed, and never fired: {}\n",
                    of(name),
                    unfired.join(", ")
                ));
            }
        }
        if let Some(plans) = self.plans {
            self.print_chaos(plans);
        }
    }

    fn print_chaos(&self, plans: &Plans) {
        let any = |holds: fn(&Summary) -> bool| self.summaries.iter().any(|(_, one)| holds(one));
        if !any(|summary| summary.has_client) {
            return print_notice(
                "no client has made a request, so there was no fault. Do the tests use \
                 ETCD_ENDPOINTS or KVORUM_CLUSTERS? Was their result cached (go test -count=1)?\n",
            );
        }
        if let Plans::Recorded(recorded) = plans {
            recorded.iter().for_each(|(name, steps)| self.print_replay(name, steps));
        }
        for (name, Summary { hits, .. }) in &self.summaries {
            // A seed draws some faults in vain, which is no news unless they are all.
            let is_news = !hits.has_effect() || matches!(plans, Plans::Recorded(_));
            if let Some((count, first)) = hits.failures().filter(|_| is_news) {
                print_notice(&format!(
                    "faults without effect in {}: {count}. {first}\n",
                    shown(name)
                ));
            }
        }
        if let Plans::Seeded { is_early, .. } = plans {
            let advice = if *is_early { "" } else { ". --early reaches short tests" };
            self.print_clusters(Verdict::Missed, "no fault has hit", advice);
            let reason = ". Members do not see all that a client meets, such as a closed port";
            self.print_clusters(Verdict::Unknown, "no fault is known to have hit", reason);
        }
        if !any(|summary| !summary.steps.is_empty()) {
            let unused = match plans {
                Plans::Seeded { is_early: true, .. } => {
                    ", or they have used no lease, watch or login, for which --early waits"
                }
                _ => "",
            };
            return print_notice(&format!(
                "the clients have ended before the first fault, or their clusters are too \
                 small for the chosen ones{unused}\n"
            ));
        }
        let Plans::Seeded { seed, .. } = plans else { return };
        if self.has_failed {
            self.leave_record(*seed);
        }
        print_notice(&format!("{} --seed {seed} repeats these faults\n", self.chaos_flags));
    }

    /// Says where the replay of a cluster has departed from its recorded steps.
    fn print_replay(&self, name: &str, recorded: &[Scheduled]) {
        let own = self.summaries.iter().find(|(own, one)| own == name && one.has_client);
        let name = shown(name);
        let Some((_, Summary { steps, deviations, .. })) = own else {
            return print_notice(&format!(
                "the faults for {name} were not replayed: it has had no client\n"
            ));
        };
        for (index, deviation) in deviations.iter().take(NAMED) {
            let (step, reason) = (line(&recorded[*index]), reason(*deviation));
            print_notice(&format!("not replayed in {name}, because {reason}: {step}\n"));
        }
        if deviations.len() > NAMED {
            print_notice(&format!(
                "not replayed in {name}: {} more faults\n",
                deviations.len() - NAMED
            ));
        }
        if let Some(next) = recorded.get(steps.len()).map(line) {
            let (done, all) = (steps.len(), recorded.len());
            print_notice(&format!(
                "{name} has ended after {done} of its {all} faults; next was: {next}\n"
            ));
        }
    }

    /// Names the clusters with this verdict.
    fn print_clusters(&self, verdict: Verdict, title: &str, advice: &str) {
        let used = Vec::from_iter(self.summaries.iter().filter(|(_, one)| one.has_client));
        let found = used.iter().filter(|(_, one)| one.hits.verdict(self.has_failed) == verdict);
        let mut names = Vec::from_iter(found.map(|(name, _)| shown(name).to_owned()));
        let (count, all) = (names.len(), used.len());
        if count > NAMED {
            names.truncate(NAMED);
            names.push(format!("and {} more", count - NAMED));
        }
        if count > 0 {
            print_notice(&format!(
                "{title} {count} of {all} clusters: {}{advice}\n",
                names.join(", ")
            ));
        }
    }

    fn leave_record(&self, seed: u64) {
        let steps = self.summaries.iter().map(|(name, summary)| (&**name, &*summary.steps));
        let path = self.record.clone().unwrap_or_else(|| format!("kvorum-chaos-{seed}.txt").into());
        let (text, shown) = (plan::file(steps), path.display());
        print_notice(&match fs::write(&path, &text) {
            Ok(()) => format!("the faults are in a file that you can edit: --replay {shown}\n"),
            Err(error) => format!("cannot write {shown}: {error}. It would be:\n{text}"),
        });
    }
}

fn line(Scheduled { words, point, .. }: &Scheduled) -> String {
    format!("{words} {point}").trim_end().into()
}

fn reason(deviation: Deviation) -> &'static str {
    match deviation {
        Deviation::CallMissing => "its call has not come",
        Deviation::TooSlow => "it has taken so long that its call went first",
        Deviation::Unfinished => "the clients have ended before it struck",
        Deviation::CompactionByClock => "no call is recorded for the compaction",
        Deviation::OtherKey => "it has hit a call of another key",
        Deviation::OtherMember => "its recorded member could not get the same part",
    }
}

fn shown(name: &str) -> &str {
    if name.is_empty() { "the shared cluster" } else { name }
}
