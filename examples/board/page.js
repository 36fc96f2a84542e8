// The board in the browser. The page keeps no state of its own: it shows these keys of its room.
//
//   board/cards/COLUMN/ID   the text of a card
//   board/notes/ID/…        the text and the place of a note: see notes.js
//   board/people/ID         exists while a page is open
//   news                    the last card that was added or moved, as the store has written it

import { connect } from 'kvorum/client';

import { showNotes } from './notes.js';

/** @typedef {{ key: string, value: string, modRevision: number }} Card */

const COLUMNS = ['todo', 'doing', 'done'];

/** @type {(selector: string, within?: ParentNode) => any} */
const $ = (selector, within = document) => within.querySelector(selector);

// An error stays until it is dismissed, because a later write that succeeds does not undo it.
$('#dismiss').onclick = () => {
  $('#error').textContent = '';
  $('#text').focus();
};

const room = new URLSearchParams(location.search).get('room');
if (room) enter(room).catch(fail);
else location.replace(`?room=${crypto.randomUUID().slice(0, 13)}${location.hash}`);
// A corrected key changes only the fragment, which loads no new page.
addEventListener('hashchange', () => location.reload());

/** @param {string} room */
async function enter(room) {
  $('#room').textContent = room;
  // The client calls this again for each new socket.
  const token = async () => {
    const headers = { Authorization: `Bearer ${location.hash.slice(1)}` };
    const response = await fetch(`/token?room=${encodeURIComponent(room)}`, { headers });
    if (response.ok) return response.text();
    const error = new Error(await response.text());
    fail(error);
    throw error;
  };
  const etcd = connect(`${location.origin}/kv`, { token, interactive: true });
  const board = etcd.namespace('board/');

  board
    // A move compares the revision of a card, which it gets only from the store.
    .live('cards/', { prefix: true, optimistic: false })
    .subscribe((cards) => show(board, cards), fail);
  board.live('people/', { prefix: true }).subscribe(({ length }) => {
    $('#people').textContent =
      length > 1 ? `${length} people here` : 'Only you. Share this page’s address.';
  }, fail);
  etcd.live('news').subscribe(([news]) => {
    $('#news').textContent = news?.value ?? '';
  }, fail);

  showNotes(board.namespace('notes/'), fail);

  const input = $('#text');
  $('form').onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    const text = input.value.trim();
    if (!text) return;
    input.value = '';
    // Keys are in order, so the time keeps cards in the order of their creation.
    const id = `${Date.now()}-${crypto.randomUUID().slice(0, 8)}`;
    board.put(`cards/todo/${id}`, text).catch((/** @type {Error} */ error) => {
      // The text returns to the field, before any that was typed since.
      input.value = `${text} ${input.value}`.trim();
      fail(error);
    });
  };
  $('fieldset').disabled = false;
  const { signal } = await board.present(`people/${crypto.randomUUID()}`, '');
  signal.addEventListener('abort', () => fail(signal.reason));
}

/**
 * @param {any} board
 * @param {readonly Card[]} cards
 */
function show(board, cards) {
  for (const [index, column] of COLUMNS.entries()) {
    const list = $(`#${column} ul`);
    const own = cards.filter(({ key }) => key.startsWith(`cards/${column}/`));
    // Unchanged cards keep their elements, and so the keyboard's focus.
    const names = own.map(({ key, modRevision }) => `${key} ${modRevision}`);
    for (const item of [...list.children]) if (!names.includes(item.dataset.name)) item.remove();
    for (const [place, card] of own.entries()) {
      if (list.children[place]?.dataset.name === names[place]) continue;
      const item = element(board, card, index);
      item.dataset.name = names[place];
      list.insertBefore(item, list.children[place] ?? null);
    }
    $(`#${column} .count`).textContent = own.length;
  }
}

/**
 * @param {any} board
 * @param {Card} card
 * @param {number} index of the card's column
 */
function element(board, card, index) {
  const item = $('template').content.firstElementChild.cloneNode(true);
  $('p', item).textContent = card.value;
  for (const [name, column] of [
    ['.back', COLUMNS[index - 1]],
    ['.on', COLUMNS[index + 1]],
  ]) {
    $(name, item).hidden = !column;
    $(name, item).onclick = () => move(board, card, column).catch(fail);
  }
  $('.delete', item).onclick = () => remove(board, card).catch(fail);
  return item;
}

/**
 * Moves a card in one transaction. If two people move it at once, one wins, and it is never doubled.
 *
 * @param {any} board
 * @param {Card} card
 * @param {string} column
 */
function move(board, { key, value, modRevision }, column) {
  return board.txn({
    if: [{ key, modRevision }],
    then: [{ delete: key }, { put: [`cards/${column}/${key.split('/').pop()}`, value] }],
  });
}

/**
 * Deletes a card in every column, because a move may not be shown yet.
 *
 * @param {any} board
 * @param {Card} card
 */
function remove(board, { key }) {
  const id = key.split('/').pop();
  return board.txn({ then: COLUMNS.map((column) => ({ delete: `cards/${column}/${id}` })) });
}

/** @param {any} error */
function fail(error) {
  $('#error').textContent = error.reason ?? error.message;
}
