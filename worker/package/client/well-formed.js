// Refuses text that UTF-8 cannot represent. An encoder would store U+FFFD in its place.

/// <reference lib="es2024.string" />

/** @param {string} text a key or a value */
export function wellFormed(text) {
  // Browsers from before 2024 may lack the method, which is faster.
  if (text.isWellFormed?.() ?? !/[\ud800-\udfff]/u.test(text)) return text;
  throw new TypeError(
    'a key or a value has half of a surrogate pair, as when slice() cuts an emoji: ' +
      'call toWellFormed() on it',
  );
}
