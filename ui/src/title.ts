import { useEffect } from 'preact/hooks';
import { usePageState } from './live';
import { useRoute } from './route';

/** The tab's title begins with what is wrong. */
export function useTitle(text: string): void {
  const { dc } = useRoute();
  const stale = usePageState().state === 'stale';
  useEffect(() => {
    document.title = `${stale ? '(stale) ' : ''}${text} – ${dc} – Pharos`;
  }, [text, dc, stale]);
}
