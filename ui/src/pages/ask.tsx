// Why does this name answer as it does?
import { useEffect, useState } from 'preact/hooks';
import { agent } from '../agent';
import { clock } from '../format';
import { useRead } from '../live';
import { Command, Input, Mark, Section, Top } from '../parts';
import { go, to, type Route } from '../route';
import type { Explained } from '../shapes';
import { digQuery, operands, quote } from '../shell';
import { Shown } from '../shown';
import { useTitle } from '../title';

const ways: Record<string, { name: string; transport: string; edns: string; dig: string }> = {
  '': { name: 'UDP, EDNS 1232', transport: 'udp', edns: '1232', dig: '' },
  plain: { name: 'UDP without EDNS', transport: 'udp', edns: '0', dig: ' +noedns' },
  tcp: { name: 'TCP', transport: 'tcp', edns: '1232', dig: ' +tcp' },
};

export function Ask({ route }: { route: Route }) {
  const asked = { name: route.query.get('name') ?? '', type: route.query.get('type') ?? '', by: route.query.get('by') ?? '', client: route.query.get('client') ?? '' };
  const [form, setForm] = useState(asked);
  useEffect(() => setForm(asked), [route.query.toString()]);
  const way = ways[asked.by] ?? ways['']!;
  const read = useRead<Explained>(asked.name ? 'v1/dns/explain' : null, { name: asked.name, type: asked.type, transport: way.transport, edns: way.edns, client: asked.client }, { every: 10 });
  const explained = asked.name ? read.data : undefined;
  const rcode = explained?.Rcode ?? '';
  const last = (explained?.Steps.findLast((step) => step.Topic === 'reply') ?? explained?.Steps.at(-1))?.Text ?? '';
  const taken = explained?.Instances.filter((instance) => instance.Taken).length ?? 0, all = explained?.Instances.length ?? 0;
  const bad = rcode === 'NXDOMAIN' || rcode === 'SERVFAIL' || rcode === 'REFUSED';
  useTitle(asked.name ? `${rcode || 'Look up'} ${asked.name}` : 'DNS lookup');
  const why = explained?.Cause || (bad && all > 0 && !taken ? (all === 1 ? 'its only instance is excluded' : `all ${all} instances are excluded`) : last.replace(/^[A-Z]+(:| with) /, ''));
  // The agent turns an address into its reverse name.
  const reverse = /\.(in-addr|ip6)\.arpa\.$/.test(explained?.Name ?? '') && !/\.arpa\.?$/i.test(asked.name);
  const set = (change: Partial<typeof form>) => setForm({ ...form, ...change });
  const submit = (event: Event) => {
    event.preventDefault();
    go(to(route.dc, ['ask'], form));
  };
  return (
    <>
      <form class="question" onSubmit={submit}>
        <label class="big">Name<Input class="mono" value={form.name} placeholder={`web.service.${agent.Domain}`} onValue={(value) => set({ name: value })} /></label>
        <label>Type<select value={form.type || (reverse && form.name === asked.name ? 'PTR' : 'A')} onChange={(event) => set({ type: event.currentTarget.value })}>{['A', 'AAAA', 'SRV', 'TXT', 'PTR', 'ANY', 'NS', 'SOA', 'CNAME', 'MX'].map((type) => <option>{type}</option>)}</select></label>
        <label>Transport<select value={form.by} onChange={(event) => set({ by: event.currentTarget.value })}>{Object.entries(ways).map(([key, each]) => <option value={key}>{each.name}</option>)}</select></label>
        <label>Client<Input value={form.client} placeholder="127.0.0.1" size={14} onValue={(value) => set({ client: value })} /></label>
        <button class="main">Look up</button>
      </form>
      <div class="after-form">
        {!asked.name && <Top title="Explain a DNS answer">Enter a service name, node name, address or external name to see how this agent would answer, step by step.</Top>}
        {asked.name && <Shown read={read} what={`the answer for ${asked.name}`} page>{({ Name: name }) => <Top title={rcode ? <><span class={bad || explained?.Cause ? 'bad' : ''}>{rcode === 'NOERROR' && explained?.Cause ? 'NODATA' : rcode}</span>{why && `: ${why}`}</> : last || name} />}</Shown>}
      </div>
      {explained && (
        <div class="columns wide-left">
          <Section title="Explanation">
            <table class="steps"><tbody>
              {explained.Steps.filter((step) => step.Topic !== 'instance').map((step, i) => (
                <>
                  <tr key={i}><th scope="row">{step.Topic}</th><td>{step.Text}</td></tr>
                  {step.Topic === 'instances' && explained.Instances.map((instance) => (
                    <tr key={`${instance.Node}/${instance.ID}`}>
                      <th scope="row">instance</th>
                      <td><Mark state={instance.Taken ? 'passing' : 'critical'} label={instance.Taken ? 'included' : 'excluded'} inline /><strong>{instance.ID}</strong> on {instance.Node}: {instance.Taken ? 'included' : `excluded${instance.Check ? `, ${instance.Check}` : ''}`}
                        {!instance.Taken && instance.Output && <div class="out indent">{instance.Output}</div>}</td>
                    </tr>
                  ))}
                </>
              ))}
            </tbody></table>
          </Section>
          <div>
            {explained.Reply && <Section title="Response" note={`from ${agent.Node} at ${read.at ? clock(read.at) : ''}`}><pre class="reply" tabIndex={0}>{explained.Reply.replace(/\t+/g, '  ').trim()}</pre></Section>}
            <Section title="Equivalent commands">
              <Command text={`dig @${agent.DnsAddress} -p ${agent.DnsPort} ${reverse ? `-x ${quote(asked.name)}` : digQuery(asked.name, asked.type || 'A')}${way.dig}`} />
              <Command text={`pharos explain ${asked.type ? operands(asked.name, asked.type) : operands(asked.name)}`} />
            </Section>
          </div>
        </div>
      )}
    </>
  );
}
