// Refuses text that UTF-8 cannot represent. An encoder would store U+FFFD in its place.

/// <reference lib="es2024.string" />

/** @param {string} text a key or a value */
export function wellFormed(text) {
  if (text.isWellFormed()) return text;
  throw new TypeError(
    'a key or a value has half of a surrogate pair, as when slice() cuts an emoji: ' +
      'call toWellFormed() on it',
  );
}
