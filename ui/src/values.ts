// A value is any bytes. It appears as text only if a text field returns exactly those bytes.

export type Encoding = 'lf' | 'crlf' | 'base64';

export interface Written {
  encoding: Encoding;
  text: string;
}

export const fromBase64 = (text: string) => Uint8Array.from(atob(text), (char) => char.charCodeAt(0));

/** As text if nothing is lost that way, else as it is. */
export function readable(base64: string): Written {
  const binary: Written = { encoding: 'base64', text: base64 };
  let whole: string;
  try {
    whole = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(fromBase64(base64));
  } catch {
    return binary;
  }
  // A text field turns every line ending into LF, so they can be restored only if all are alike.
  const crlf = whole.includes('\r') && !/(?<!\r)\n/.test(whole), text = crlf ? whole.replaceAll('\r\n', '\n') : whole;
  return /(?![\t\n])\p{Cc}/u.test(text) ? binary : { encoding: crlf ? 'crlf' : 'lf', text };
}

export function bytesOf({ encoding, text }: Written) {
  if (encoding !== 'base64') return new TextEncoder().encode(encoding === 'crlf' ? text.replaceAll('\n', '\r\n') : text);
  try {
    return fromBase64(text);
  } catch {
    throw new Error('The value is not valid base64.');
  }
}

export const asBase64 = (value: Written): Written => ({ encoding: 'base64', text: btoa(Array.from(bytesOf(value), (byte) => String.fromCharCode(byte)).join('')) });
