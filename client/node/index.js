// index.d.ts documents the interface.
'use strict';
const { xdsBootstrap } = require('./agents');
const { PharosError } = require('./error');
const { Registration } = require('./registration');
const { Watcher } = require('./watcher');

/** @satisfies {typeof import('pharos-client')} */ ({ PharosError, Registration, Watcher, xdsBootstrap });
module.exports = { PharosError, Registration, Watcher, xdsBootstrap };
