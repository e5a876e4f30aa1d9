// The field of the bar: something with a dot is asked of DNS first, all else is looked for.
import { useEffect, useRef, useState } from 'preact/hooks';
import { agent } from './agent';
import { dcOf, request, url } from './api';
import { Mark } from './parts';
import { go, to } from './route';
import type { Found } from './shapes';
import { nameOf, served } from './words';
import type { JSX } from 'preact';

interface Option {
  group: string;
  href: string;
  left: JSX.Element;
  right?: JSX.Element;
}

function options(dc: string, text: string, found: Found | null): Option[] {
  const asks = (name: string): Option => ({ group: 'DNS lookup', href: to(dc, ['ask'], { name }), left: <span class="mono">{name}</span> });
  const own = text.includes('.') || text.includes(':');
  const results: Option[] = [];
  // A pasted address is most likely meant to find what has it.
  const isAddress = /^[\d.]+$|:/.test(text);
  if (own && !isAddress) results.push(asks(text));
  for (const service of found?.Services ?? []) {
    results.push({
      group: 'Services', href: to(dc, ['services', service.Name]), left: <><Mark state={served(service) === 0 ? 'critical' : served(service) < service.Registered ? 'warning' : 'passing'} /><span class="line">{service.Name}</span></>,
      right: <span class={served(service) ? 'quiet' : 'bad'}>{served(service)} of {service.Registered}</span>,
    });
  }
  for (const node of found?.Nodes ?? []) results.push({ group: 'Nodes', href: to(dc, ['nodes', node.Name]), left: <span class="line">{node.Name}</span>, right: <span class="quiet">{node.Address}</span> });
  for (const instance of found?.Instances ?? []) {
    results.push({ group: 'Instances', href: to(dc, ['services', instance.Service, 'instances', instance.Node, instance.ID]), left: <><Mark state={instance.State} /><span class="line">{instance.ID}</span></>, right: <span class="quiet">{instance.Node}</span> });
  }
  if (own && isAddress) results.push(asks(text));
  if (!own) results.push(asks(nameOf(found?.Services[0]?.Name ?? text, dc)));
  return results;
}

export function Finder({ dc }: { dc: string }) {
  const [text, setText] = useState(''), [found, setFound] = useState<Found | null>(null), [open, setOpen] = useState(false), [at, setAt] = useState(0), [error, setError] = useState('');
  const field = useRef<HTMLInputElement>(null);
  useEffect(() => {
    if (!text) return setFound(null);
    const abort = new AbortController();
    const timer = setTimeout(() => {
      request(url('v1/ui/find', { q: text, limit: 5, dc: dcOf(dc), stale: '1' }), { signal: abort.signal, seconds: 8 })
        .then(async ({ content }) => { setFound(JSON.parse(await content.text()) as Found); setError(''); setAt(0); })
        .catch((failure: Error) => { if (!abort.signal.aborted) { setFound(null); setError(failure.message); } });
    }, 120);
    return () => { clearTimeout(timer); abort.abort(); };
  }, [text, dc]);
  const shown = open && text ? options(dc, text, found) : [];
  const lead = (option: Option | undefined) => {
    if (!option) return;
    setOpen(false);
    setText('');
    field.current?.blur();
    go(option.href);
  };
  const onKey = (event: KeyboardEvent) => {
    if (event.key === 'ArrowDown' || event.key === 'ArrowUp') {
      event.preventDefault();
      setAt((at + (event.key === 'ArrowDown' ? 1 : -1) + shown.length) % Math.max(1, shown.length));
    } else if (event.key === 'Escape') {
      setOpen(false);
      field.current?.blur();
    }
  };
  const hint = 'Find a service, node, address or DNS name';
  return (
    <form class="find" role="search" aria-label="Global search" onSubmit={(event) => { event.preventDefault(); lead(shown[at]); }}>
      <input ref={field} data-key="/" aria-label={hint} placeholder={hint} value={text} spellcheck={false} autocomplete="off" autocapitalize="off" role="combobox" aria-autocomplete="list" aria-expanded={shown.length > 0} aria-controls="found" aria-activedescendant={shown.length ? `found-${at}` : undefined}
        onInput={(event) => { setText(event.currentTarget.value.trim()); setOpen(true); }} onFocus={(event) => { event.currentTarget.select(); setOpen(true); }} onBlur={() => setTimeout(() => setOpen(document.activeElement === field.current), 150)} onKeyDown={onKey} />
      <kbd>/</kbd>
      <div id="found" class={shown.length ? 'found' : 'none'} role="listbox" aria-label={`Search results from ${agent.Node}`}>
        {error && shown.length > 0 && <span class="head bad" role="presentation">Search failed. {error}</span>}
        {shown.map((option, i) => (
          <>
            {option.group !== shown[i - 1]?.group && <span class="head" role="presentation">{option.group}</span>}
            <a role="option" id={`found-${i}`} aria-selected={i === at} tabIndex={-1} href={option.href} onClick={(event) => { event.preventDefault(); lead(option); }} onMouseEnter={() => setAt(i)}><span>{option.left}</span>{option.right}</a>
          </>
        ))}
      </div>
    </form>
  );
}
