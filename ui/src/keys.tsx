// Keys of one letter. They do nothing in fields, and can be turned off (WCAG 2.1.4).
import { useEffect, useState } from 'preact/hooks';
import { Dialog } from './dialog';
import { Button, copyText } from './parts';
import { go, to } from './route';

const offKey = 'pharos-keys-off';
const pages: Record<string, string> = { o: 'overview', s: 'services', n: 'nodes', k: 'kv', d: 'dns', c: 'cluster', a: 'acls' };
const list: [string, string][] = [
  ['/', 'search, or look up a DNS name'], ['g o', 'overview; s services, n nodes, k keys, d DNS, c cluster, a access'], ['j k', 'next and previous row'], ['Enter', 'open the row'], ['f', 'filter this list'],
  ['[ ]', 'previous and next page'], ['y', 'copy the name in the selected row'], ['Esc', 'close, or leave the field'], ['?', 'show this help'],
];

const rows = () => [...document.querySelectorAll<HTMLAnchorElement>('main tbody td:first-child a')];

function move(by: number): void {
  const all = rows(), now = all.indexOf(document.activeElement as HTMLAnchorElement);
  all[now < 0 ? (by > 0 ? 0 : all.length - 1) : Math.min(all.length - 1, Math.max(0, now + by))]?.focus();
}

export function Keys({ dc }: { dc: string }) {
  const [shown, setShown] = useState(false), [off, setOff] = useState(localStorage.getItem(offKey) === '1');
  useEffect(() => {
    let led = 0; // When `g` was pressed.
    const onKey = (event: KeyboardEvent) => {
      const target = event.target as HTMLElement;
      if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector('dialog[open]')) return;
      if (/^(INPUT|SELECT|TEXTAREA)$/.test(target.tagName)) {
        if (event.key === 'Escape') target.blur();
        return;
      }
      if (off && event.key !== '?') return;
      const page = pages[event.key];
      const follows = Date.now() - led < 1500;
      led = event.key === 'g' ? Date.now() : 0;
      if (page && follows) return go(to(dc, [page]));
      if (event.key === '?') setShown(true);
      else if (event.key === 'j') move(1);
      else if (event.key === 'k') move(-1);
      else if (event.key === 'y') void copyText((document.activeElement as HTMLElement | null)?.textContent ?? '');
      else if ('/f[]'.includes(event.key)) {
        const element = document.querySelector<HTMLElement>(`[data-key="${event.key}"]`);
        if (!element) return;
        event.preventDefault();
        if (element.tagName === 'INPUT') element.focus();
        else element.click();
      }
    };
    addEventListener('keydown', onKey);
    return () => removeEventListener('keydown', onKey);
  }, [dc, off]);
  if (!shown) return null;
  const toggle = () => {
    localStorage.setItem(offKey, off ? '0' : '1');
    setOff(!off);
  };
  return (
    <Dialog title="Keyboard shortcuts" onClose={() => setShown(false)}>
      <dl class="facts">{list.map(([keys, text]) => <><dt>{keys.split(' ').map((key) => <kbd>{key}</kbd>)}</dt><dd>{text}</dd></>)}</dl>
      <label class="row"><input type="checkbox" checked={!off} onChange={toggle} /> Enable single-key shortcuts</label>
      <div class="actions"><Button data-first onClick={() => setShown(false)}>Close</Button></div>
    </Dialog>
  );
}
