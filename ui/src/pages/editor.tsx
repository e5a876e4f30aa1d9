// Writes a key, but never over a version that the user has not seen.
import { useMemo, useState } from 'preact/hooks';
import { Action, Warning } from '../dialog';
import { Button, Input } from '../parts';
import type { KeyEntry } from '../shapes';
import { writeKey } from '../store';
import { asBase64, bytesOf, readable } from '../values';

const labels = { lf: 'Value', crlf: 'Value (CRLF line endings)', base64: 'Value (base64)' };

export function Value({ entry }: { entry: KeyEntry }) {
  const { encoding, text } = useMemo(() => readable(entry.Value ?? ''), [entry.Value]);
  return <>
    {encoding === 'base64' && <p class="second">This value is not plain text, so it is shown in base64.</p>}
    {text ? <pre class="stored" tabIndex={0}>{text}</pre> : <p class="second">The value is empty.</p>}
  </>;
}

interface Props {
  dc: string;
  name: string; // Of the key, or the start of a new one's.
  entry?: KeyEntry | null; // As it is now. Undefined: not known.
  onSaved?: (key: string) => void;
  onClose: () => void;
}

export function Editor({ dc, name, entry, onSaved, onClose }: Props) {
  const [opened] = useState(entry), [key, setKey] = useState(name);
  const [value, setValue] = useState(() => readable(opened?.Value ?? '')), [file, setFile] = useState<File>(), [flags, setFlags] = useState<string>();
  const [problem, setProblem] = useState('');
  // The later version that the user has agreed to replace.
  const [replaced, setReplaced] = useState<KeyEntry | null>();
  const base = replaced === undefined ? opened : replaced;
  const conflicts = opened && entry !== undefined && entry?.ModifyIndex !== opened.ModifyIndex;
  const agreed = base?.ModifyIndex === entry?.ModifyIndex;
  const flagsNow = flags ?? (base ?? opened)?.Flags ?? '0';
  const run = async () => {
    if (!await writeKey(dc, key, file ?? new Blob([bytesOf(value)]), flagsNow, base?.ModifyIndex ?? 0)) {
      throw new Error(opened ? 'Not saved: the key has changed since you opened it. Your input is kept.' : 'Not saved: a key with this name already exists.');
    }
    onSaved?.(key);
  };
  const convert = () => {
    try {
      const coded = asBase64(value), next = value.encoding === 'base64' ? readable(coded.text) : coded;
      setProblem(next.encoding === value.encoding ? 'This value cannot be edited as text without changing it.' : '');
      setValue(next);
    } catch (error) {
      setProblem((error as Error).message);
    }
  };
  return (
    <Action title={opened ? `Edit ${name}` : 'New key'} verb={opened ? 'Save key' : 'Create key'} onClose={onClose} run={run}>
      <div class="editor">
        {!opened && <label>Name (slashes separate folders)<Input required value={key} onValue={setKey} /></label>}
        {entry?.Session && <p>This key is locked. Saving changes its value, and the session keeps the lock.</p>}
        {file ? <p>The value is the content of {file.name}. <Button class="plain" onClick={() => setFile(undefined)}>Remove file</Button></p> : <>
          <label>{labels[value.encoding]}<textarea rows={10} spellcheck={false} autocapitalize="off" value={value.text} onInput={(event) => setValue({ ...value, text: event.currentTarget.value })} /></label>
          <p><Button class="plain" onClick={convert}>Edit as {value.encoding === 'base64' ? 'text' : 'base64'}</Button> <span class="bad" role="status">{problem}</span></p>
          <label>Or upload a file<input type="file" onChange={(event) => setFile(event.currentTarget.files?.[0])} /></label>
        </>}
        <label>Flags<input inputMode="numeric" autocomplete="off" value={flagsNow} onInput={(event) => setFlags(event.currentTarget.value.trim())} /></label>
        {conflicts && <>
          <Warning>{entry ? `The key was changed while you were editing. It now has the flags ${entry.Flags} and this value:` : 'The key was deleted while you were editing.'}</Warning>
          {entry && <Value entry={entry} />}
          <label class="row"><input type="checkbox" checked={agreed} onChange={() => setReplaced(agreed ? undefined : entry)} />{entry ? 'Overwrite this version' : 'Create the key again'}</label>
        </>}
      </div>
    </Action>
  );
}
