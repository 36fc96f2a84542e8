// The form with which a page asks for a login.

/** Logs in, once the page asks for it. */
export async function logIn(tab, user, password) {
  await tab.page.getByLabel('User', { exact: true }).fill(user);
  await tab.page.getByLabel('Password', { exact: true }).fill(password);
  await tab.page.getByRole('button', { name: 'Log in' }).click();
  await tab.says('[data-field=user]', new RegExp(user));
}
