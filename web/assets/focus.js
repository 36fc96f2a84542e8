// Keeps the keyboard's focus in its place: when the focused element is removed or hidden, the focus
// moves to the first control of what was around it.

const CONTROLS = 'a[href], button, input, select, textarea, [tabindex]';
/** The page moves the focus itself within this time, if it knows a better place. */
const DELAY_MS = 40;

/** The focused element and its ancestors. @type {Element[]} */
let path = [];
let usesKeyboard = false;
let isScheduled = false;
/** The element that holds the focus until a control appears in it. @type {Element | undefined} */
let holder;

/** @param {Element} element */
const isShown = (element) => element.getClientRects().length > 0;

function restore() {
  isScheduled = false;
  const focused = document.activeElement;
  const isKept = isShown(path[0]) || (focused && focused !== document.body && isShown(focused));
  if (isKept && focused !== holder) return;
  const around = /** @type {HTMLElement | undefined} */ (path.find(isShown));
  if (!around) return;
  const control = [...around.querySelectorAll(CONTROLS)].find(isShown);
  holder = control ? undefined : around;
  if (!control) around.tabIndex = -1;
  /** @type {HTMLElement} */ (control ?? around).focus();
}

addEventListener(
  'keydown',
  () => {
    usesKeyboard = true;
  },
  true,
);
addEventListener(
  'pointerdown',
  () => {
    usesKeyboard = false;
  },
  true,
);
// All sections scroll in the same element.
addEventListener('hashchange', () => document.querySelector('.workspace > main')?.scrollTo(0, 0));
addEventListener('focusin', (event) => {
  path = event.composedPath().filter((target) => target instanceof Element);
});
new MutationObserver(() => {
  if (!usesKeyboard || isScheduled || path.length === 0) return;
  isScheduled = true;
  setTimeout(restore, DELAY_MS);
}).observe(document.body, {
  subtree: true,
  childList: true,
  attributeFilter: ['hidden', 'data-front'],
});
