//! The state of the Lab's page: a simulated cluster, and the moment that is shown.
//!
//! ```text
//!           simulated so far
//!  0 ├───────────────●───────┤ - - - ─►  time, in virtual ms
//!                    at      end         playing beyond the end continues the simulation
//! ```

use kvorum_web::learn::rules::lesson::Facts;
use kvorum_web::parts::{Order, wait_until};
use kvorum_web::parts::{now_ms, prefers_reduced_motion};
use leptos::prelude::*;
use wasm_bindgen::JsValue;

use crate::format::{DEFAULT_SPEED, SPEEDS};
use crate::lab::Lab;
use crate::recording::{Event, View};
use crate::script::Script;

/// The maximum number of simulation steps per animation frame, which take a few milliseconds.
const STEPS_PER_FRAME: u64 = 500;

/// The cap on the real time between two animation frames. A hidden tab gets no frames, and would
/// otherwise jump ahead when it is shown again.
const MAX_FRAME_MS: f64 = 100.0;

/// Plays a simulation. Copies share the same state.
#[derive(Clone, Copy)]
pub(super) struct Player {
    lab: StoredValue<Option<Lab>, LocalStorage>,
    /// The error in the script, if there is one.
    pub(super) script_error: RwSignal<Option<String>>,
    /// The moment that is shown, in virtual ms.
    pub(super) at: RwSignal<f64>,
    /// The time up to which the cluster is simulated.
    pub(super) end: RwSignal<f64>,
    pub(super) playing: RwSignal<bool>,
    /// The speed, as an index of [`SPEEDS`].
    pub(super) speed: RwSignal<usize>,
    pub(super) view: RwSignal<View>,
    pub(super) events: RwSignal<Vec<Event>>,
    /// Whether an invariant was violated, which ends the run.
    pub(super) is_over: RwSignal<bool>,
    /// The reason why the last action was refused.
    pub(super) action_error: RwSignal<Option<String>>,
    /// The title and the time of the moment to which the opened link points, if any.
    pub(super) shared: RwSignal<Option<(String, u64)>>,
    /// The number of times that the user has asked for the causes of an event.
    pub(super) whys: RwSignal<u32>,
    /// The moment at which to pause.
    pause_at: StoredValue<Option<f64>>,
    /// The script before each action, for undo.
    pub(super) undo_stack: RwSignal<Vec<String>>,
    /// The time at which the pending animation frame was requested, if there is one.
    frame_requested_at: StoredValue<Option<f64>>,
}

impl Player {
    /// Shows a script.
    pub(super) fn open(script: &str) -> Self {
        let player = Self {
            lab: StoredValue::new_local(None),
            script_error: RwSignal::default(),
            at: RwSignal::default(),
            end: RwSignal::default(),
            playing: RwSignal::default(),
            speed: RwSignal::new(DEFAULT_SPEED),
            view: RwSignal::default(),
            events: RwSignal::default(),
            is_over: RwSignal::default(),
            action_error: RwSignal::default(),
            shared: RwSignal::default(),
            whys: RwSignal::default(),
            pause_at: StoredValue::default(),
            undo_stack: RwSignal::default(),
            frame_requested_at: StoredValue::default(),
        };
        player.open_link(script);
        // Without a script the simulation plays at once, so that visitors see a cluster start.
        player.playing.set(script.is_empty() && !prefers_reduced_motion());
        player
    }

    /// Shows the script of a link.
    pub(super) fn open_link(self, script: &str) {
        self.load(script);
        let link = self.with_lab(|lab| (lab.title().to_owned(), lab.at()));
        self.shared.set(link.filter(|(_, at)| *at > 0));
    }

    /// Replaces the cluster by a new one, and plays it.
    pub(super) fn start_anew(self, script: &str) {
        self.undo_stack.update(Vec::clear);
        self.open_link(script);
        self.playing.set(true);
    }

    /// Carries out an order of a lesson. A step begins again with its script, which says all.
    pub(super) async fn carry_out(self, order: Order) -> Result<String, String> {
        if let Order::Arrange(script) = order {
            self.undo_stack.update(Vec::clear);
            self.playing.set(false);
            self.shared.set(None);
            self.load(&script);
            let is_drawn = || self.frame_requested_at.get_value().is_none();
            wait_until("the simulation", || is_drawn() || self.playing.get()).await?;
        }
        Ok(String::new())
    }

    /// Plays from the beginning up to the shared moment.
    pub(super) fn watch_shared(self) {
        let Some((_, at)) = self.shared.get_untracked() else { return };
        self.seek(0.0);
        self.pause_at.set_value(Some(at as f64));
        self.playing.set(true);
    }

    pub(super) fn load(self, script: &str) {
        match Script::parse(script) {
            Ok(script) => {
                let lab = Lab::new(script);
                let at = lab.at();
                self.lab.set_value(Some(lab));
                self.script_error.set(None);
                self.action_error.set(None);
                self.events.update(Vec::clear);
                self.seek(at as f64);
            }
            Err(error) => self.script_error.set(Some(error)),
        }
    }

    pub(super) fn seek(self, at: f64) {
        self.at.set(at.max(0.0));
        self.pause_at.set_value(None);
        self.request_frame();
    }

    pub(super) fn toggle(self) {
        self.playing.update(|playing| *playing = !*playing);
        self.request_frame();
    }

    /// Moves to the next or the previous moment with an event.
    pub(super) fn step(self, ahead: bool) {
        self.playing.set(false);
        let at = self.at.get_untracked();
        let to = self.with_lab(|lab| if ahead { lab.next(at) } else { lab.previous(at) });
        if let Some(to) = to {
            self.seek(to as f64);
        }
    }

    /// Applies an action at this moment. The simulation after it is discarded.
    pub(super) fn act(self, action: &str) {
        let at = self.at.get_untracked();
        let Some(before) = self.script() else { return };
        match self.with_lab(|lab| lab.act(at as u64, action)) {
            Some(Err(error)) => self.action_error.set(Some(error)),
            _ => {
                self.action_error.set(None);
                self.undo_stack.update(|stack| stack.push(before));
                self.events.update(Vec::clear);
                self.request_frame();
            }
        }
    }

    /// Undoes the last action, by returning to the previous script.
    pub(super) fn undo(self) {
        let last = self.undo_stack.try_update(Vec::pop).flatten();
        if let Some(script) = last {
            self.playing.set(false);
            self.load(&script);
        }
    }

    /// Returns the URL of this moment, and puts it in the address bar.
    pub(super) fn share_url(self) -> Option<String> {
        // A link names whole milliseconds, so its author gets to see that moment, too.
        self.seek(self.at.get_untracked().floor());
        let script = self.script()?;
        let location = window().location();
        let (origin, path) = (location.origin().ok()?, location.pathname().ok()?);
        let address = format!("{origin}{path}?lab#{script}");
        let history = window().history().ok()?;
        // Ignore an error: browsers refuse after about a hundred calls in quick succession, and the
        // URL can still be copied.
        let _ = history.replace_state_with_url(&JsValue::NULL, "", Some(&address));
        Some(address)
    }

    /// The number of events up to the moment that is shown. It is a memo, so that views update when
    /// the count changes, not on every animation frame.
    pub(super) fn event_count(self) -> Memo<usize> {
        Memo::new(move |_| {
            let at = self.at.get();
            self.events.with(|events| events.partition_point(|event| event.at as f64 <= at))
        })
    }

    /// The name of the rule that is broken at the moment that is shown. Tracks that moment.
    pub(super) fn broken_rule(self) -> &'static str {
        let at = self.at.get() as u64;
        self.with_lab(|lab| lab.script(at).broken_rule(at)).flatten().unwrap_or("nothing")
    }

    /// The facts for lessons at the moment that is shown. Tracks what is drawn.
    pub(super) fn facts(self) -> Facts {
        self.view.track();
        let mut facts = self.with_lab(|lab| lab.facts(self.at.get_untracked())).unwrap_or_default();
        facts.set("whys", self.whys.get());
        facts
    }

    /// The title for links.
    pub(super) fn title(self) -> String {
        self.with_lab(|lab| lab.title().to_owned()).unwrap_or_default()
    }

    pub(super) fn set_title(self, title: &str) {
        self.with_lab(|lab| lab.set_title(title));
    }

    /// The script that leads to this moment.
    fn script(self) -> Option<String> {
        let at = self.at.get_untracked() as u64;
        self.with_lab(|lab| lab.script(at).to_string())
    }

    /// Calls `f` with the simulation, if there is one.
    fn with_lab<T>(self, f: impl FnOnce(&mut Lab) -> T) -> Option<T> {
        self.lab.try_update_value(|lab| lab.as_mut().map(f)).flatten()
    }

    /// Requests an animation frame, unless one is pending. `draw` requests more while the
    /// simulation plays or catches up.
    fn request_frame(self) {
        if self.frame_requested_at.get_value().is_none() {
            self.frame_requested_at.set_value(Some(now_ms()));
            request_animation_frame(move || self.draw());
        }
    }

    fn draw(self) {
        let now = now_ms();
        let elapsed =
            self.frame_requested_at.get_value().map_or(0.0, |last| (now - last).min(MAX_FRAME_MS));
        self.frame_requested_at.set_value(None);
        let mut at = self.at.get_untracked();
        if self.playing.get_untracked() {
            at += elapsed * SPEEDS[self.speed.get_untracked()];
            if let Some(pause) = self.pause_at.get_value().filter(|pause| *pause <= at) {
                at = pause;
                self.pause_at.set_value(None);
                self.playing.set(false);
            }
        }
        let Some(done) = self.with_lab(|lab| lab.advance(at as u64, STEPS_PER_FRAME)) else {
            return;
        };
        if !done {
            // The simulation has not reached this moment, and continues in the next frame.
            return self.request_frame();
        }
        let Some((end, is_over)) = self.with_lab(|lab| (lab.now() as f64, lab.is_over())) else {
            return;
        };
        // The simulation has ended before this moment: an invariant was violated, or the maximum
        // length is reached.
        if at >= end + 1.0 {
            at = end;
            self.playing.set(false);
        }
        self.show(at, end, is_over);
        if self.playing.get_untracked() {
            self.request_frame();
        }
    }

    fn show(self, at: f64, end: f64, is_over: bool) {
        self.at.set(at);
        if self.end.get_untracked() != end {
            self.end.set(end);
        }
        if self.is_over.get_untracked() != is_over {
            self.is_over.set(is_over);
        }
        let old_count = self.events.with_untracked(Vec::len);
        let new = self.with_lab(|lab| lab.events().get(old_count..).unwrap_or_default().to_vec());
        if let Some(new) = new.filter(|new| !new.is_empty()) {
            self.events.update(|events| events.extend(new));
        }
        if let Some(view) = self.with_lab(|lab| lab.view(at)) {
            self.view.set(view);
        }
    }
}
