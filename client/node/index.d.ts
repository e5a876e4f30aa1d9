// Registers and discovers services through a Pharos agent. The manual is docs/reference/client-libraries.md.
import type { ConnectionOptions } from 'node:tls';

export type Health = 'passing' | 'warning' | 'critical';

/** What is not set here comes from the environment. */
export interface Agents {
  /** In order of preference, the local agent first. */
  addresses?: string[] | string;
  token?: string;
  /** Replaces the TLS variables. */
  tls?: ConnectionOptions;
}

/** What a program registers. proto/discovery.proto has the limits of each field. */
export interface InstanceSpec {
  service: string;
  /** Default: the service's name. */
  id?: string;
  port?: number;
  /** Default: PHAROS_SERVICE_ADDRESS, else this machine's. */
  address?: string;
  tags?: string[];
  meta?: Record<string, string>;
  weight?: number;
  warningWeight?: number;
  region?: string;
  zone?: string;
  health?: Health;
}

/** What a program discovers. Its weight is the one for its current health. */
export interface Instance extends Readonly<Required<Omit<InstanceSpec, 'warningWeight'>>> {
  readonly node: string;
  readonly datacenter: string;
}

/** A gRPC status. The message begins with the name of its code. */
export class PharosError extends Error {
  constructor(code: number, details: string);
  code: number;
  details: string;
}

export interface CommonOptions {
  agents?: Agents;
  /** By default, errors are written to the console. */
  onError?: (error: PharosError) => void;
}

export interface RegistrationOptions extends CommonOptions {
  /** How long the instances stay after the connection is lost. */
  graceMs?: number;
  /** How long a restarted agent waits for this program. */
  ttlMs?: number;
}

/** Keeps instances in DNS, and the process running, until close(). */
export class Registration {
  constructor(instances: InstanceSpec | InstanceSpec[], options?: RegistrationOptions);
  /** Whether an agent that is in contact with its cluster holds all the instances. */
  readonly held: boolean;
  /** Why they are not held. */
  readonly error: PharosError | null;
  /** Resolves when DNS reflects every change so far. Rejects on a timeout, and once after a refused change. */
  wait(timeoutMs?: number): Promise<void>;
  /** Adds an instance, or replaces the one with its ID. */
  set(instance: InstanceSpec): void;
  remove(id: string): void;
  /** Throws if there is no such instance. */
  setHealth(id: string, health: Health, output?: string): void;
  /** Deregisters the instances, waiting up to a second for the agent. */
  close(): Promise<void>;
}

export interface WatcherOptions extends CommonOptions {
  /** An instance must have all of them. */
  tags?: string[];
  /** An expression as in the HTTP API. */
  filter?: string;
  datacenter?: string;
  onlyPassing?: boolean;
  /** Receives the first list and each different one. */
  onChange?: (instances: Instance[]) => void;
}

/** Keeps a list of a service's healthy instances, and the process running, until close(). */
export class Watcher {
  constructor(service: string, options?: WatcherOptions);
  /** Sorted by node and ID. Empty until the first list arrives, and kept while no agent responds. */
  readonly instances: Instance[];
  /** True until the first list arrives, while disconnected, and while the agent is cut off. */
  readonly stale: boolean;
  /** Why the list is stale. */
  readonly error: PharosError | null;
  /** Resolves with the instances once they are known. */
  wait(timeoutMs?: number): Promise<Instance[]>;
  close(): Promise<void>;
}

/** A value for GRPC_XDS_BOOTSTRAP_CONFIG, with these agents and this token. */
export function xdsBootstrap(agents?: Agents): string;
