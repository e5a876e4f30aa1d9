// What does not resolve, since when, and why?
import { agent } from '../agent';
import { DnsFigures, ofAgent } from '../figures';
import { age, clock, count, num, spaced } from '../format';
import { dcOf, useRead } from '../live';
import { Command, Mark, Section, Table, Top } from '../parts';
import { to, type Route } from '../route';
import type { Changes, Health, History, Problem, Problems } from '../shapes';
import { detailOf, gets, linkOf, saying } from '../words';
import { useTitle } from '../title';
import { Datacenters } from './datacenters';

function linkTo(dc: string, problem: Problem): string {
  if (problem.Kind === 'recursor') return to(dc, ['dns']);
  return to(dc, [problem.Kind === 'node' ? 'nodes' : 'services', problem.Name]);
}

function Wrong({ dc, problems }: { dc: string; problems: Problems }) {
  return (
    <>
      <Table label="Problems" columns={[{ name: 'Name', width: 'w-16' }, { name: 'What clients get', width: 'w-36' }, { name: 'Cause' }, { name: 'Since', width: 'w-since', number: true }]}>
        {problems.Rows.map((problem) => {
          const [front, rest, loud] = gets(problem);
          return (
            <tr key={`${problem.Kind} ${problem.Name}`}>
              <td><Mark state={problem.State} /><a href={linkTo(dc, problem)}>{problem.Name}</a> <span class="quiet">{problem.Kind}</span></td>
              <td class="below"><span class={loud ? 'bad' : ''}>{front}</span>{rest && <span class="second">, {rest}</span>}</td>
              <td class="below out"><span class="line" title={problem.Output}>{problem.Output}</span></td>
              <td class="n second" title={problem.Since ? clock(problem.Since) : undefined}>{age(problem.Since)}</td>
            </tr>
          );
        })}
      </Table>
      {problems.Total > problems.Rows.length && <p class="more"><a href={to(dc, ['services'])}>{num(problems.Total - problems.Rows.length)} more</a></p>}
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

export function LastChanges({ dc, seen }: { dc: string; seen?: Date }) {
  // Read anew whenever the problems have come anew.
  const read = useRead<Changes>('v1/ui/changes', { dc: dcOf(dc), limit: 6, stale: '1', at: seen?.getTime() }, { every: 10 });
  const changes = read.data;
  return (
    <Section title="Recent changes" right={<a href={to(dc, ['changes'])}>All changes</a>}>
      {changes?.Rows.length === 0 ? <p class="nothing">None since {clock(changes.KeptSince)}, when this agent started.</p> : (
        <Table label="Recent changes" columns={[{ name: 'Name', width: 'w-28' }, { name: 'Time', width: 'w-time' }, { name: 'Change' }]}>
          {changes?.Rows.map((change) => (
            <tr key={`${change.Time} ${change.Node} ${change.Name} ${change.Change}`}>
              <td><a class="line" href={linkOf(dc, change)}>{change.Name}</a></td>
              <td class="second">{clock(change.Time).slice(-8)}</td>
              <td class="below"><span class="line">{saying(change)}{detailOf(change) && <span class="second">: {detailOf(change)}</span>}</span></td>
            </tr>
          ))}
        </Table>
      )}
    </Section>
  );
}

function Servers({ dc }: { dc: string }) {
  const health = useRead<Health>('v1/operator/autopilot/health', { dc: dcOf(dc) }, { every: 10, accepts: [429] });
  const servers = health.data?.Servers ?? [];
  const well = servers.filter((server) => server.Healthy).length;
  const tolerance = health.data?.FailureTolerance ?? 0;
  const note = health.error ? 'health unknown' : well < servers.length ? `${servers.length - well} of ${servers.length} unhealthy` : tolerance ? `tolerates ${count(tolerance, 'failure')}` : 'no fault tolerance';
  return (
    <Section title={<a class="plain" href={to(dc, ['cluster'])}>Servers</a>} right={health.data || health.error ? note : ''} bad={!!health.error || well < servers.length}>
      <Table label="Servers" columns={[{ name: 'Server' }, { name: 'Role' }, { name: 'Last contact', number: true }]}>
        {servers.map((server) => (
          <tr key={server.ID}>
            <td><Mark state={server.Healthy ? 'passing' : 'critical'} />{server.Name}</td>
            <td class="second">{server.Leader ? 'leader' : server.Voter ? 'follower' : 'non-voter'}</td>
            <td class="n second">{server.Leader ? '' : `${spaced(server.LastContact)} ago`}</td>
          </tr>
        ))}
      </Table>
    </Section>
  );
}

export function Overview({ route }: { route: Route }) {
  const { dc } = route;
  const read = useRead<Problems>('v1/ui/problems', { dc: dcOf(dc), stale: '1' }, { held: true });
  const history = useRead<History>('v1/agent/metrics/history', {}, { every: 10 });
  const problems = read.data;
  const missing = problems?.Services.NotInDns ?? 0, services = problems?.Services.Total ?? 0;
  useTitle(missing ? `${num(missing)} ${missing === 1 ? 'does' : 'do'} not resolve` : 'Overview');
  if (!problems) return <Top title={read.error ? 'Cannot read the catalog' : '\u00a0'}>{read.error?.message}</Top>;
  if (services === 0 && problems.Total === 0) return <FirstSteps />;
  const others = problems.Total - missing;
  const some = `${num(missing)} of ${count(services, 'service')} ${missing === 1 ? 'does' : 'do'} not resolve`;
  return (
    <>
      <Top title={missing ? some : services === 1 ? 'The only service resolves' : `All ${num(services)} services resolve`}>
        {missing > 0 && others > 0 && `${count(others, 'other problem does', 'other problems do')} not prevent any name from resolving.`}
        {!missing && others > 0 && `${count(others, 'problem does', 'problems do')} not prevent any name from resolving.`}
        {!problems.Total && `${count(problems.Instances, 'instance')} on ${count(problems.Nodes, 'node')}. No critical checks or failed nodes.`}
      </Top>
      {problems.Total > 0 && <section class="close"><Wrong dc={dc} problems={problems} /></section>}
      <Section title={<a class="plain" href={to(dc, ['dns'])}>DNS</a>} note={ofAgent}><DnsFigures read={history} /></Section>
      <div class="columns three">
        <LastChanges dc={dc} seen={read.at} />
        <Servers dc={dc} />
        <Datacenters dc={dc} />
      </div>
    </>
  );
}
