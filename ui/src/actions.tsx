// What can be done, each with what clients will see of it, and the same as a command.
import { useState } from 'preact/hooks';
import { agent } from './agent';
import { dcOf, request, send, url, type Query } from './api';
import { Action, Dialog } from './dialog';
import { count, num } from './format';
import { Button, Command } from './parts';
import type { Health, InstanceRow, NodeRow } from './shapes';
import { operands, quote } from './shell';
import { othersServed } from './words';

const whereServed = (row: InstanceRow) => (row.ApiOnly !== undefined ? 'in the API' : row.Steered ? 'healthy' : 'in DNS');
const withoutInstances = (row: InstanceRow) => (row.ApiOnly !== undefined ? 'clients find no healthy one' : `clients get NXDOMAIN${row.Steered ? ', unless another target is healthy' : ''}`);

export function Maintenance({ id, name, resting, row, onClose }: { id: string; name: string; resting: boolean; row: InstanceRow; onClose: () => void }) {
  const stays = othersServed(row);
  const [reason, setReason] = useState('');
  const query: Query = { enable: String(!resting), reason: resting ? undefined : reason };
  const command = resting ? `pharos maint -disable -service=${quote(id)}` : `pharos maint -enable -service=${quote(id)}${reason ? ` -reason=${quote(reason)}` : ''}`;
  return (
    <Action title={resting ? `End maintenance of ${name}?` : `Put ${name} in maintenance?`} verb={resting ? `End maintenance of ${name}` : `Put ${name} in maintenance`} command={command} onClose={onClose}
      run={() => send('PUT', `v1/agent/service/maintenance/${encodeURIComponent(id)}`, query)}>
      {resting ? <p>The instance is {whereServed(row)} again as soon as its checks pass.</p> : (
        <>
          <p>The instance is {row.ApiOnly === undefined ? 'excluded from DNS' : 'critical'} until you end maintenance, even across restarts. {stays ? `${num(stays)} of ${count(row.ServiceRegistered, 'instance')} will remain ${whereServed(row)}.` : <strong class="bad">No instance will remain: {withoutInstances(row)}.</strong>} The service keeps running.</p>
          <label>Reason (visible to other users)<input value={reason} onInput={(event) => setReason(event.currentTarget.value)} /></label>
        </>
      )}
    </Action>
  );
}

export function NodeMaintenance({ drained, instances, onClose }: { drained: boolean; instances: number; onClose: () => void }) {
  const [reason, setReason] = useState('');
  const verb = drained ? `End maintenance of ${agent.Node}` : `Put ${agent.Node} in maintenance`;
  return (
    <Action title={`${verb}?`} verb={verb} command={drained ? 'pharos maint -disable' : `pharos maint -enable${reason ? ` -reason=${quote(reason)}` : ''}`} onClose={onClose}
      run={() => send('PUT', 'v1/agent/maintenance', { enable: String(!drained), reason })}>
      {drained ? <p>Its instances return to DNS as soon as their checks pass.</p> : (
        <>
          <p>Its {count(instances, 'instance is', 'instances are')} excluded from DNS until you end maintenance, even across restarts. The services keep running.</p>
          <label>Reason (visible to other users)<input value={reason} onInput={(event) => setReason(event.currentTarget.value)} /></label>
        </>
      )}
    </Action>
  );
}

export function Deregister({ row, own, dc, member, onClose }: { row: InstanceRow; own: boolean; dc: string; member: NodeRow['Member']; onClose: () => void }) {
  const stays = othersServed(row);
  const rest = stays ? `${num(stays)} of ${num(row.ServiceRegistered - 1)} other instances will remain ${whereServed(row)}.` : `No other instance is ${whereServed(row)}: ${withoutInstances(row)}.`;
  const command = `pharos services deregister -id=${quote(row.ID)}`;
  if (own) {
    return (
      <Action title={`Deregister ${row.ID}?`} verb={`Deregister ${row.ID}`} danger command={command} onClose={onClose} run={() => send('PUT', `v1/agent/service/deregister/${encodeURIComponent(row.ID)}`)}>
        <p>{rest}</p><p>The instance returns if the service registers again or is defined in this agent's configuration files. To exclude it from DNS temporarily, use maintenance mode.</p>
      </Action>
    );
  }
  if (member !== 'alive') {
    const body = { Node: row.Node, ServiceID: row.ID, Datacenter: dc };
    const run = () => send('PUT', 'v1/catalog/deregister', { dc: dcOf(dc) }, body);
    return (
      <Action title={`Deregister ${row.ID} on ${row.Node}?`} verb={`Deregister ${row.ID}`} danger onClose={onClose} run={run} command={`curl -X PUT ${quote(url('v1/catalog/deregister').href)} -d ${quote(JSON.stringify(body))}`}>
        <p>{rest}</p><p>{member === 'none' ? `${row.Node} has no agent, so the instance is removed from the catalog.` : `The agent on ${row.Node} is not responding. The instance stays deregistered until that agent is running again.`}</p>
      </Action>
    );
  }
  return (
    <Dialog title={`Deregister ${row.ID} on ${row.Node}`} onClose={onClose}>
      <p>Only the agent on {row.Node} can deregister this instance. If you remove it from the catalog only, that agent restores it, usually within seconds.</p>
      <p>Run this on {row.Node}:</p><Command text={command} />
      <p>The instance also returns if the service registers again or is defined in that agent's configuration files. To exclude it from DNS temporarily, use maintenance mode.</p>
      <div class="actions"><Button data-first onClick={onClose}>Close</Button></div>
    </Dialog>
  );
}

export function ForceLeave({ node, instances, lost, onClose }: { node: string; instances: number; lost: string[]; onClose: () => void }) {
  return (
    <Action title={`Force ${node} to leave?`} verb={`Force ${node} to leave`} danger typed={node} command={`pharos force-leave ${operands(node)}`} onClose={onClose} run={() => send('PUT', `v1/agent/force-leave/${encodeURIComponent(node)}`)}>
      <p>This removes the node and its {count(instances, 'instance')} from the catalog. They return if its agent starts again.</p>
      {lost.length > 0 && <><p>These services on the node have no other instance in DNS:</p><ul>{lost.slice(0, 10).map((service) => <li>{service}</li>)}{lost.length > 10 && <li>and {lost.length - 10} more</li>}</ul></>}
    </Action>
  );
}

export function LetLead({ servers, onClose }: { servers: Health['Servers']; onClose: () => void }) {
  const others = servers.filter((server) => !server.Leader && server.Voter && server.Healthy);
  const [id, setId] = useState('');
  const name = others.find((server) => server.ID === id)?.Name;
  return (
    <Action title="Transfer leadership?" verb={name ? `Transfer to ${name}` : 'Transfer leadership'} command={`pharos operator raft transfer-leader${id ? ` -id=${quote(id)}` : ''}`} onClose={onClose} run={() => send('PUT', 'v1/operator/raft/transfer-leader', { id })}>
      <p>Registrations and other writes pause briefly. DNS is not interrupted.</p>
      <label>New leader<select value={id} onChange={(event) => setId(event.currentTarget.value)}><option value="">Most up-to-date server</option>{others.map((server) => <option value={server.ID}>{server.Name}</option>)}</select></label>
    </Action>
  );
}

export function RemoveServer({ id, name, tolerance, onClose }: { id: string; name: string; tolerance: number; onClose: () => void }) {
  return (
    <Action title={`Remove server ${name}?`} verb={`Remove ${name}`} danger typed={name} command={`pharos operator raft remove-peer -id=${quote(id)}`} onClose={onClose} run={() => send('DELETE', 'v1/operator/raft/peer', { id })}>
      <p>The server loses its vote. {tolerance ? `The cluster will tolerate ${count(tolerance, 'more failure')}.` : 'The cluster will not tolerate another failure.'} To rejoin, the server must start with an empty data directory.</p>
    </Action>
  );
}

export function download(content: Blob, name: string): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(content);
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}

/** The whole catalog, as a file of the browser's. */
export async function saveSnapshot(dc: string): Promise<void> {
  try {
    const { content } = await request(url('v1/snapshot', { dc: dcOf(dc) }), { seconds: 600 });
    download(content, `${dc}-${new Date().toISOString().slice(0, 19).replaceAll(':', '')}.snap`);
  } catch (failure) {
    alert(failure instanceof Error ? failure.message : failure);
  }
}
