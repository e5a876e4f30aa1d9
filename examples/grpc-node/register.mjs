import { Registration } from 'pharos-client';
const registration = new Registration({ service: 'orders', port: 8080 });
await registration.wait(); // DNS answers with it now.
