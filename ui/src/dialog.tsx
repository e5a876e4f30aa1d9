// Modal dialogs, and the form that asks for confirmation of an action and runs it.
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { Button, Command, Input, Mark } from './parts';

/** A dialog that is open as long as it is there; the focus begins on its first button, which is the safe one. */
export function Dialog({ title, unsaved, onClose, children }: { title: ComponentChildren; unsaved?: boolean; onClose: () => void; children: ComponentChildren }) {
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const before = document.activeElement as HTMLElement | null;
    dialog.current?.showModal();
    dialog.current?.querySelector<HTMLElement>('[data-first]')?.focus();
    return () => before?.focus();
  }, []);
  return (
    <dialog ref={dialog} aria-labelledby="dialog-title" onClose={onClose} onCancel={(event) => unsaved && event.preventDefault()} onClick={(event) => event.target === dialog.current && !unsaved && onClose()}>
      <div class="within">
        <h2 id="dialog-title">{title}</h2>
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
  unsaved?: boolean; // A stray click or Escape does not close it.
  run: () => Promise<string | void>;
  done?: (answer: string) => ComponentChildren; // What to say afterwards; else the dialog closes.
  onClose: () => void;
  children?: ComponentChildren;
}

export function Action({ title, verb, danger, command, typed, unsaved, run, done, onClose, children }: Act) {
  const [busy, setBusy] = useState(false), [error, setError] = useState(''), [said, setSaid] = useState<ComponentChildren>(null), [name, setName] = useState('');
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
    <Dialog title={title} unsaved={unsaved} onClose={onClose}>
      {said ? <div role="status">{said}</div> : (
        <form onSubmit={(event) => { event.preventDefault(); void go(); }}>
          {children}
          {command && <Command text={command} />}
          {typed && <label class="typed">Type {typed} to confirm<Input value={name} onValue={setName} /></label>}
          {error && <p class="bad error" role="alert"><Mark state="critical" label="error" inline />{error}</p>}
          <div class="actions">
            <Button data-first onClick={onClose}>Cancel</Button>
            <button class={danger ? 'danger' : 'main'} disabled={busy || (!!typed && name !== typed)}>{verb}</button>
          </div>
        </form>
      )}
      {said && <div class="actions"><Button onClick={onClose}>Close</Button></div>}
    </Dialog>
  );
}
