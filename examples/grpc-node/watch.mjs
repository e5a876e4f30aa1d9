import { Watcher } from 'pharos-client';
new Watcher('orders', { onChange: console.log });
