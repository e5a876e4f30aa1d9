// Auth methods, with the binding rules that say what a login may do.
import { num } from '../format';
import { Table } from '../parts';

export interface Method {
  Name: string;
  Type: string;
  Description?: string;
  MaxTokenTTL?: string;
}
export interface Rule {
  ID: string;
  AuthMethod: string;
  Selector: string;
  BindType: string;
  BindName: string;
}

/** `rules` is undefined while they are not known. */
export function Methods({ methods, rules, tokens }: { methods: Method[]; rules?: Rule[]; tokens: { AuthMethod?: string }[] }) {
  return (
    <Table label="Auth methods" columns={[{ name: 'Name', width: 'w-20' }, { name: 'Type', width: 'w-12' }, 'Binding rules', { name: 'Token lifetime', width: 'w-12', number: true }, { name: 'Tokens', width: 'w-8', number: true }]}>
      {methods.map((method) => {
        const own = rules?.filter((rule) => rule.AuthMethod === method.Name);
        return (
          <tr key={method.Name}>
            <td><strong>{method.Name}</strong><div class="second">{method.Description}</div></td>
            <td class="second">{method.Type}</td>
            <td class="below">{!own ? 'unknown' : !own.length ? 'none, so every login is refused' : own.map((rule) => (
              <div key={rule.ID}>{rule.BindType} <code>{rule.BindName}</code> {rule.Selector ? <>if <code>{rule.Selector}</code></> : 'for every login'}</div>
            ))}</td>
            <td class="n">{method.MaxTokenTTL?.replace(/(?<=[hm])(0[ms])+$/, '') ?? 'until logout'}</td>
            <td class="n">{num(tokens.filter((token) => token.AuthMethod === method.Name).length)}</td>
          </tr>
        );
      })}
    </Table>
  );
}
