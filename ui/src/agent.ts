// What the agent says of itself in the page, and where its API is.

export interface Agent {
  Api: string; // From the interface's own path to the API's.
  Datacenter: string;
  Node: string;
  Domain: string; // Without the final dot.
  DnsAddress: string;
  DnsOnAllAddresses: boolean;
  DnsPort: number;
  Dashboard: string;
  MayWrite: boolean;
  CountsNames: boolean;
  OnDemand: boolean;
  Acl: boolean; // Whether requests may need a token.
}

const text = document.querySelector<HTMLMetaElement>('meta[name="pharos"]')?.content ?? '{}';
export const agent = JSON.parse(text) as Agent;

/** The path of the interface, with a slash at the end. */
export const base = new URL(document.baseURI).pathname;
export const api = new URL(agent.Api, document.baseURI);
