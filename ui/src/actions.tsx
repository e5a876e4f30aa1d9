// What can be done, each with what clients will see of it, and the same as a command.
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { agent } from './agent';
import { dcOf, request, send, url } from './api';
import { Action, Dialog } from './dialog';
import { count, num } from './format';
import { LostNames, useLoss } from './loss';
import { Button, Command } from './parts';
import type { Health, InstanceRow, NodeRow } from './shapes';
import { operands, quote } from './shell';
import { othersServed } from './words';

const whereServed = (row: InstanceRow) => (row.ApiOnly !== undefined ? 'in the API' : row.Steered ? 'healthy' : 'in DNS');

/** The names that are lost with the node, or with its instance `id`. */
function Loses({ dc, node, id }: { dc: string; node: string; id?: string }) {
  return <LostNames read={useLoss(dc, node, id)} without={id ? 'this instance' : 'this node'} warns />;
}

function Remains({ dc, row }: { dc: string; row: InstanceRow }) {
  const stays = othersServed(row);
  return <>
    <p>{stays ? `${num(stays)} of ${count(row.ServiceRegistered, 'instance')}` : 'No instance'} will remain {whereServed(row)}.</p>
    <Loses dc={dc} node={row.Node} id={row.ID} />
  </>;
}

/** For what only the agent on another node can do. */
function RunThere({ title, node, command, onClose, children }: { title: string; node: string; command: string; onClose: () => void; children: ComponentChildren }) {
  return (
    <Dialog title={title} onClose={onClose}>
      {children}
      <p>Run this on {node}:</p><Command text={command} />
      <div class="actions"><Button data-first onClick={onClose}>Close</Button></div>
    </Dialog>
  );
}

export const isThisAgent = (dc: string, node: string) => !dcOf(dc) && node === agent.Node;

/** Of the node, or of its instance `row`. */
export function Maintenance({ dc, node, row, drained: drainedNow, onClose }: { dc: string; node: string; row?: InstanceRow; drained: boolean; onClose: () => void }) {
  // If somebody else changes the state meanwhile, the dialog must not turn into the opposite action.
  const [drained] = useState(drainedNow), [reason, setReason] = useState('');
  const name = row?.ID ?? node, verb = drained ? `End maintenance of ${name}` : `Put ${name} in maintenance`;
  const command = `pharos maint -${drained ? 'disable' : 'enable'}${row ? ` -service=${quote(row.ID)}` : ''}${reason ? ` -reason=${quote(reason)}` : ''}`;
  const effect = drained ? <p>{row ? `The instance is ${whereServed(row)} again as soon as its` : 'Its instances return to DNS as soon as their'} checks pass.</p> : <>
    <p>{row ? 'The instance keeps running, but is' : 'Its instances keep running, but are'} {row?.ApiOnly === undefined ? 'excluded from DNS' : 'critical'} until you end maintenance, even across restarts.</p>
    {row ? <Remains dc={dc} row={row} /> : <Loses dc={dc} node={node} />}
    <label>Reason (visible to other users)<input value={reason} onInput={(event) => setReason(event.currentTarget.value)} /></label>
  </>;
  if (!isThisAgent(dc, node)) return <RunThere title={verb} node={node} command={command} onClose={onClose}>{effect}</RunThere>;
  const path = row ? `v1/agent/service/maintenance/${encodeURIComponent(row.ID)}` : 'v1/agent/maintenance';
  return <Action title={`${verb}?`} verb={verb} command={command} onClose={onClose} run={() => send('PUT', path, { enable: String(!drained), reason })}>{effect}</Action>;
}

export function Deregister({ row, dc, member, onClose }: { row: InstanceRow; dc: string; member: NodeRow['Member']; onClose: () => void }) {
  const remains = <Remains dc={dc} row={row} />;
  const returns = <p>The instance returns if the service registers again or is defined in its agent's configuration files. To exclude it from DNS temporarily, use maintenance mode.</p>;
  const command = `pharos services deregister -id=${quote(row.ID)}`;
  if (isThisAgent(dc, row.Node)) {
    return (
      <Action title={`Deregister ${row.ID}?`} verb={`Deregister ${row.ID}`} danger command={command} onClose={onClose} run={() => send('PUT', `v1/agent/service/deregister/${encodeURIComponent(row.ID)}`)}>
        {remains}{returns}
      </Action>
    );
  }
  if (member !== 'alive') {
    const body = { Node: row.Node, ServiceID: row.ID, Datacenter: dc };
    const run = () => send('PUT', 'v1/catalog/deregister', { dc: dcOf(dc) }, body);
    return (
      <Action title={`Deregister ${row.ID} on ${row.Node}?`} verb={`Deregister ${row.ID}`} danger onClose={onClose} run={run} command={`curl -X PUT ${quote(url('v1/catalog/deregister').href)} -d ${quote(JSON.stringify(body))}`}>
        {remains}<p>{member === 'none' ? `${row.Node} has no agent, so the instance is removed from the catalog.` : `The agent on ${row.Node} is not responding. The instance stays deregistered until that agent is running again.`}</p>
      </Action>
    );
  }
  return (
    <RunThere title={`Deregister ${row.ID} on ${row.Node}`} node={row.Node} command={command} onClose={onClose}>
      <p>Only the agent on {row.Node} can deregister this instance. If you remove it from the catalog only, that agent restores it, usually within seconds.</p>
      {remains}{returns}
    </RunThere>
  );
}

export function ForceLeave({ dc, node, server, onClose }: { dc: string; node: string; server: boolean; onClose: () => void }) {
  const loss = useLoss(dc, node);
  return (
    <Action title={`Force ${node} to leave?`} verb={`Force ${node} to leave`} danger typed={node} command={`pharos force-leave ${operands(node)}`} onClose={onClose} run={() => send('PUT', `v1/agent/force-leave/${encodeURIComponent(node)}`)}>
      <p>This removes the node and its {loss.data && !loss.partial ? count(loss.data.Instances, 'instance') : 'instances'} from the catalog. They return if its agent starts again.</p>
      {server && <p><strong>{node} is a server, so it also leaves Raft and loses its vote.</strong> Quorum is then a majority of the remaining servers.</p>}
      <LostNames read={loss} without="this node" warns />
    </Action>
  );
}

export function LetLead({ servers, onClose }: { servers: Health['Servers']; onClose: () => void }) {
  const others = servers.filter((server) => !server.Leader && server.Voter && server.Healthy);
  const [chosen, setChosen] = useState<Health['Servers'][number]>();
  const { ID: id = '', Name: name } = others.find((server) => server.ID === chosen?.ID) ?? {};
  return (
    <Action title="Transfer leadership?" verb={name ? `Transfer to ${name}` : 'Transfer leadership'} command={`pharos operator raft transfer-leader${id ? ` -id=${quote(id)}` : ''}`} onClose={onClose} run={() => send('PUT', 'v1/operator/raft/transfer-leader', { id })}>
      <p>Registrations and other writes pause briefly. DNS is not interrupted.</p>
      <label>New leader<select value={id} onChange={(event) => setChosen(others.find((server) => server.ID === event.currentTarget.value))}><option value="">Most up-to-date server</option>{others.map((server) => <option value={server.ID}>{server.Name}</option>)}</select></label>
      {chosen && !id && <p class="bad" role="status">{chosen.Name} can no longer be chosen, as it is not a healthy follower.</p>}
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
