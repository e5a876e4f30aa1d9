// The field of the bar: something with a dot is asked of DNS first, all else is looked for.
import { useEffect, useRef, useState } from 'preact/hooks';
import { agent } from './agent';
import { dcOf, request, url } from './api';
import { num } from './format';
import { Mark } from './parts';
import { go, to } from './route';
import type { Found } from './shapes';
import { nameOf, served } from './words';
import type { JSX } from 'preact';

interface Option {
  group: string;
  href?: string; // Without one, it lists all results.
  left: JSX.Element;
  right?: JSX.Element;
}

// Whether the text is a DNS name. A pasted address is most likely meant to find what has it.
const isName = (text: string) => text.includes('.') && !/^[\d.]+$|:/.test(text);

const foundFirst = 5, foundMax = 1000; // Of each kind.

function options(dc: string, text: string, limit: number, found?: Found): Option[] {
  const asks = (name: string): Option => ({ group: 'DNS lookup', href: to(dc, ['ask'], { name }), left: <span class="mono">{name}</span> });
  const own = text.includes('.') || text.includes(':');
  const results: Option[] = [];
  if (isName(text)) results.push(asks(text));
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
  const more = (found?.Total ?? 0) - results.filter((option) => option.group !== 'DNS lookup').length;
  if (more > 0) results.push({ group: results.at(-1)?.group ?? '', left: <span class="quiet">{num(more)} more{limit === foundMax && '; type more to narrow the search'}</span> });
  if (own && !isName(text)) results.push(asks(text));
  if (!own) results.push(asks(nameOf(found?.Services[0]?.Name ?? text, dc)));
  return results;
}

export function Finder({ dc }: { dc: string }) {
  const [text, setText] = useState(''), [limit, setLimit] = useState(foundFirst), [open, setOpen] = useState(false), [at, setAt] = useState(0);
  const [answer, setAnswer] = useState<{ question: string; found?: Found; error?: string }>(), [entered, setEntered] = useState(false);
  const field = useRef<HTMLInputElement>(null), question = `${dc} ${text}`;
  useEffect(() => {
    if (!text) return setAnswer(undefined);
    const abort = new AbortController();
    const timer = setTimeout(() => {
      request(url('v1/ui/find', { q: text, limit, dc: dcOf(dc), stale: '1' }), { signal: abort.signal, seconds: 8 })
        .then(async ({ content }) => ({ found: JSON.parse(await content.text()) as Found }))
        .catch((failure: Error) => ({ error: failure.message }))
        .then((result) => !abort.signal.aborted && setAnswer({ question, ...result }), () => {});
    }, 120);
    return () => { clearTimeout(timer); abort.abort(); };
  }, [question, limit]);
  // The results for earlier text are neither shown nor used.
  const current = answer?.question === question ? answer : undefined, error = current?.error;
  const shown = open && text ? options(dc, text, limit, current?.found) : [];
  const lead = (option: Option | undefined) => {
    if (!option?.href) {
      field.current?.focus();
      return setLimit(foundMax);
    }
    setOpen(false);
    setText('');
    field.current?.blur();
    go(option.href);
  };
  // Enter waits for the results, unless it means a DNS lookup whatever they are.
  useEffect(() => {
    if (!entered || !(current || (isName(text) && !at))) return;
    setEntered(false);
    if (shown[at] && (!error || isName(text))) lead(shown[at]);
  }, [entered, current]);
  useEffect(() => document.querySelector(`#found-${at}`)?.scrollIntoView({ block: 'nearest' }), [at]);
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
    <form class="find" role="search" aria-label="Global search" onSubmit={(event) => { event.preventDefault(); setEntered(true); }}>
      <input ref={field} data-key="/" aria-label={hint} placeholder={hint} value={text} spellcheck={false} autocomplete="off" autocapitalize="off" role="combobox" aria-autocomplete="list" aria-expanded={shown.length > 0} aria-controls="found" aria-activedescendant={shown.length ? `found-${at}` : undefined}
        onInput={(event) => { setText(event.currentTarget.value.trim()); setOpen(true); setAt(0); setLimit(foundFirst); setEntered(false); }} onFocus={(event) => { event.currentTarget.select(); setOpen(true); }} onBlur={() => setTimeout(() => setOpen(document.activeElement === field.current), 150)} onKeyDown={onKey} />
      <kbd>/</kbd>
      <div id="found" class={shown.length ? 'found' : 'none'} role="listbox" aria-label={`Search results from ${agent.Node}`}>
        {error && shown.length > 0 && <span class="head bad" role="presentation">Search failed. {error}</span>}
        {shown.map((option, i) => (
          <>
            {option.group !== shown[i - 1]?.group && <span class="head" role="presentation">{option.group}</span>}
            <a role="option" id={`found-${i}`} aria-selected={i === at} tabIndex={-1} href={option.href} onClick={(event) => { event.preventDefault(); lead(option); }} onMouseMove={() => setAt(i)}><span>{option.left}</span>{option.right}</a>
          </>
        ))}
      </div>
    </form>
  );
}
