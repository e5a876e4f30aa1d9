// What pages are made of.
import type { ComponentChildren, ComponentProps, JSX } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { PageOf, State } from './shapes';
import type { Read } from './live';
import { go, withQuery, type Route, read as here } from './route';
import { num } from './format';

/** The health of something by its shape; the name is for screen readers. */
export function Mark({ state, label = state, inline }: { state: State | 'left' | 'unknown'; label?: string; inline?: boolean }) {
  const inner: Record<string, JSX.Element> = {
    critical: <><circle cx="8" cy="8" r="7" fill="currentColor" /><path d="M5.4 5.4l5.2 5.2M10.6 5.4l-5.2 5.2" class="cut" /></>,
    warning: <><path d="M8 1.6l7 12.4H1z" fill="currentColor" stroke="currentColor" stroke-linejoin="round" /><path d="M8 6v4M8 11.9v.1" class="cut" /></>,
    passing: <circle cx="8" cy="8" r="3" fill="currentColor" />,
    maintenance: <path d="M5.5 4v8M10.5 4v8" stroke="currentColor" stroke-width="2.2" />,
    unknown: <path d="M5.5 6a2.5 2.5 0 1 1 2.5 2.5V10M8 12.4v.1" fill="none" stroke="currentColor" stroke-width="1.5" stroke-linecap="round" />,
    left: <circle cx="8" cy="8" r="3" fill="none" stroke="currentColor" stroke-width="1.3" />,
  };
  return <svg class={`mark ${state}${inline ? ' inline' : ''}`} viewBox="0 0 16 16" role="img" aria-label={label}>{inner[state]}</svg>;
}

/** A button that does not submit its form. */
export const Button = (props: ComponentProps<'button'>) => <button type="button" {...props} />;

/** A field for names, which the browser must not correct or complete. */
export function Input({ onValue, ...props }: ComponentProps<'input'> & { onValue: (value: string) => void }) {
  return <input spellcheck={false} autocapitalize="off" autocomplete="off" {...props} onInput={(event) => onValue(event.currentTarget.value)} />;
}

/** The finding, as a sentence, and what goes with it. */
export function Top({ path, title, actions, children }: { path?: ComponentChildren; title: ComponentChildren; actions?: ComponentChildren; children?: ComponentChildren }) {
  return (
    <div class="top">
      <div>
        {path && <div class="path">{path}</div>}
        <h1>{title}</h1>
        {children && <p>{children}</p>}
      </div>
      {actions && <div class="actions">{actions}</div>}
    </div>
  );
}

export function Section({ title, note, right, bad, children }: { title: ComponentChildren; note?: ComponentChildren; right?: ComponentChildren; bad?: boolean; children: ComponentChildren }) {
  return (
    <section>
      <div class="section-head">
        <h2>{title}</h2>
        {note && <p>{note}</p>}
        {right && <div class={`right${bad ? ' bad' : ''}`}>{right}</div>}
      </div>
      {children}
    </section>
  );
}

export interface Column {
  name: string;
  width?: string; // A class: w-8, w-12 …
  number?: boolean;
  sort?: string; // The value of `sort` that it stands for.
}

/** A table whose rows become two or three lines on a phone. */
export function Table({ columns: given, label, route, waiting, children }: { columns: (Column | string)[]; label: string; route?: Route; waiting?: boolean; children: ComponentChildren }) {
  const columns = given.map((column): Column => typeof column === 'string' ? { name: column } : column);
  const sort = route?.query.get('sort') ?? 'status';
  const table = useRef<HTMLTableElement>(null);
  // A phone shows no heads, so numbers carry theirs.
  useLayoutEffect(() => {
    for (const row of table.current?.tBodies[0]?.rows ?? []) {
      columns.forEach((column, i) => column.number && row.cells[i]?.setAttribute('data-label', column.name));
    }
  });
  return (
    <table ref={table} class={`stack${columns.some((column) => column.width) ? ' fixed' : ''}${waiting ? ' waiting' : ''}`} aria-label={label}>
      {columns.some((column) => column.width) && <colgroup>{columns.map((column) => <col class={column.width ?? ''} />)}</colgroup>}
      <thead>
        <tr>
          {columns.map((column) => !column.name ? <td /> : (
            <th scope="col" class={column.number ? 'n' : ''} aria-sort={route && column.sort === sort ? (sort === 'changed' ? 'descending' : 'ascending') : undefined}>
              {route && column.sort ? (
                <Button onClick={() => go(withQuery(route, { sort: column.sort === 'status' ? undefined : column.sort }))}>
                  {column.name}{column.sort === sort ? (sort === 'changed' ? '\u00a0↓' : '\u00a0↑') : ''}
                </Button>
              ) : column.name}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>{children}</tbody>
    </table>
  );
}

/** Rows stay where they are while somebody points at them or has the focus there; `moved` says how many others wait. */
export function useSteady<Row>(read: Read<PageOf<Row>>, keyOf: (row: Row) => string) {
  const area = useRef<HTMLDivElement>(null);
  const order = useRef<{ question?: string; keys: string[] }>({ keys: [] });
  const [, setShown] = useState(0);
  // While it loads, the rows are those of the previous filter or page, so their order must not be kept.
  const question = read.state === 'loading' ? undefined : location.search;
  const given = read.data?.Rows ?? [];
  const keys = given.map(keyOf);
  const busy = question !== undefined && order.current.question === question && !!area.current?.querySelector('tbody:hover, tbody :focus-visible, tr.opened');
  if (!busy) order.current = { question, keys };
  const known = new Map(given.map((row) => [keyOf(row), row]));
  const held = order.current.keys.filter((key) => known.has(key));
  const moved = keys.filter((key, i) => held[i] !== key).length;
  const shown = moved ? held.flatMap((key) => known.get(key) ?? []) : given;
  return {
    area, rows: shown,
    offer: moved > 0 && <p class="offer" role="status">{num(moved)} {moved === 1 ? 'row' : 'rows'} moved. <Button class="plain" onClick={() => { order.current = { question, keys }; setShown((n) => n + 1); }}>Show</Button></p>,
  };
}

export interface StateLink {
  name: string;
  status: string; // Empty: all.
  count?: number;
}

/** Words, states with their numbers, and the place in the list; all of it stands in the address. */
export function Filter<Row>({ route, hint, states, read }: { route: Route; hint: string; states: StateLink[]; read: Read<PageOf<Row>> }) {
  const asked = route.query.get('filter') ?? '';
  const [words, setWords] = useState(asked);
  const timer = useRef<ReturnType<typeof setTimeout> | undefined>(undefined);
  // The filter that this field has put in the address. Any other comes from a link or the back button.
  const sent = useRef(asked);
  useEffect(() => {
    if (asked === sent.current) return;
    clearTimeout(timer.current);
    sent.current = asked;
    setWords(asked);
  }, [asked]);
  useEffect(() => () => clearTimeout(timer.current), []);
  // The address may have changed since the last letter was typed.
  const lead = (value: string) => {
    sent.current = value;
    go(withQuery(here(), { filter: value }), true);
  };
  // A cursor belongs to the rows that are shown, so it is of no use while others are on their way.
  const turn = (after: string) => read.state !== 'loading' && words === asked && go(withQuery(route, { after }));
  const page = read.data;
  const first = page ? page.Before + (page.Rows.length ? 1 : 0) : 0;
  const status = route.query.get('status') ?? '';
  return (
    <form class="filter" role="search" aria-label="Filter this list" onSubmit={(event) => { event.preventDefault(); clearTimeout(timer.current); lead(words); }}>
      <input data-key="f" type="search" aria-label={hint} placeholder={hint} value={words} spellcheck={false} autocomplete="off"
        onInput={(event) => {
          const value = event.currentTarget.value;
          setWords(value);
          clearTimeout(timer.current);
          timer.current = setTimeout(() => lead(value), 250);
        }} />
      <div class="states">
        {states.map((state) => (
          <a href={withQuery(route, { status: state.status })} aria-current={state.status === status ? 'true' : undefined}>
            {state.name} <span>{state.count === undefined ? '' : num(state.count)}</span>
          </a>
        ))}
      </div>
      {page && (page.Next || page.Before > 0) ? (
        <div class="pager">
          <span class="second">{num(first)} to {num(page.Before + page.Rows.length)} of {num(page.Total)}</span>
          <Button data-key="[" disabled={page.Before === 0} aria-label="Previous page" onClick={() => turn(page.Previous)}>Previous</Button>
          <Button data-key="]" disabled={!page.Next} aria-label="Next page" onClick={() => turn(page.Next)}>Next</Button>
        </div>
      ) : null}
    </form>
  );
}

export function Tags({ tags }: { tags: string[] }) {
  return <>{tags.map((tag) => <span class="tag">{tag}</span>)}</>;
}

/** `a, b and 3 more`, which opens. If the agent has sent fewer than `total`, the link `rest` leads to all. */
export function Names({ names, shown = 2, total = names.length, rest }: { names: string[]; shown?: number; total?: number; rest?: string }) {
  const [isOpen, setOpen] = useState(false);
  const listed = isOpen || total <= shown + 1 ? names : names.slice(0, shown), more = `${num(total - listed.length)} more`;
  if (listed.length === total) return <span class="whole">{listed.length > 1 && `${listed.slice(0, -1).join(', ')} and `}{listed.at(-1)}</span>;
  return <span class="whole">{listed.join(', ')} and {isOpen ? <a href={rest}>{more}</a> : <Button class="plain" aria-expanded={false} onClick={() => setOpen(true)}>{more}</Button>}</span>;
}

/** Text in a list, of which only some lines show until the reader asks for more. */
export function Folded({ lines = 1, title, children }: { lines?: 1 | 3; title: string; children: ComponentChildren }) {
  const text = useRef<HTMLSpanElement>(null);
  const [isOpen, setOpen] = useState(false), [isCut, setCut] = useState(false);
  useEffect(() => {
    const element = text.current;
    if (!element) return;
    // It also reports once at the start, so new text is measured.
    const observer = new ResizeObserver(() => setCut(element.scrollHeight > element.clientHeight + 1));
    observer.observe(element);
    return () => observer.disconnect();
  }, [title]);
  return (
    <div class="fold">
      <span ref={text} class={isOpen ? 'unfolded' : `folded lines-${lines}`} title={title}>{children}</span>
      {(isCut || isOpen) && <Button class="plain" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>{isOpen ? 'less' : 'more'}</Button>}
    </div>
  );
}

/** A text to be taken to a terminal. */
export function Command({ text }: { text: string }) {
  const [label, setLabel] = useState('Copy');
  const copy = async () => {
    setLabel((await copyText(text)) ? 'Copied' : 'Copy failed');
    setTimeout(() => setLabel('Copy'), 2000);
  };
  return (
    <div class="command">
      <pre tabIndex={0}>{text}</pre>
      <Button onClick={() => void copy()} aria-label={`Copy ${text.slice(0, 60)}`}>{label}</Button>
    </div>
  );
}

/** Whether it worked. */
export async function copyText(text: string): Promise<boolean> {
  // The clipboard is there on HTTPS and on this machine only.
  if (navigator.clipboard) return navigator.clipboard.writeText(text).then(() => true, () => false);
  const area = document.createElement('textarea'), before = document.activeElement as HTMLElement | null;
  area.value = text;
  area.className = 'hidden';
  // Nothing outside a modal dialog can be selected.
  (document.querySelector('dialog[open]') ?? document.body).append(area);
  area.select();
  const copied = document.execCommand('copy');
  area.remove();
  before?.focus();
  return copied;
}

export interface Line {
  values: (number | null)[];
  tone?: 'bad' | 'faint';
}

/** A value with its last ten minutes, from zero on. */
export function Figure({ label, value, unit, also, lines, bad, tall, max, full, times }: { label: string; value: string; unit?: string; also?: string; lines: Line[]; bad?: boolean; tall?: boolean; max?: (top: number) => string; full?: number; times?: [string, string] }) {
  const known = lines.flatMap((line) => line.values).filter((n): n is number => n !== null);
  const highest = full ?? Math.max(...known, 0), top = full ?? (highest * 1.08 || 1);
  const path = (values: (number | null)[]) => {
    let text = '', down = false;
    values.forEach((value, i) => {
      if (value === null) {
        down = false;
        return;
      }
      text += `${down ? 'L' : 'M'}${((i / Math.max(1, values.length - 1)) * 100).toFixed(2)} ${(100 - (value / top) * 100).toFixed(1)}`;
      down = true;
    });
    return text;
  };
  return (
    <figure>
      <figcaption>{label}</figcaption>
      <div class={`value${bad ? ' bad' : ''}`}>{value}{unit && <small> {unit}</small>}</div>
      <div class="also">{also}</div>
      {known.length > 1 ? (
        <div class={`chart${tall ? ' tall' : ''}`}>
          {tall && max && <span class="max">{max(highest)}</span>}
          <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">{lines.map((line) => <path class={line.tone ?? ''} d={path(line.values)} />)}</svg>
        </div>
      ) : <p class="chart none">No data yet (sampled every 10 s)</p>}
      {tall && times && known.length > 1 && <div class="axis"><span>{times[0]}</span><span>{times[1]}</span></div>}
    </figure>
  );
}

export function Share({ share, bad }: { share: number; bad?: boolean }) {
  return <svg class={`share${bad ? ' bad' : ''}`} viewBox="0 0 100 4" preserveAspectRatio="none" aria-hidden="true"><rect width={Math.max(0.5, share * 100)} height="4" /></svg>;
}

/** What stands in place of a list without rows. */
export function Nothing({ children }: { children: ComponentChildren }) {
  return <p class="nothing">{children}</p>;
}
