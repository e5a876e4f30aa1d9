// The methods of proto/discovery.proto. They come from a module and not from a file, so that a bundler includes them.
'use strict';
const loader = require('@grpc/proto-loader');

const definition = loader.fromJSON(/** @type {object} */ (require('./discovery.json')), { longs: String, defaults: true });

/** @param {string} service @param {string} name @returns {loader.MethodDefinition<any, any>} */
function method(service, name) {
  return /** @type {loader.ServiceDefinition} */ (definition[`pharos.discovery.v1.${service}`])[name];
}

/** In the order of their numbers, which start at 1. @type {import('pharos-client').Health[]} */
const HEALTHS = ['passing', 'warning', 'critical'];

/** Takes the name of a service, and returns whether it is SERVING. @type {import('./call').Method} */
const HEALTH_CHECK = {
  path: '/grpc.health.v1.Health/Check',
  requestStream: false,
  requestSerialize: (service) => Buffer.from([0x0a, service.length, ...Buffer.from(service)]),
  responseDeserialize: (bytes) => bytes.equals(Buffer.from([0x08, 0x01])),
};

module.exports = { HEALTH_CHECK, HEALTHS, HOLD: method('Registration', 'Hold'), WATCH: method('Discovery', 'Watch') };
