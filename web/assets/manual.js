// Adds a Run button to each etcdctl command in the manual. It runs the command in an embedded
// terminal, against the cluster in this browser.

// A line with a single command. The terminal does not support pipes and other shell operators.
const COMMAND = /^(?:kvorum ctl|etcdctl|etcdutl) [^|<>&;$\\]+$/;
const COMMENT = /\s+#.*$/;
const POLL_INTERVAL_MS = 50;

/** @type {HTMLIFrameElement | undefined} */
let frame;

/** Returns the terminal, which is loaded with the first command. */
async function terminal() {
  if (!frame) {
    frame = document.createElement('iframe');
    frame.className = 'terminal';
    frame.title = 'Terminal';
    frame.src = '../?terminal';
    document.body.append(frame);
  }
  for (;;) {
    const element = frame.contentDocument?.querySelector('kvorum-terminal');
    // The element is ready once it has an input field.
    if (element?.querySelector('input, textarea')) return element;
    await new Promise((resume) => setTimeout(resume, POLL_INTERVAL_MS));
  }
}

/**
 * A button that runs a command.
 * @param {string} command
 */
function runButton(command) {
  const button = document.createElement('button');
  button.type = 'button';
  button.textContent = 'Run';
  button.setAttribute('aria-label', `Run ${command}`);
  button.addEventListener('click', async () => {
    const line = command.replace(/^kvorum ctl/, 'etcdctl');
    (await terminal()).setAttribute('run', line);
  });
  return button;
}

for (const code of document.querySelectorAll('pre code')) {
  const lines = (code.textContent ?? '').split(/(?<=\n)/);
  code.replaceChildren(
    ...lines.flatMap((line) => {
      const command = line.trimEnd().replace(COMMENT, '');
      return COMMAND.test(command) ? [runButton(command), line] : [line];
    }),
  );
}
