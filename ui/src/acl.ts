// Tokens, policies and roles as the API has them, and in words.
import { Failure, send } from './api';
import { useRead } from './live';

export interface Link {
  ID: string;
  Name: string;
}
export interface Entry {
  ID?: string;
  AccessorID?: string;
  Name?: string;
  Description: string;
  Policies?: Link[];
  Roles?: Link[];
  ServiceIdentities?: { ServiceName: string; Datacenters?: string[] }[];
  NodeIdentities?: { NodeName: string; Datacenter: string }[];
  TemplatedPolicies?: { TemplateName: string; TemplateVariables?: { name: string }; Datacenters?: string[] }[];
  Rules?: string; // Lists do not have them.
  Datacenters?: string[];
  Local?: boolean;
  AuthMethod?: string;
  CreateTime?: string;
  ExpirationTime?: string;
  ExpirationTTL?: string;
  SecretID?: string;
  Hash?: string;
}
export type Lists = Record<'tokens' | 'policies' | 'roles', Entry[] | undefined>;
export interface Kind {
  one: 'token' | 'policy' | 'role';
  many: keyof Lists;
  means: string;
}
export const kinds: Kind[] = [
  { one: 'token', many: 'tokens', means: 'credentials for services and users' },
  { one: 'policy', many: 'policies', means: 'named sets of rules' },
  { one: 'role', many: 'roles', means: 'named sets of policies' },
];

export const idOf = (entry: Entry) => entry.AccessorID ?? entry.ID ?? '';
export const nameOf = (entry: Entry) => entry.Name ?? (entry.Description || idOf(entry));

const within = (name: string, datacenters?: string[]) => (datacenters?.length ? `${name} (${datacenters.join(', ')})` : name);

/** What it grants and where, as labels and texts. */
export const factsOf = (entry: Entry) => Object.entries({
  scope: entry.Local ? ['local to this datacenter'] : [],
  services: entry.ServiceIdentities?.map((identity) => within(identity.ServiceName, identity.Datacenters)),
  nodes: entry.NodeIdentities?.map((identity) => within(identity.NodeName, [identity.Datacenter])),
  policies: entry.Policies?.map((link) => link.Name),
  roles: entry.Roles?.map((link) => link.Name),
  'templated policies': entry.TemplatedPolicies?.map(({ TemplateName, TemplateVariables, Datacenters }) => within(TemplateName + (TemplateVariables ? ` for ${TemplateVariables.name}` : ''), Datacenters)),
  datacenters: entry.Datacenters,
  'auth method': entry.AuthMethod ? [entry.AuthMethod] : [],
}).flatMap(([label, texts]) => (texts?.length ? [[label, texts.join(', ')] as const] : []));

/** One object in full. The data is null if it is gone, which the API does not tell from a token that may no longer read it. */
export const useWhole = <T>(path: string) => useRead<T | null>(`v1/acl/${path}`, {}, {
  every: 3, aside: true, accepts: [403, 404], parse: (text) => (text.startsWith('{') ? JSON.parse(text) as T : null),
});

/** Creates the entry if it has no ID. Otherwise the servers save it only if the stored one still has its Hash. */
export async function save(kind: Kind, entry: Entry): Promise<string> {
  const id = idOf(entry);
  if (!id) return send('PUT', `v1/acl/${kind.one}`, {}, entry);
  try {
    // The secret and the expiry cannot be changed.
    return await send('PUT', `v1/acl/${kind.one}/${id}`, {}, { ...entry, SecretID: undefined, ExpirationTime: undefined, CheckAndSet: true });
  } catch (failure) {
    const message = failure instanceof Failure ? failure.message : '';
    if (message.includes('has changed since it was read')) throw new Failure('failed', `Not saved: the ${kind.one} has changed since you opened it. Your input is kept.`);
    if (!message.includes('unknown field "CheckAndSet"')) throw failure;
    throw new Failure('failed', `Not saved: the server cannot check whether the ${kind.one} has changed. Upgrade all servers first, also in the primary datacenter.`);
  }
}
