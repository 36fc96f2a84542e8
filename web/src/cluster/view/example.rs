//! The program with which the story of the first minute ends.

use leptos::prelude::*;

use crate::browser::clipboard;
use crate::shared::view::command::CopyButton;

/// Commands for a shell that install the package, and run README's first program.
const COMMANDS: &str = "npm install ./kvorum-*.tgz
node --input-type=module <<'END'
import { open } from 'kvorum';
const etcd = await open();
await etcd.put('color', 'red');
console.log((await etcd.get('color')).kvs[0].value);
await etcd.close();
END
";

#[component]
pub(crate) fn Example() -> impl IntoView {
    view! {
        <div class="example">
            <p>
                "To run a member in your own program, "
                <a href="docs/deploy.html#building" target="_blank">"get the npm package"</a>
                ", and paste this into a shell:"
            </p>
            <pre class="mono">{COMMANDS}</pre>
            {clipboard::is_available().then(|| view! { <CopyButton text=COMMANDS.into()/> })}
        </div>
    }
}
