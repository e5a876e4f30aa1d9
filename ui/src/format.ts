// Numbers and times as people read them.

export const num = (n: number) => n.toLocaleString('en-US', { maximumFractionDigits: 0 }).replaceAll(',', '\u202f');

export function rate(n: number): string {
  return n >= 10 || n === 0 ? num(Math.round(n)) : n.toFixed(n >= 1 ? 1 : 2);
}

export const percent = (share: number) => `${(share * 100).toFixed(1)} %`;

export function micros(us: number): string {
  if (us >= 1e6) return `${(us / 1e6).toFixed(1)} s`;
  return us >= 1000 ? `${(us / 1000).toFixed(us >= 10_000 ? 0 : 1)} ms` : `${us.toFixed(us < 10 ? 1 : 0)} µs`;
}

export const millis = (ms: number) => (ms < 1 ? `${ms.toFixed(2)} ms` : `${ms.toFixed(1)} ms`);

export function octets(n: number): string {
  return n >= 1e6 ? `${(n / 1e6).toFixed(1)} MB` : n >= 1e3 ? `${(n / 1e3).toFixed(1)} kB` : `${n} bytes`;
}

/** A duration of the API's, as `12.4ms`. Its largest value stands for unknown. */
export const spaced = (text: string) => /^\d{6,}h/.test(text) ? 'unknown' : text.replace(/\.\d+(?=ms|µs)/, '').replace(/(\d)([a-zµ]+)$/, '$1 $2');

/** How long ago: `12 s`, `4 min`, `18 h`, `12 d`. */
export function age(time: string | Date | null | undefined, now = Date.now()): string {
  if (!time) return '';
  const seconds = Math.max(0, Math.floor((now - new Date(time).getTime()) / 1000));
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  return seconds < 48 * 3600 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86_400)} d`;
}

/** By the browser's clock, with the date if it is another one. */
export function clock(time: string | Date): string {
  const when = new Date(time);
  const two = (n: number) => String(n).padStart(2, '0');
  const day = when.toDateString() === new Date().toDateString() ? '' : `${when.getFullYear()}-${two(when.getMonth() + 1)}-${two(when.getDate())} `;
  return `${day}${two(when.getHours())}:${two(when.getMinutes())}:${two(when.getSeconds())}`;
}

/** `1 instance`, `3 instances`. */
export const count = (n: number, one: string, many = `${one}s`) => `${num(n)} ${n === 1 ? one : many}`;

/** A term of a filter, such as `tag:"two words"`. */
export const term = (key: string, value: string) => `${key && `${key}:`}${/[\s"]/.test(value) ? `"${value.replace(/["\\]/g, '\\$&')}"` : value}`;

export const hostPort = (host: string, port: number) => (!port ? host : host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`);
