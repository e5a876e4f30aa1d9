// Takes a token, and returns to the page that was open.
import { useState } from 'preact/hooks';
import { agent, base } from './agent';
import { Failure, request, token, url } from './api';
import { Mark } from './parts';
import { read, to } from './route';
import { useTitle } from './title';

export const logInLink = (dc: string) => to(dc, ['login'], { next: location.pathname.slice(base.length) + location.search });

function goOn(): void {
  const route = read();
  if (route.page !== 'login') return location.reload();
  // The link may come from anybody, so it can only lead to a page of this interface.
  const next = new URL(`./${route.query.get('next') ?? `${route.dc}/overview`}`, location.origin + base);
  location.replace(next.pathname.startsWith(base) ? next.href : base);
}

// Chats and web pages add such characters to text that is copied from them.
const withoutInvisible = (text: string) => text.replace(/[\p{Cc}\p{Cf}\p{Default_Ignorable_Code_Point}]/gu, '').trim();

export function LogIn({ why }: { why?: string }) {
  const [secret, setSecret] = useState(''), [error, setError] = useState('');
  useTitle('Log in');
  const submit = async (event: Event) => {
    event.preventDefault();
    if (!secret) return setError('Enter a token.');
    const odd = /[^ -~]/u.exec(secret)?.[0];
    if (odd) return setError(`The token contains the character "${odd}"; expected only ASCII.`);
    try {
      await request(url('v1/acl/token/self?stale'), { secret });
    } catch (failure) {
      const refused = failure instanceof Failure && (failure.kind === 'expired' || failure.kind === 'forbidden');
      return setError(refused ? 'The agent does not recognize this token.' : `The token cannot be checked. ${failure instanceof Error ? failure.message : ''}`);
    }
    token.set(secret);
    goOn();
  };
  return (
    <div class="login">
      <h1>Log in to {agent.Datacenter}</h1>
      <p>{why} An ACL token is required. Ask your administrator for one, or use the value of <code>CONSUL_HTTP_TOKEN</code>.</p>
      <form onSubmit={(event) => void submit(event)}>
        <label>Token<input type="password" autocomplete="current-password" aria-describedby="why" aria-invalid={!!error} value={secret} onInput={(event) => setSecret(withoutInvisible(event.currentTarget.value))} /></label>
        <div id="why" class="bad error" role="alert">{error && <><Mark state="critical" label="error" inline />{error}</>}</div>
        <button class="main">Log in</button>
      </form>
      <p>This browser stores the token until you log out.</p>
    </div>
  );
}
