// What the terminal does for lessons, and for a page that embeds one.

/**
 * Ends a terminal's commands and its editor whenever a lesson or a task begins. A lock that is
 * left running would complete a step, and the editor would save the manifest of the last task.
 *
 * @param {HTMLElement & { endCommands(): void }} terminal
 */
export function endWorkAtNextLesson(terminal) {
  const end = () => {
    if (!terminal.isConnected) return removeEventListener('lesson-begins', end);
    terminal.endCommands();
    terminal.querySelector('kvorum-manifest')?.remove();
  };
  addEventListener('lesson-begins', end);
}

/** Whether this page may move the focus. In a frame, that scrolls the page around it. */
export const mayTakeFocus = () => window === parent || document.hasFocus();
