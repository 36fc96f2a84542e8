// Asks the user for a name and the team's key, and exchanges them for an invitation.

const dialog = /** @type {HTMLDialogElement} */ (document.querySelector('dialog'));
const form = /** @type {HTMLFormElement} */ (dialog.querySelector('form'));

export const userName = () => localStorage.getItem('user') ?? 'Somebody';

/** @returns {Promise<string>} the link of an invitation */
export function logIn() {
  dialog.show();
  return new Promise((resolve) => {
    form.onsubmit = async (event) => {
      event.preventDefault();
      const [user, key] = [form.user.value.trim(), form.key.value.trim()];
      form.error.value = '';
      try {
        const body = JSON.stringify({ user, key });
        const response = await fetch('/invitation', { method: 'POST', body });
        const text = await response.text();
        if (!response.ok) throw new Error(text);
        localStorage.setItem('user', user);
        form.reset();
        dialog.close();
        resolve(text);
      } catch (error) {
        form.error.value = `You cannot join: ${Object(error).message}`;
      }
    };
  });
}
