//! The section *Learn*, and the list of lessons.

use leptos::prelude::*;

use crate::browser::visit;
use crate::learn::rules::lesson::{Lesson, Stage};
use crate::learn::view::course::Lessons;
use crate::learn::view::lessons::{PracticeLink, prose};
use crate::page::rules::section::Section;
use crate::page::view::sections::sections;
use crate::reactive::effect;

#[component]
pub(crate) fn Learn(lessons: Lessons) -> impl IntoView {
    let sections = sections();
    effect(move || {
        if sections.shows(Section::Learn) {
            lessons.load();
        }
    });
    view! {
        <section class="panel learn">
            <h2 tabindex="-1">"Learn"</h2>
            {(!visit::is_practice()).then(|| view! { <PracticeLink lessons/> })}
            <LessonList lessons/>
            <p class="soft">
                <a href="docs/index.html" target="_blank">"The manual"</a> " has all the rest."
            </p>
        </section>
    }
}

/// All lessons, those of the Lab too, and how far the learner is.
#[component]
pub(crate) fn LessonList(lessons: Lessons) -> impl IntoView {
    let entry = move |(file, lesson): (String, Result<Lesson, String>)| match lesson {
        Ok(Lesson { title, stage, about, minutes, is_task, .. }) => {
            let is_done = lessons.finished.read().contains(&file);
            let notes = [
                minutes.map(|minutes| format!("{minutes} min")),
                (stage == Stage::Lab).then(|| "in the Lab".into()),
                is_task.then(|| "with a clock".into()),
                is_done.then(|| "done".into()),
            ];
            let notes = notes.into_iter().flatten().collect::<Vec<_>>().join(" · ");
            view! {
                <li data-done=is_done.to_string()>
                    <Opener lessons file stage class="plain">{title}</Opener>
                    <p>{prose(&about)}</p>
                    <small>{notes}</small>
                </li>
            }
            .into_any()
        }
        Err(why) => view! { <li class="error">{file} ": " {why}</li> }.into_any(),
    };
    let chapters = move || {
        let (all, mut chapters) = (lessons.all.get(), lessons.chapters.get());
        if chapters.first().is_none_or(|(_, start)| *start > 0) {
            chapters.insert(0, (String::new(), 0));
        }
        let ends = chapters.iter().skip(1).map(|(_, start)| *start).chain([all.len()]);
        let chapter = |((title, start), end): (&(String, usize), usize)| {
            let own = all.get(*start..end).unwrap_or_default().iter().cloned();
            view! {
                {(!title.is_empty()).then(|| view! { <h3 class="chapter">{title.clone()}</h3> })}
                <ol class="lesson-list">{own.map(entry).collect_view()}</ol>
            }
        };
        chapters.iter().zip(ends).map(chapter).collect_view()
    };
    let done = move || {
        let finished = lessons.finished.read();
        lessons.all.read().iter().filter(|(file, _)| finished.contains(file)).count()
    };
    let next = move || {
        let (file, Lesson { stage, .. }) = lessons.next()?;
        let number = lessons.all.read().iter().position(|(other, _)| *other == file)? + 1;
        let text = if done() == 0 {
            "Start the course".into()
        } else {
            format!("Go on with lesson {number}")
        };
        Some(view! { <Opener lessons file stage class="primary">{text}</Opener> })
    };
    view! {
        <div class="course">
            <p data-field="course">
                {move || format!("{} of {}", done(), lessons.all.read().len())}
                " lessons and tasks done. What you do to the cluster ticks off their steps."
            </p>
            {next}
        </div>
        <div class="chapters">{chapters}</div>
    }
}

/// A button that opens a lesson, or a link to the page on which it runs.
#[component]
pub(crate) fn Opener(
    lessons: Lessons,
    file: String,
    stage: Stage,
    class: &'static str,
    children: Children,
) -> impl IntoView {
    if stage == lessons.stage && (stage == Stage::Lab || visit::is_practice()) {
        let begin = move |_| lessons.begin(file.clone());
        return view! { <button type="button" class=class on:click=begin>{children()}</button> }
            .into_any();
    }
    let (name, target) = (file.trim_end_matches(".md"), visit::PRACTICE_TAB);
    let href = match stage {
        Stage::Lab => format!("?lab&lesson={}", visit::encoded(name)),
        Stage::Live => visit::practice_url(name),
    };
    view! { <a class=format!("button {class}") href=href target=target>{children()}</a> }.into_any()
}
