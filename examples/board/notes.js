// Notes that are typed and dragged. Each keystroke and movement is a put, which `live` shows at once.
//
//   ID/text    what the note says
//   ID/place   "X Y", each in percent of the way across the wall

/** @typedef {(error: unknown) => void} Fail Shows an error to the user. */

/** @type {Record<string, number[]>} */
const ARROWS = { ArrowLeft: [-20, 0], ArrowRight: [20, 0], ArrowUp: [0, -20], ArrowDown: [0, 20] };

/** @type {(selector: string, within?: ParentNode) => any} */
const $ = (selector, within = document) => within.querySelector(selector);

/** @param {any} notes @param {Fail} fail */
export function showNotes(notes, fail) {
  const elements = new Map();
  /** @param {{ connected: boolean, pending: number }} status */
  const onStatus = ({ connected, pending }) => {
    $('#saved').textContent = !connected ? 'Reconnecting…' : pending ? 'Saving…' : 'Up to date';
  };
  /** @param {Array<{ key: string, value: string }>} kvs */
  const show = (kvs) => {
    const values = new Map(kvs.map(({ key, value }) => [key, value]));
    for (const id of new Set([...elements.keys(), ...kvs.map(({ key }) => key.split('/')[0])])) {
      const text = values.get(`${id}/text`);
      if (text === undefined) {
        elements.get(id)?.remove();
        elements.delete(id);
        continue;
      }
      if (!elements.has(id)) elements.set(id, $('#wall').appendChild(element(notes, id, fail)));
      const note = elements.get(id);
      const [x, y] = (values.get(`${id}/place`) ?? '').split(' ').map(Number);
      note.style.cssText = `--x: ${within(x)}%; --y: ${within(y)}%`;
      const field = $('textarea', note);
      if (field.value !== text) field.value = text;
      // The field cuts a longer text, which the rule would refuse as a whole.
      $('small', note).textContent =
        text.length < field.maxLength ? '' : 'Full: no more text fits.';
    }
  };
  notes.live('', { prefix: true, initial: [], onStatus }).subscribe(show, fail);
  $('#add-note').onclick = () => {
    const [id, offset] = [crypto.randomUUID().slice(0, 13), 5 + ((15 * elements.size) % 90)];
    notes.put(`${id}/place`, `${offset} ${offset}`).catch(fail);
    notes.put(`${id}/text`, '').catch(fail);
    $('textarea', elements.get(id)).focus();
  };
}

/** @param {number} percent */
const within = (percent) => Math.min(Math.max(percent || 0, 0), 100).toFixed(2);

/** @param {any} notes @param {string} id @param {Fail} fail */
function element(notes, id, fail) {
  const note = $('#note').content.firstElementChild.cloneNode(true);
  const [grip, text] = [$('.grip', note), $('textarea', note)];
  /** @param {string} part @param {string} value */
  const put = (part, value) => notes.put(`${id}/${part}`, value, { coalesce: true }).catch(fail);
  /** @param {DOMRect} from @param {number[]} pixels */
  const move = (from, [right, down]) => {
    const wall = $('#wall').getBoundingClientRect();
    const x = (from.x + right - wall.x) / (wall.width - from.width);
    const y = (from.y + down - wall.y) / (wall.height - from.height);
    put('place', `${within(100 * x)} ${within(100 * y)}`);
  };
  text.oninput = () => put('text', text.value);
  $('.remove', note).onclick = () => notes.delete(`${id}/`, { prefix: true }).catch(fail);
  grip.onkeydown = (/** @type {KeyboardEvent} */ event) => {
    if (!ARROWS[event.key]) return;
    event.preventDefault();
    move(note.getBoundingClientRect(), ARROWS[event.key]);
  };
  grip.onpointerdown = (/** @type {PointerEvent} */ start) => {
    const from = note.getBoundingClientRect();
    grip.setPointerCapture(start.pointerId);
    grip.onpointermove = grip.onpointerup = (/** @type {PointerEvent} */ event) => {
      move(from, [event.x - start.x, event.y - start.y]);
    };
  };
  grip.onlostpointercapture = () => (grip.onpointermove = grip.onpointerup = null);
  return note;
}
