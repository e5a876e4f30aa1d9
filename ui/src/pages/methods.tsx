// Auth methods, with the binding rules that say what a login may do.
import { useState } from 'preact/hooks';
import { useWhole } from '../acl';
import { num } from '../format';
import { Button, Table } from '../parts';
import { Details, Facts, type BindingRule } from './entry';

export interface Method {
  Name: string;
  Type: string;
  DisplayName?: string;
  Description?: string;
  MaxTokenTTL?: string;
  TokenLocality?: string;
  Config?: object; // Lists do not have it.
}

const lifetimeOf = (method: Method) => method.MaxTokenTTL?.replace(/(?<=[hm])(0[ms])+$/, '') ?? 'until logout';
const Binding = ({ rule }: { rule: BindingRule }) => (
  <>{rule.BindType} <code>{rule.BindName}</code> {rule.BindVars && <>for <code>{rule.BindVars.name}</code> </>}{rule.Selector ? <>if <code>{rule.Selector}</code></> : 'for every login'}</>
);
// An administrator's read includes the reviewer's credential, which must not appear on the screen unasked.
const withoutSecrets = (name: string, value: unknown) => (/^service_?account_?jwt$/i.test(name) ? '<hidden>' : value);

function MethodViewer({ name, rules, onClose }: { name: string; rules?: BindingRule[]; onClose: () => void }) {
  const read = useWhole<Method>(`auth-method/${encodeURIComponent(name)}`);
  return (
    <Details title={name} what="auth method" read={read} onClose={onClose}>{(method) => <>
      <Facts facts={[['type', method.Type], ['display name', method.DisplayName], ['description', method.Description], ['token lifetime', lifetimeOf(method)], ['token locality', method.TokenLocality ?? 'local']]} />
      <pre class="stored" tabIndex={0}>{JSON.stringify(method.Config, withoutSecrets, 2)}</pre>
      {rules?.map((rule) => <p key={rule.ID}>Binding rule <code>{rule.ID}</code>{rule.Description && ` (${rule.Description})`}: <Binding rule={rule} /></p>)}
    </>}</Details>
  );
}

/** `rules` is undefined while they are not known. */
export function Methods({ methods, rules, tokens }: { methods: Method[]; rules?: BindingRule[]; tokens: { AuthMethod?: string }[] }) {
  const [open, setOpen] = useState(''), rulesOf = (name: string) => rules?.filter((rule) => rule.AuthMethod === name);
  return <>
    <Table label="Auth methods" columns={[{ name: 'Name', width: 'w-20' }, { name: 'Type', width: 'w-12' }, 'Binding rules', { name: 'Token lifetime', width: 'w-12', number: true }, { name: 'Tokens', width: 'w-8', number: true }]}>
      {methods.map((method) => {
        const own = rulesOf(method.Name);
        return (
          <tr key={method.Name}>
            <td class="entry"><Button class="plain" onClick={() => setOpen(method.Name)}>{method.Name}</Button><div class="second">{method.Description}</div></td>
            <td class="second">{method.Type}</td>
            <td class="below">{!own ? 'unknown' : !own.length ? 'none, so every login is refused' : own.map((rule) => (
              <div key={rule.ID}><Binding rule={rule} /></div>
            ))}</td>
            <td class="n">{lifetimeOf(method)}</td>
            <td class="n">{num(tokens.filter((token) => token.AuthMethod === method.Name).length)}</td>
          </tr>
        );
      })}
    </Table>
    {open && <MethodViewer name={open} rules={rulesOf(open)} onClose={() => setOpen('')} />}
  </>;
}
