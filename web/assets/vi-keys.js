// The few keys of vi that a manifest needs: i, Esc, :wq and :q!. Arrows and the mouse work as in
// any field, and so does the keyboard of a phone, which sends no keys.

const NORMAL = 'i types · arrows move · :wq saves and quits · :q! discards';
const INSERT = '-- INSERT -- Esc ends';

/**
 * Gives a field the modes of vi, and returns its status line.
 * @param {HTMLTextAreaElement} field
 * @param {{ write: (quits: boolean) => void, quit: () => void, isWritten: () => boolean }} actions
 */
export function addViKeys(field, { write, quit, isWritten }) {
  const line = Object.assign(document.createElement('p'), { className: 'mono', role: 'status' });
  /** @type {'normal' | 'insert' | 'command' | 'unknown'} */
  let mode = 'normal';
  let command = '';

  /** @param {typeof mode} next @param {string} text */
  const enter = (next, text) => {
    mode = next;
    line.textContent = text;
  };

  const run = () => {
    enter('normal', NORMAL);
    if (/^:(wq?|x)!?$/.test(command)) write(!/^:w!?$/.test(command));
    else if (command === ':q!' || (command === ':q' && isWritten())) quit();
    else if (command === ':q') enter('normal', 'No write since last change (add ! to override)');
    else enter('normal', `${command} is not known here. ${NORMAL}`);
  };

  /** @param {string} key */
  const editCommand = (key) => {
    if (key === 'Enter') return run();
    command = key === 'Backspace' ? command.slice(0, -1) : command + (key.length === 1 ? key : '');
    return command ? enter('command', command) : enter('normal', NORMAL);
  };

  /** @param {string} key */
  const handleNormal = (key) => {
    const { selectionEnd: at, value } = field;
    const lineEnd = `${value}\n`.indexOf('\n', at);
    const insertAt = new Map([
      ['i', at],
      ['a', Math.min(at + 1, lineEnd)],
      ['A', lineEnd],
    ]).get(key);
    if (insertAt !== undefined) {
      field.setSelectionRange(insertAt, insertAt);
      enter('insert', INSERT);
    } else if (key === ':') {
      command = key;
      enter('command', command);
    } else {
      // What follows may be the command's argument, whose letters are no commands.
      enter('unknown', `${key} is not known here. Press Esc.`);
    }
  };

  field.addEventListener('keydown', (event) => {
    const { key } = event;
    const isEdit = key.length === 1 || ['Enter', 'Backspace', 'Delete'].includes(key);
    if (key === 'Escape' || (key === '[' && event.ctrlKey)) enter('normal', NORMAL);
    if (mode === 'insert' || !isEdit || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    if (mode === 'command') editCommand(key);
    else if (mode === 'normal') handleNormal(key);
  });
  enter('normal', NORMAL);
  return line;
}
