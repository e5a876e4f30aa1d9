import { once } from 'node:events';
import http from 'node:http';
import { Registration } from 'pharos-client';

const stop = once(process, 'SIGTERM');
const server = http.createServer((_, response) => response.end()).listen(8080);
await once(server, 'listening');
const registration = new Registration({ service: 'orders', port: 8080 });

await stop;
await registration.close();
setTimeout(() => server.close(), 1000);
