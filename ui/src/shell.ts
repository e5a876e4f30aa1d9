// Text as one word of a command that the user copies into a shell. base/text/shell_word.h does the same in the agent.

// A terminal obeys these characters when they are pasted, even between quotes.
const obeyed = /[\p{Cc}\u2028-\u202e\u2066-\u2069]/u;

function fromPrintf(text: string): string {
  // The shell drops newlines from the end of a command's output. It drops NUL too, which would give another name.
  const head = text.replace(/\n+$/, ''), newlines = text.slice(head.length);
  const bytes = [...new TextEncoder().encode(head.replaceAll('\0', '\ufffd'))];
  const format = bytes.map((byte) => (/[\w/. ]/.test(String.fromCharCode(byte)) ? String.fromCharCode(byte) : `\\${byte.toString(8).padStart(3, '0')}`));
  return `"$(printf '${format.join('')}')"${newlines && `'${newlines}'`}`;
}

export function quote(text: string): string {
  if (/^[\w.:/@-]+$/.test(text)) return text;
  return obeyed.test(text) ? fromPrintf(text) : `'${text.replaceAll("'", `'\\''`)}'`;
}

/** The arguments of a `pharos` command, after its options. */
export const operands = (...words: string[]) => [...(words.some((word) => word.startsWith('-')) ? ['--'] : []), ...words.map(quote)].join(' ');

/** A name and a record type for `dig`, which reads a leading `-`, `+` or `@` as an option. */
export const digQuery = (name: string, type: string) => `${/^[-+@]/.test(name) ? '-q ' : ''}${quote(name)} ${/^\w+$/.test(type) ? '' : '-t '}${quote(type)}`;
