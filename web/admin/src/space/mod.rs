//! The section *Space*: what fills the store, as a treemap and as lists.

mod measure;

use kvorum_web::keys::rules::link;
use kvorum_web::page::rules::section::keys_address;
use kvorum_web::shared::rules::bytes::readable_key;
use kvorum_web::shared::rules::text::{self, size};
use leptos::prelude::*;
use usage::{Entry, Report, Use};

use self::measure::Measure;
pub(crate) use self::measure::TOP;
use crate::page::PageHandle;
use crate::rules::treemap::{Rect, layout};

/// The treemap in its own units. It is stretched to its place.
const MAP: Rect = Rect { x: 0.0, y: 0.0, width: 130.0, height: 100.0 };
/// A prefix shows its parts if both of its sides are at least this long.
const DIVIDED_SIDE: f64 = 14.0;

type List = (&'static str, fn(&Report) -> &Vec<Entry>);

const NAMESPACES: &str = "Namespaces";
const LISTS: [List; 6] = [
    ("Prefixes", |report| &report.prefixes),
    ("Largest keys", |report| &report.largest_keys),
    ("Rewritten keys", |report| &report.rewritten_keys),
    ("Rewritten prefixes", |report| &report.rewritten_prefixes),
    ("Kinds", |report| &report.kinds),
    (NAMESPACES, |report| &report.namespaces),
];

#[component]
pub(crate) fn Space(page: PageHandle) -> impl IntoView {
    let measure = Measure::new(page);
    let report = measure.report;
    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        measure.start(true);
    };
    let map = move || {
        report.with(|report| report.as_ref().map(|all| tiles(&all.prefixes, all.total, MAP, 0)))
    };
    let is_empty = move || report.with(|r| r.as_ref().is_none_or(|r| r.prefixes.is_empty()));
    view! {
        <section class="panel space">
            <header>
                <h2 tabindex="-1">"Space"</h2>
                <form class="inline-form" on:submit=submit>
                    <label class="inline">
                        "Prefix to measure "
                        <input type="text" placeholder="all keys" autocomplete="off"
                            spellcheck="false" autocapitalize="off" bind:value=measure.prefix/>
                    </label>
                    <button type="submit">"Measure"</button>
                </form>
            </header>
            <p class="summary" role="status" data-field="usage">
                {move || measure.progress.get().or_else(|| report.read().as_ref().map(summary))}
            </p>
            <p class="error" role="alert">{measure.error}</p>
            <div class="map-and-lists" hidden=is_empty>
                <figure>
                    // The lists say the same, for keyboards and screen readers.
                    <div class="treemap" aria-hidden="true">{map}</div>
                    <figcaption class="soft">
                        <i class="newest"></i> "newest versions " <i class="older"></i>
                        "old versions, which a compaction removes"
                    </figcaption>
                </figure>
                <Lists measure/>
            </div>
        </section>
    }
}

fn summary(report: &Report) -> String {
    let Use { keys, live_bytes, old_versions, old_bytes, .. } = report.total;
    let old = format!("{} of old versions ({})", size(old_bytes), text::number(old_versions));
    let old = match report.compact_revision {
        None => ". Old versions are unknown, as you may not read all keys".into(),
        Some(0) => format!(", and {old}. The history was never compacted"),
        Some(compacted) => format!(", and {old} since the compaction at {compacted}"),
    };
    format!("Revision {} has {} in {}{old}.", report.revision, size(live_bytes), text::keys(keys))
}

fn address(entry: &Entry) -> String {
    if entry.is_key { link::to(&entry.name, None) } else { keys_address(&entry.prefix, b"") }
}

/// Draws entries into `outer`, and a tile for the rest of `total`. `skipped` is the length of the
/// prefix that the outer tile shows.
fn tiles(entries: &[Entry], total: Use, outer: Rect, skipped: usize) -> AnyView {
    let mut sizes: Vec<u64> = entries.iter().map(|entry| entry.space.bytes()).collect();
    let rest = total.bytes() - sizes.iter().sum::<u64>();
    sizes.extend(Some(rest).filter(|rest| *rest > 0));
    let rects = layout(&sizes, outer);
    let tile = |(entry, rect): (&Entry, &Rect)| {
        let Use { live_bytes, old_bytes, .. } = entry.space;
        let (name, [live, old]) =
            (readable_key(&entry.name).text, [live_bytes, old_bytes].map(size));
        let title = format!("{name}\n{live} newest, {old} old, {}", text::keys(entry.space.keys));
        let is_divided = !entry.parts.is_empty() && rect.width.min(rect.height) >= DIVIDED_SIDE;
        let parts = is_divided.then(|| tiles(&entry.parts, entry.space, *rect, entry.name.len()));
        let own = Some(&entry.name[skipped..]).filter(|own| !own.is_empty()).unwrap_or(&entry.name);
        let style = tile_style(*rect, outer, old_bytes, entry.space.bytes());
        view! {
            <div class="tile" class:divided=is_divided style=style>
                <a href=address(entry) title=title tabindex="-1">
                    <b>{readable_key(own).text}</b>
                    " " {size(entry.space.bytes())}
                </a>
                {parts.map(|parts| view! { <div class="parts">{parts}</div> })}
            </div>
        }
    };
    let others = rects.get(entries.len()).map(|rect| {
        let listed = entries.iter().map(|entry| entry.space.old_bytes).sum();
        let style = tile_style(*rect, outer, total.old_bytes.saturating_sub(listed), rest);
        view! { <div class="tile others" style=style>"others " {size(rest)}</div> }
    });
    (entries.iter().zip(&rects).map(tile).collect_view(), others).into_any()
}

/// The place of a tile, and the share of it that is hatched as old versions.
fn tile_style(rect: Rect, outer: Rect, old_bytes: u64, bytes: u64) -> String {
    format!("{};--old:{:.1}%", rect.style(outer), 100.0 * old_bytes as f64 / bytes as f64)
}

#[component]
fn Lists(measure: Measure) -> impl IntoView {
    let (report, chosen) = (measure.report, RwSignal::new(0));
    let is_empty =
        move |list: usize| report.with(|r| r.as_ref().is_none_or(|r| LISTS[list].1(r).is_empty()));
    let shown = move || if is_empty(chosen.get()) { 0 } else { chosen.get() };
    let button = move |list: usize| {
        view! {
            <button type="button" hidden=move || is_empty(list) on:click=move |_| chosen.set(list)
                aria-pressed=move || (shown() == list).to_string()>
                {LISTS[list].0}
            </button>
        }
    };
    let rows = move || {
        let (report, (list, entries)) = (report.get()?, LISTS[shown()]);
        let knows_old = report.compact_revision.is_some();
        Some(
            entries(&report)
                .iter()
                .map(|entry| row(measure, list, entry, knows_old))
                .collect_view(),
        )
    };
    view! {
        <div class="lists">
            <div class="actions">{(0..LISTS.len()).map(button).collect_view()}</div>
            <div class="rows">
                <table>
                    <thead>
                        <tr>
                            <th>"Name"</th><th>"Newest"</th><th>"Old"</th><th>"Keys"</th>
                            <th>"Rewrites"</th>
                        </tr>
                    </thead>
                    <tbody>{rows}</tbody>
                </table>
            </div>
        </div>
    }
}

fn row(measure: Measure, list: &str, entry: &Entry, knows_old: bool) -> impl IntoView + use<> {
    let (name, space) = (readable_key(&entry.name).text, entry.space);
    let href = match list {
        NAMESPACES => keys_address(&entry.prefix, format!("/{name}/").as_bytes()),
        _ => address(entry),
    };
    let prefix = String::from_utf8(entry.prefix.clone()).ok();
    let inside = prefix.filter(|_| !entry.is_key && list != NAMESPACES).map(|prefix| {
        let look = move |_| {
            measure.prefix.set(prefix.clone());
            measure.start(false);
        };
        view! {
            <button type="button" class="plain" on:click=look>
                "inside" <span class="unseen">" " {name.clone()}</span>
            </button>
        }
    });
    view! {
        <tr>
            <th scope="row"><a class="mono" href=href>{name}</a> " " {inside}</th>
            <td>{size(space.live_bytes)}</td>
            <td>{if knows_old { size(space.old_bytes) } else { "unknown".into() }}</td>
            <td>{text::number(space.keys)}</td>
            <td>{text::number(space.rewrites)}</td>
        </tr>
    }
}
