// Modal dialogs, and the form that asks for confirmation of an action and runs it. Only its own buttons close a dialog
// that has something to lose without asking. Callers need not track that.
import { render, type ComponentChildren } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { usePageState } from './live';
import { Button, Command, Input, Mark } from './parts';
import { guardNavigation } from './route';

// What a dialog can lose, as a selector, and the question to ask first.
const losses = [
  ['[role="status"] .command', 'Close this dialog? Its result will not be shown again.'],
  ['form[aria-busy="true"]', 'Close this dialog? The request may still take effect, but its result will not be shown.'],
  ['form[data-edited]', 'Close this dialog and discard your input?'],
] as const;
const questionFor = (element: Element) => losses.find(([selector]) => element.querySelector(selector))?.[1];

function mayClose(element: Element): boolean {
  const question = questionFor(element);
  return !question || confirm(question);
}

// The open dialogs, the topmost last, each with the function that closes it.
const opened = new Map<HTMLDialogElement, () => void>();
function closeOrStay([element, close]: [HTMLDialogElement, () => void]): boolean {
  const closes = mayClose(element);
  if (closes) close();
  return closes;
}

guardNavigation(() => [...opened].every(closeOrStay));
addEventListener('beforeunload', (event) => [...opened.keys()].some(questionFor) && event.preventDefault());
// Browsers let a page refuse a dialog's `cancel` event only once, so the key itself is handled.
addEventListener('keydown', (event) => {
  const topmost = [...opened].at(-1);
  if (event.key !== 'Escape' || event.isComposing || !topmost) return;
  event.preventDefault();
  closeOrStay(topmost);
});

let titles = 0;

/** A dialog that is open as long as it is there; the focus begins on its first button, which is the safe one. */
export function Dialog({ title, onClose, children }: { title: ComponentChildren; onClose: () => void; children: ComponentChildren }) {
  const dialog = useRef<HTMLDialogElement>(null), pressedOutside = useRef(false), [titleId] = useState(() => `dialog-title-${++titles}`);
  useLayoutEffect(() => void opened.set(dialog.current!, onClose));
  useLayoutEffect(() => {
    const element = dialog.current!;
    element.showModal();
    element.querySelector<HTMLElement>('[data-first]')?.focus();
    return () => {
      opened.delete(element);
      element.close(); // This returns the focus.
    };
  }, []);
  // The browser has closed it by other means, such as a phone's back gesture.
  const onClosed = ({ currentTarget: element }: { currentTarget: HTMLDialogElement }) => {
    if (!opened.has(element)) return;
    element.showModal();
    closeOrStay([element, onClose]);
  };
  // A drag across the dialog's edge also ends in a click on the backdrop.
  const isOutside = (event: Event) => event.target === dialog.current;
  return (
    <dialog ref={dialog} aria-labelledby={titleId} onClose={onClosed} onInput={(event) => (event.target as HTMLInputElement).form?.setAttribute('data-edited', '')}
      onPointerDown={(event) => { pressedOutside.current = isOutside(event); }} onPointerUp={(event) => { pressedOutside.current &&= isOutside(event); }}
      onClick={(event) => isOutside(event) && pressedOutside.current && !questionFor(event.currentTarget) && onClose()}>
      <div class="within">
        <h2 id={titleId}>{title}</h2>
        {children}
      </div>
    </dialog>
  );
}

interface Act {
  title: string;
  verb: string;
  danger?: boolean;
  command?: string;
  typed?: string; // The name that has to be typed first.
  run: () => Promise<string | void>;
  done?: (answer: string) => ComponentChildren; // What to say afterwards; else the dialog closes.
  onClose: () => void;
  children?: ComponentChildren;
}

/** `detached`: the component that owns the fields is gone, so `run` would not see further edits. */
function ActionForm({ act, detached, onClose }: { act: Act; detached: boolean; onClose: () => void }) {
  const [busy, setBusy] = useState(false), [error, setError] = useState(''), [said, setSaid] = useState<ComponentChildren>(null), [name, setName] = useState('');
  // The page may show a request's effect before its response arrives, and the dialog must not then offer the opposite.
  const shown = useRef(act);
  if (!busy) shown.current = act;
  const { title, verb, danger, command, typed, run, done, children } = shown.current;
  const leaderless = usePageState().fault?.kind === 'leaderless', fields = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    if (!detached) return;
    for (const field of fields.current?.querySelectorAll<HTMLInputElement>('input, textarea, select') ?? []) {
      field[field.matches('select, [type="checkbox"], [type="file"]') ? 'disabled' : 'readOnly'] = true;
    }
  }, [detached]);
  const go = async () => {
    setBusy(true);
    setError('');
    try {
      const answer = await run();
      if (done) setSaid(done(answer ?? ''));
      else onClose();
    } catch (problem) {
      setError(problem instanceof Error ? problem.message : String(problem));
    } finally {
      setBusy(false);
    }
  };
  return (
    <Dialog title={title} onClose={onClose}>
      {said ? <div role="status">{said}</div> : (
        <form aria-busy={busy} onSubmit={(event) => { event.preventDefault(); void go(); }}>
          <div ref={fields}>{children}</div>
          {command && <Command text={command} />}
          {typed && <label class="typed">Type {typed} to confirm<Input value={name} onValue={setName} /></label>}
          {detached && !busy && <Warning>The page no longer shows what this dialog is about. Your input is kept: you can copy or send it, but not edit it.</Warning>}
          {leaderless && <Warning>No cluster leader. A change that needs the servers cannot take effect until they have elected one.</Warning>}
          {error && <p class="bad error" role="alert"><Mark state="critical" label="error" inline />{error}</p>}
          <div class="actions">
            {busy && <span class="second" role="status">Waiting for {leaderless ? 'a leader' : 'the agent'}…</span>}
            <Button data-first disabled={busy && !!done} onClick={onClose}>Cancel</Button>
            <button class={danger ? 'danger' : 'main'} disabled={busy || (!!typed && name !== typed)}>{verb}</button>
          </div>
        </form>
      )}
      {said && <div class="actions"><Button onClick={onClose}>Close</Button></div>}
    </Dialog>
  );
}

export function Warning({ children }: { children: ComponentChildren }) {
  return <p class="error" role="status"><Mark state="warning" inline />{children}</p>;
}

/** The form is rendered outside the page, so that it can outlast its caller, whom a failed read or a vanished row removes. */
export function Action(act: Act) {
  const [root] = useState(() => document.body.appendChild(document.createElement('div'))), latest = useRef(act);
  latest.current = act;
  const remove = () => {
    render(null, root);
    root.remove();
  };
  const show = (detached: boolean) => {
    const onClose = () => {
      if (!root.isConnected) return; // A request has ended after Cancel, and the caller may have opened another dialog.
      remove();
      latest.current.onClose();
    };
    if (root.isConnected) render(<ActionForm act={latest.current} detached={detached} onClose={onClose} />, root);
  };
  useLayoutEffect(() => show(false));
  useLayoutEffect(() => () => (questionFor(root) ? show(true) : remove()), []);
  return null;
}
