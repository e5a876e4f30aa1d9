// A long list that shows its first rows until the reader asks for all of them.
import { useState } from 'preact/hooks';
import { num } from './format';
import { Button } from './parts';

/** `more` goes below the rows. */
export function useShortened<Row>(all: Row[], shownMax = 100) {
  const [isOpen, setOpen] = useState(false), rows = isOpen ? all : all.slice(0, shownMax);
  return { rows, more: rows.length < all.length && <p class="more">{num(all.length - rows.length)} more. <Button class="plain" onClick={() => setOpen(true)}>Show all {num(all.length)}</Button></p> };
}
