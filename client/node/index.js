// index.d.ts documents the interface.
'use strict';
try {
  require('node:os');
} catch (cause) {
  throw new Error('pharos-client needs require(), which this bundle lacks. Run esbuild with --platform=node, and either ' +
    '--format=cjs or --banner:js="import{createRequire}from\'module\';const require=createRequire(import.meta.url);"', { cause });
}
const { xdsBootstrap } = require('./agents');
const { PharosError } = require('./error');
const { Registration } = require('./registration');
const { Watcher } = require('./watcher');

/** @satisfies {typeof import('pharos-client')} */ ({ PharosError, Registration, Watcher, xdsBootstrap });
module.exports = { PharosError, Registration, Watcher, xdsBootstrap };
