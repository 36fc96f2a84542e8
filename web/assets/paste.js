// The rules for scripts that are pasted into the terminal, or that the page sends to it.

/** Matches a backslash with what it escapes, and quoted text, closed or not. */
const QUOTED = /\\.|'[^']*'?|"(?:\\.|[^"\\])*"?/gs;

/**
 * Whether a line goes on in the next one, as in a shell. Blanks after a backslash that stands alone
 * are forgiven, because web pages add them.
 * @param {string} line
 */
export function continues(line) {
  const bare = line.replace(/\s\\\s+$/, ' \\').replace(QUOTED, 'x');
  return bare.endsWith('\\') && !/(^|\s)#/.test(bare);
}

/**
 * Splits a command from the lines of its here-document, if it has one that ends with the text.
 * @param {string} text
 * @returns {{line: string, input?: string[]}}
 */
export function splitHereDocument(text) {
  const found = /^(?<line>.*) <<'(?<end>\w+)'\n(?<input>[^]*)\n\k<end>$/.exec(text)?.groups;
  return found ? { line: found.line, input: found.input.split('\n') } : { line: text };
}

/**
 * The text of a field after a paste, which replaces the selection.
 * @param {HTMLInputElement} input
 * @param {string} text
 */
export function withPaste({ value, selectionStart, selectionEnd }, text) {
  const [start, end] = [selectionStart ?? value.length, selectionEnd ?? value.length];
  return value.slice(0, start) + text + value.slice(end);
}

/**
 * Drops the pasted lines that have not run yet, and says so. They may be the input of the command
 * that has failed, as those of a transaction are, or be meant for another cluster.
 * @param {{typed: unknown[], pastedLast?: string, input: HTMLInputElement,
 *   say: (text: string, kind: string) => void}} terminal `pastedLast` is the line of a paste that
 *   waits for Enter, while the other lines run.
 */
export function dropRestOfPaste(terminal) {
  const { typed, pastedLast, input } = terminal;
  if (pastedLast === undefined) return;
  const isWaiting = pastedLast !== '' && input.value === pastedLast;
  const count = typed.splice(0).length + Number(isWaiting);
  if (isWaiting) input.value = '';
  const lines = count === 1 ? 'line was' : `${count} lines were`;
  if (count > 0) terminal.say(`The next ${lines} not run, because of that failure.\n`, 'err');
}
