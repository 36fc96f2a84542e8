// The view Health of a page.

/** Presses an operation's button, reads what it means, and confirms it. */
export async function operate(tab, name, meaning) {
  await tab.page.getByRole('button', { name, exact: true }).click();
  await tab.says('.question', meaning);
  await tab.page.locator('.question').getByRole('button', { name }).click();
}
