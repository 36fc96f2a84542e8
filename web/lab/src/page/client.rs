//! The form that sends puts and gets to a member of the simulated cluster.

use leptos::ev::SubmitEvent;
use leptos::prelude::*;

use super::player;
use kvorum_web::cluster::rules::scene::Role;
use kvorum_web::keys::rules::link::escaped;
use kvorum_web::parts::Part;

#[component]
pub(super) fn Client(picked: RwSignal<Option<Part>>) -> impl IntoView {
    let player = player();
    let key = RwSignal::new(String::from("a"));
    let value = RwSignal::new(String::from("1"));
    let chosen = RwSignal::new(None::<String>);
    // Requests are sent to the selected member, or else to the leader.
    let member = Memo::new(move |_| {
        player.view.with(|view| {
            let members = &view.scene.members;
            let leader = members.iter().find(|member| member.role == Role::Leader);
            let chosen = members.iter().find(|it| chosen.read().as_ref() == Some(&it.name));
            let asked = chosen.or(leader).or(members.first());
            asked.map(|member| member.name.clone()).unwrap_or_default()
        })
    });
    Effect::new(move |_| {
        if let Some(Part::Member(name)) = picked.get() {
            chosen.set(Some(name));
        }
    });
    let names = Memo::new(move |_| {
        let name = |member: &kvorum_web::cluster::rules::scene::Member| member.name.clone();
        player.view.with(|view| view.scene.members.iter().map(name).collect::<Vec<_>>())
    });
    let send = move |verb: &str, rest: String| {
        player.act(&format!(
            "{verb} {} {}{rest}",
            member.get_untracked(),
            escaped(key.read_untracked().as_bytes())
        ));
    };
    let put = move |event: SubmitEvent| {
        event.prevent_default();
        send("put", format!("={}", escaped(value.read_untracked().as_bytes())));
        // Increment a numeric value, so that the user can tell consecutive puts apart.
        value.update(|value| {
            if let Ok(number) = value.parse::<u64>() {
                *value = number.saturating_add(1).to_string();
            }
        });
    };
    let option = move |name: String| {
        let selected = {
            let name = name.clone();
            move || member.get() == name
        };
        let label = format!("member {name}");
        view! { <option value=name prop:selected=selected>{label}</option> }
    };
    view! {
        <form class="client" aria-label="A client" on:submit=put>
            <label>
                "Ask"
                <select
                    id="asked"
                    on:change=move |event| chosen.set(Some(event_target_value(&event)))
                >
                    {move || names.get().into_iter().map(option).collect_view()}
                </select>
            </label>
            <label>
                "Key"
                <input
                    type="text" id="lab-key" size="6" maxlength="64" required autocapitalize="off"
                    bind:value=key
                />
            </label>
            <label>
                "Value"
                <input
                    type="text" id="lab-value" size="6" maxlength="64" autocapitalize="off"
                    bind:value=value
                />
            </label>
            <button type="submit" class="primary">"Put"</button>
            <button type="button" on:click=move |_| send("get", String::new())>"Get"</button>
            <button
                type="button"
                title="The member answers from its own store, which may be stale"
                on:click=move |_| send("read", String::new())
            >
                "Get, serializable"
            </button>
        </form>
    }
}
