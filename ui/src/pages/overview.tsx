// What does not resolve, since when, and why?
import { agent } from '../agent';
import { dcOf } from '../api';
import { DnsFigures, ofAgent } from '../figures';
import { age, clock, count, num, spaced } from '../format';
import { usePageState, useRead, type Read } from '../live';
import { Command, Mark, Section, Table, Top } from '../parts';
import { to, type Route } from '../route';
import type { Changes, Health, History, Problem, Problems } from '../shapes';
import { Shown } from '../shown';
import { causeOf, detailOf, gets, linkOf, saying } from '../words';
import { useTitle } from '../title';
import { Datacenters } from './datacenters';

function linkTo(dc: string, problem: Problem): string {
  if (problem.Kind === 'recursor') return to(dc, ['dns']);
  return to(dc, [problem.Kind === 'node' ? 'nodes' : 'services', problem.Name]);
}

function Wrong({ dc, problems, partial }: { dc: string; problems: Problems; partial?: boolean }) {
  return (
    <>
      <Table label="Problems" columns={[{ name: 'Name', width: 'w-16' }, { name: 'What clients get', width: 'w-36' }, { name: 'Cause' }, { name: 'Since', width: 'w-since', number: true }]}>
        {problems.Rows.map((problem) => {
          const [front, rest, loud] = gets(problem, partial);
          return (
            <tr key={`${problem.Kind} ${problem.Name}`}>
              <td><Mark state={problem.State === 'warning' && problem.Cause?.Kind === 'maintenance' && !problem.CriticalChecksTotal ? 'maintenance' : problem.State} /><a href={linkTo(dc, problem)}>{problem.Name}</a> <span class="quiet">{problem.Kind}</span></td>
              <td class="below"><span class={loud ? 'bad' : ''}>{front}</span>{rest && <span class="second">, {rest}</span>}</td>
              <td class="below out"><span class="clamp" title={causeOf(problem)}>{causeOf(problem)}</span></td>
              <td class="n second" title={problem.Since ? clock(problem.Since) : undefined}>{age(problem.Since)}</td>
            </tr>
          );
        })}
      </Table>
      {problems.Total > problems.Rows.length && <p class="more">{num(problems.Total - problems.Rows.length)} more: see <a href={to(dc, ['services'])}>Services</a> and <a href={to(dc, ['nodes'])}>Nodes</a></p>}
    </>
  );
}

function FirstSteps() {
  const at = `http://${location.host || '127.0.0.1:8500'}`;
  return (
    <>
      <Top title="Register your first service">The agent is running and serving DNS on port {agent.DnsPort}. Nothing is registered yet.</Top>
      <ol class="lessons">
        <li><h2>Register a service</h2><p>This example listens on port 9000 and is checked every second.</p>
          <Command text={`curl -X PUT ${at}/v1/agent/service/register \\\n  -d '{"Name": "hello", "Port": 9000,\n       "Check": {"TCP": "127.0.0.1:9000", "Interval": "1s"}}'`} /></li>
        <li><h2>Start the service</h2><p>Its name resolves once the health check passes.</p><Command text="python3 -m http.server 9000" /></li>
        <li><h2>Look it up by name</h2><p>This page updates as soon as the service is registered.</p><Command text={`dig @${agent.DnsAddress} -p ${agent.DnsPort} hello.service.${agent.Domain} +short`} /></li>
      </ol>
    </>
  );
}

function LastChanges({ dc, after }: { dc: string; after?: string }) {
  const read = useRead<Changes>('v1/ui/changes', { dc: dcOf(dc), limit: 6, stale: '1' }, { every: 10, after, aside: true });
  return (
    <Section title="Recent changes" right={<a href={to(dc, ['changes'])}>All changes</a>}>
      <Shown read={read} what="the changes">{(changes) => changes.Rows.length === 0 ? <p class="nothing">None since {clock(changes.KeptSince)}, when this agent started.</p> : (
        <Table label="Recent changes" columns={[{ name: 'Name', width: 'w-28' }, { name: 'Time', width: 'w-time' }, { name: 'Change' }]}>
          {changes.Rows.map((change) => (
            <tr key={`${change.Time} ${change.Node} ${change.Name} ${change.Change}`}>
              <td><a class="line" href={linkOf(dc, change)} title={change.Name}>{change.Name}</a></td>
              <td class="second">{clock(change.Time).slice(-8)}</td>
              <td class="below"><span class="line">{saying(change)}{detailOf(change) && <span class="second">: {detailOf(change)}</span>}</span></td>
            </tr>
          ))}
        </Table>
      )}</Shown>
    </Section>
  );
}

function Servers({ dc }: { dc: string }) {
  const read = useRead<Health>('v1/operator/autopilot/health', { dc: dcOf(dc) }, { every: 5, accepts: [429], aside: true });
  const leaderless = usePageState().fault?.kind === 'leaderless';
  const servers = read.data?.Servers ?? [], unwell = servers.filter((server) => !server.Healthy).length;
  const known = !leaderless && servers.some((server) => server.Leader);
  const note = !known ? 'Server health unavailable' : unwell ? `${unwell} of ${servers.length} unhealthy` : `Fault tolerance: ${read.data?.FailureTolerance}`;
  return (
    <Section title={<a class="plain" href={to(dc, ['cluster'])}>Servers</a>} right={read.data && note} bad={!known || unwell > 0}>
      <Shown read={read} what="server health">{() => !known ? <p class="nothing">Only a leader knows the health of the servers. <a href={to(dc, ['cluster'])}>What to do</a></p> : (
        <Table label="Servers" columns={[{ name: 'Server' }, { name: 'Role' }, { name: 'Last contact', number: true }]}>
          {servers.map((server) => (
            <tr key={server.ID}>
              <td class="wrap"><Mark state={server.Healthy ? 'passing' : 'critical'} />{server.Name}</td>
              <td class="second nowrap">{server.Leader ? 'leader' : server.Voter ? 'follower' : 'non-voter'}</td>
              <td class="n second">{server.Leader ? '' : spaced(server.LastContact)}</td>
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
  if (problems.Rows.some((row) => row.NotResolvingTotal)) return `Some tags ${partial ? 'may' : 'do'} not resolve`;
  return services === 1 ? `The only ${readable} resolves` : `All ${count(services, readable)} resolve`;
}

function Summary({ dc, read, problems }: { dc: string; read: Read<Problems>; problems: Problems }) {
  const history = useRead<History>('v1/agent/metrics/history', {}, { every: 10, aside: true });
  const stale = usePageState().state === 'stale';
  const critical = problems.Critical ?? problems.Rows.filter((row) => row.State === 'critical').length, others = problems.Total - critical;
  return (
    <>
      <Top title={`${stale ? 'Last known: ' : ''}${headline(problems, read.partial)}`}>
        {problems.Total ? `${[critical && count(critical, 'critical problem'), others && count(others, 'warning')].filter(Boolean).join(' and ')}.`
          : `${count(problems.Instances, 'instance')} on ${count(problems.Nodes, 'node')}. No critical checks or failed nodes${read.partial ? ' among those that you may read' : ''}.`}
        {problems.Critical === undefined && ' These servers run an older version, which does not report tags that do not resolve.'}
      </Top>
      {problems.Total > 0 && <section class="close"><Wrong dc={dc} problems={problems} partial={read.partial} /></section>}
      <Section title={<a class="plain" href={to(dc, ['dns'])}>DNS</a>} note={ofAgent}><DnsFigures read={history} /></Section>
      <div class="columns three">
        <LastChanges dc={dc} after={read.index} />
        <Servers dc={dc} />
        <Datacenters />
      </div>
    </>
  );
}

export function Overview({ route }: { route: Route }) {
  const { dc } = route;
  const read = useRead<Problems>('v1/ui/problems', { dc: dcOf(dc), stale: '1' }, { held: true });
  const missing = read.data?.Services.NotInDns ?? 0, critical = read.data?.Critical ?? 0;
  useTitle(missing ? `${num(missing)} ${read.partial ? 'may' : missing === 1 ? 'does' : 'do'} not resolve` : critical ? count(critical, 'critical problem') : 'Overview');
  // A new agent has one service, `consul`.
  const isNew = (problems: Problems) => problems.Instances <= 1 && problems.Nodes <= 1 && !problems.Total && !read.partial && read.state !== 'stale' && !dcOf(dc);
  return (
    <Shown read={read} what="the catalog" page empty={(problems) => !problems.Services.Total}>
      {(problems) => isNew(problems) ? <FirstSteps /> : <Summary dc={dc} read={read} problems={problems} />}
    </Shown>
  );
}
