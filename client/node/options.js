// JavaScript would ignore a misspelled option, and the program would run with the default.
'use strict';

/** @param {string} what @param {unknown} given @param {string[]} names */
function checkKeys(what, given, names) {
  if (typeof given !== 'object' || given === null || Array.isArray(given)) {
    throw new TypeError(`${what} must be an object with any of ${names.join(', ')}`);
  }
  const unknown = Object.keys(given).find((key) => !names.includes(key));
  if (unknown !== undefined) throw new TypeError(`unknown key "${unknown}" in ${what}; expected ${names.join(', ')}`);
}

/** @param {import('pharos-client').CommonOptions} options @param {string[]} names Besides the common ones. */
function checkOptions(options, names) {
  checkKeys('the options', options, ['agents', 'onError', ...names]);
  checkKeys('agents', options.agents ?? {}, ['addresses', 'token', 'tls']);
}

module.exports = { checkKeys, checkOptions };
