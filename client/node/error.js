'use strict';
const { status } = require('@grpc/grpc-js');

class PharosError extends Error {
  /** @param {status} code @param {string} details */
  constructor(code, details) {
    super(`${status[code]}: ${details}`);
    this.name = 'PharosError';
    this.code = code;
    this.details = details;
  }
}

module.exports = { PharosError };
