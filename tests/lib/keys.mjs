// The ways to the parts of the section Keys that are not always in front.

/** Goes back to the tree, if another pane covers it. */
export async function showTree({ page }) {
  await page.locator('.keys').waitFor();
  if (await page.locator('.browse').isVisible()) return;
  await page.getByRole('button', { name: 'Back', exact: true }).click();
}

/** Begins a new key, unless the fields of the editor are in front. */
export async function showFields({ page }) {
  await page.locator('.keys').waitFor();
  if (await page.locator('#value').isVisible()) return;
  const discard = (dialog) => dialog.accept();
  page.on('dialog', discard);
  await page.locator('.filters .plus').dispatchEvent('click');
  page.off('dialog', discard);
}

/** Sets the filter `prefix`, `revision` or `serializable`. */
export async function filter(tab, name, value) {
  await showTree(tab);
  const closed = tab.page.getByRole('button', { name: 'Filters', pressed: false });
  if (await closed.isVisible()) await closed.click();
  const field = tab.page.locator(`#${name}`);
  await (typeof value === 'boolean' ? field.setChecked(value) : field.fill(value));
}
