// What does not resolve, since when, and why?
import { agent, api } from '../agent';
import { dcOf } from '../api';
import { DnsFigures, ofAgent } from '../figures';
import { age, clock, count, num } from '../format';
import { usePageState, useRead, type Read } from '../live';
import { Command, Folded, Mark, Names, Nothing, Section, Table, Top } from '../parts';
import { to, type Route } from '../route';
import type { AgentSelf, Changes, History, Problem, Problems } from '../shapes';
import { quote } from '../shell';
import { Shown } from '../shown';
import { Affected, causeOf, detailOf, gets, linkOf, saying, type Effect } from '../words';
import { useTitle } from '../title';
import { Datacenters } from './datacenters';
import { Outlook, troublesOf, useSelf, type Trouble } from './outlook';
import { Servers, useQuorum, type Quorum } from './servers';

function linkTo(dc: string, problem: Problem): string {
  if (problem.Kind === 'recursor') return to(dc, ['dns']);
  return to(dc, [problem.Kind === 'node' ? 'nodes' : 'services', problem.Name]);
}

/** For a failed server, what it means for quorum comes before the instances that it takes along. */
function effectOf(dc: string, problem: Problem, quorum: Quorum, partial?: boolean): Effect {
  const [front, rest, loud] = gets(dc, problem, partial), hasConsul = problem.Services.includes('consul');
  const isServer = hasConsul || quorum.read.data?.Servers.some((server) => server.Name === problem.Name);
  if (problem.Cause?.Kind !== 'gossip' || !isServer) return [front, rest, loud];
  const also = loud ? <>; {front} {rest}</> : problem.ServicesTotal > Number(hasConsul) && <>; also affects <Affected dc={dc} problem={problem} except="consul" /></>;
  return [quorum.verdict, <>{quorum.reason}{also}</>, loud || quorum.atRisk];
}

const problemsMax = '1000'; // The most that the agent sends.

function Wrong({ dc, problems, troubles, quorum, partial }: { dc: string; problems: Problems; troubles: Trouble[]; quorum: Quorum; partial?: boolean }) {
  const troubleRows = (state: string) => troubles.filter((trouble) => trouble.state === state).map((trouble) => (
    <tr key={trouble.cause}>
      <td><Mark state={trouble.state} /><strong>{trouble.name}</strong> {trouble.name !== 'Store' && <span class="quiet">of {agent.Node}</span>}</td>
      <td class={`below${state === 'critical' ? ' bad' : ''}`}>{trouble.effect}</td>
      <td class="below out">{trouble.cause}</td>
      <td class="off" />
    </tr>
  ));
  return (
    <>
      <Table label="Problems" columns={[{ name: 'Name', width: 'w-16' }, { name: 'What clients get', width: 'w-36' }, 'Cause', { name: 'Since', width: 'w-since', number: true }]}>
        {troubleRows('critical')}
        {problems.Rows.map((problem) => {
          const [front, rest, loud] = effectOf(dc, problem, quorum, partial);
          return (
            <tr key={`${problem.Kind} ${problem.Name}`}>
              <td><Mark state={problem.State === 'warning' && problem.Cause?.Kind === 'maintenance' && !problem.CriticalChecksTotal ? 'maintenance' : problem.State} /><a href={linkTo(dc, problem)}>{problem.Name}</a> <span class="quiet">{problem.Kind}</span></td>
              <td class="below"><span class={loud ? 'bad' : ''}>{front}</span>{rest && <span class="second">, {rest}</span>}</td>
              <td class="below out">
                <Folded lines={3} title={causeOf(problem)}>{causeOf(problem)}</Folded>
                {problem.CriticalChecksTotal > 0 && <>{problem.Cause?.Kind !== 'maintenance' && 'also '}critical: <Names names={problem.CriticalChecks} total={problem.CriticalChecksTotal} rest={to(dc, ['nodes', problem.Name], { status: 'left-out' })} /></>}
              </td>
              <td class="n second" title={problem.Since ? clock(problem.Since) : undefined}>{age(problem.Since)}</td>
            </tr>
          );
        })}
        {troubleRows('warning')}
      </Table>
      {problems.Total > problems.Rows.length && (
        <p class="more">
          {num(problems.Total - problems.Rows.length)} more: {problems.Rows.length < Number(problemsMax) && <><a href={to(dc, ['overview'], { limit: problemsMax })}>show them</a>, or </>}
          see <a href={to(dc, ['services'])}>Services</a> and <a href={to(dc, ['nodes'])}>Nodes</a>
        </p>
      )}
    </>
  );
}

// Only HTTP and DNS have to reach the agent, and it connects to nothing, so these also work if it is in a container.
function FirstSteps() {
  const at = (path: string) => quote(new URL(`v1/agent/${path}`, api).href);
  // A page at a loopback address may come through a published port of a container, whose own address is out of reach.
  const isOnLoopback = ['localhost', '127.0.0.1', '[::1]'].includes(location.hostname);
  const dnsAddress = agent.DnsOnAllAddresses && isOnLoopback && !agent.DnsAddress.includes(':') ? '127.0.0.1' : agent.DnsAddress;
  return (
    <ol class="lessons">
      <li><h2>Register a service</h2><p>This example must report its health at least once an hour.</p>
        <Command text={`curl -X PUT ${at('service/register')} \\\n  -d '{"Name": "hello", "Address": "192.0.2.1", "Port": 9000, "Check": {"TTL": "1h"}}'`} /></li>
      <li><h2>Report it as healthy</h2><p>Its name resolves once the health check passes.</p><Command text={`curl -X PUT ${at('check/pass/service:hello')}`} /></li>
      <li><h2>Look it up by name</h2><p>If the agent is in a container, publish its DNS port with <code>-p {agent.DnsPort}:{agent.DnsPort}/udp</code>.</p>
        <Command text={`dig @${dnsAddress} -p ${agent.DnsPort} ${quote(`hello.service.${agent.Domain}`)} +short`} /></li>
    </ol>
  );
}

function LastChanges({ dc, after }: { dc: string; after?: string }) {
  const read = useRead<Changes>('v1/ui/changes', { dc: dcOf(dc), limit: 6, stale: '1' }, { every: 10, after, aside: true });
  return (
    <Section title="Recent changes" right={<a href={to(dc, ['changes'])}>All changes</a>}>
      <Shown read={read} what="the changes">{(changes) => changes.Rows.length === 0 ? <Nothing>None since {clock(changes.KeptSince)}.</Nothing> : (
        <Table label="Recent changes" columns={[{ name: 'Name', width: 'w-28' }, { name: 'Time', width: 'w-time' }, 'Change']}>
          {changes.Rows.map((change) => (
            <tr key={`${change.Time} ${change.Node} ${change.Name} ${change.Change}`}>
              <td><a class="line" href={linkOf(dc, change)} title={change.Name}>{change.Name}</a></td>
              <td class="second">{clock(change.Time).slice(-8)}</td>
              <td class="below"><Folded title={detailOf(change)}>{saying(change)}{detailOf(change) && <span class="second">: {detailOf(change)}</span>}</Folded></td>
            </tr>
          ))}
        </Table>
      )}</Shown>
    </Section>
  );
}

function headline(problems: Problems, partial?: boolean): string {
  const { NotInDns: missing, Total: services } = problems.Services, readable = partial ? 'readable service' : 'service';
  const verb = partial ? 'may' : missing === 1 ? 'does' : 'do';
  if (missing) return `${num(missing)} of ${count(services, readable)} ${verb} not resolve`;
  if (problems.Rows.some((row) => row.Kind === 'recursor' && row.State === 'critical')) return 'External names do not resolve';
  if (problems.Rows.some((row) => row.NotResolving.length)) return `Some names ${partial ? 'may' : 'do'} not resolve`;
  if (problems.Services.Elsewhere) return `${count(problems.Services.Elsewhere, `${readable} depends`, `${readable}s depend`)} on other datacenters`;
  const named = services - (problems.Services.ApiOnly ?? 0), which = named < services ? ' with a DNS name' : '';
  if (!named && which) return `No ${readable} has a DNS name`;
  return named === 1 ? `The only ${readable}${which} resolves` : `All ${count(named, readable)}${which} resolve`;
}

function Summary({ dc, read, problems, self, withSteps }: { dc: string; read: Read<Problems>; problems: Problems; self: Read<AgentSelf>; withSteps: boolean }) {
  const history = useRead<History>('v1/agent/metrics/history', {}, { every: 10, aside: true });
  const stale = usePageState().state === 'stale';
  const quorum = useQuorum(dc), troubles = troublesOf(self.data), total = problems.Total + troubles.length;
  const critical = problems.Critical + troubles.filter((trouble) => trouble.state === 'critical').length;
  const others = total - critical;
  return (
    <>
      <Top title={`${stale ? 'Last known: ' : ''}${headline(problems, read.partial)}`}>
        {total ? `${[critical && count(critical, 'critical problem'), others && count(others, 'warning')].filter(Boolean).join(' and ')}.`
          : `${count(problems.Instances, 'instance')} on ${count(problems.Nodes, 'node')}. No critical checks or failed nodes${read.partial ? ' among those that you may read' : ''}.`}
        {!!problems.Services.ApiOnly && ` Clients find ${count(problems.Services.ApiOnly, 'service')} through the API only: DNS cannot query a name with a dot or over 63 bytes.`}
      </Top>
      {total > 0 && <section class="close"><Wrong dc={dc} problems={problems} troubles={troubles} quorum={quorum} partial={read.partial} /></section>}
      {withSteps && <Section title="First steps"><FirstSteps /></Section>}
      <Section title={<a class="plain" href={to(dc, ['dns'])}>DNS</a>} note={ofAgent}><DnsFigures read={history} /></Section>
      <div class="columns three">
        <LastChanges dc={dc} after={read.index} />
        <Servers dc={dc} quorum={quorum} />
        <div><Outlook dc={dc} read={self} /><Datacenters /></div>
      </div>
    </>
  );
}

export function Overview({ route }: { route: Route }) {
  const { dc } = route;
  const read = useRead<Problems>('v1/ui/problems', { dc: dcOf(dc), stale: '1', limit: route.query.get('limit') ?? '' }, { held: true });
  const self = useSelf(dc), troubles = troublesOf(self.data);
  const missing = read.data?.Services.NotInDns ?? 0, critical = (read.data?.Critical ?? 0) + troubles.filter((trouble) => trouble.state === 'critical').length;
  useTitle(missing ? `${num(missing)} ${read.partial ? 'may' : missing === 1 ? 'does' : 'do'} not resolve` : critical ? count(critical, 'critical problem') : 'Overview');
  // A new agent has one service, `consul`.
  const isNew = (problems: Problems) => problems.Instances <= 1 && problems.Nodes <= 1 && !problems.Total && !troubles.length && !read.partial && read.state !== 'stale' && !dcOf(dc);
  // The first step adds a service, and the reader still needs the other steps.
  const isAtFirstSteps = (problems: Problems) => problems.Instances === 2 && problems.Nodes === 1 && !read.partial && !dcOf(dc);
  return (
    <Shown read={read} what="the catalog" page empty={(problems) => !problems.Services.Total}>
      {(problems) => isNew(problems)
        ? <><Top title="Register your first service">The agent is running and serving DNS on port {agent.DnsPort}. Nothing is registered yet.</Top><FirstSteps /></>
        : <Summary dc={dc} read={read} problems={problems} self={self} withSteps={isAtFirstSteps(problems)} />}
    </Shown>
  );
}
