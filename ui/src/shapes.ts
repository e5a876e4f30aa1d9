// The answers of the API, as far as pages read them.

export type State = 'critical' | 'maintenance' | 'warning' | 'passing';

export interface Failing {
  Node: string;
  CheckID: string;
  Name: string;
  ServiceID: string;
  Status: State;
  Output: string;
}
export interface PageOf<Row> {
  Total: number;
  Before: number;
  States: Record<string, number>;
  Previous: string;
  Next: string;
  Rows: Row[];
}
/** If DNS cannot query a service's name, InDns is 0, and ApiOnly counts the instances that the API offers. */
export interface Served {
  InDns: number;
  ApiOnly?: number;
  Steered?: boolean; // A resolver or splitter decides which of these instances the name has.
}
export interface ServiceRow extends Served {
  Name: string;
  Registered: number;
  Maintenance: number;
  State: State;
  Tags: string[];
  TagsTotal: number;
  Since: string | null;
  Failing: Failing | null;
}
export interface InstanceRow {
  ID: string;
  Service: string;
  Node: string;
  Address: string;
  Port: number;
  Tags: string[];
  Meta: Record<string, string>;
  Weight: number;
  InDns: boolean;
  ApiOnly?: boolean;
  Steered?: boolean;
  State: State;
  Checks: number;
  CriticalChecks: number;
  Since: string | null;
  Failing: Failing | null;
  ServiceInDns: number;
  ServiceApiOnly?: number;
  ServiceRegistered: number;
}
export interface Instances extends PageOf<InstanceRow> {
  InDns?: number; // Of the whole service; not there if nobody has registered it.
  ApiOnly?: number;
  Registered?: number;
  Steered?: boolean;
  ServiceTags?: string[];
  NotResolving?: string[];
}
export interface Loss {
  Instances: number;
  NotResolving: string[];
  AtRisk: string[];
}
export interface Target {
  Name: string;
  Service: string;
  Datacenter: string;
  Weight: number; // In percent, as is Share.
  Share: number;
  Instances: number;
  Healthy: number;
  Failover: boolean;
  Stale: boolean;
  Fault: string;
}
export interface Steering {
  Targets: Target[]; // Empty if the name is not steered.
  Subsets: { Name: string; Filter: string; Instances: number; Healthy: number }[];
}
export interface Group {
  Output: string;
  Count: number;
  Shared: { Key: string; Value: string; Count: number }[];
}
export interface NodeRow extends Served {
  Node: string;
  ID: string;
  Address: string;
  Maintenance: boolean;
  Server: boolean;
  Member: 'alive' | 'failed' | 'none';
  State: State;
  Instances: number;
  Meta: Record<string, string>;
  RoundTripMs: number | null;
  Since: string | null;
  Failing: Failing | null;
}
export interface Problem extends Served {
  Kind: 'service' | 'node' | 'recursor';
  Name: string;
  State: State;
  Registered: number;
  Critical: number;
  Hidden: number;
  Maintenance: number;
  Warning: number;
  Cause: { Kind: string; Name: string } | null;
  Services: string[];
  ServicesTotal: number;
  NotResolving: string[];
  CriticalChecks: string[];
  CriticalChecksTotal: number;
  Output: string;
  Since: string | null;
}
export interface Problems {
  Services: { Total: number; NotInDns: number; ApiOnly?: number; Elsewhere?: number };
  Instances: number;
  Nodes: number;
  Total: number;
  Critical: number;
  Rows: Problem[];
}
export interface Change {
  Time: string;
  Index: number;
  Kind: 'instance' | 'node';
  Name: string;
  Service: string;
  Node: string;
  Change: string;
  State?: State | 'left'; // After the change; not from another datacenter that is still to be upgraded.
  From: string;
  To: string;
  Detail: string;
}
export interface Changes extends PageOf<Change> {
  KeptSince: string;
}
export interface Found {
  Total: number;
  Services: (Served & { Name: string; Registered: number })[];
  Nodes: { Name: string; Address: string }[];
  Instances: { ID: string; Service: string; Node: string; State: State }[];
}
export interface Explained {
  Name: string;
  Steps: { Topic: string; Text: string }[];
  Instances: { ID: string; Node: string; Taken: boolean; Check: string; Output: string }[];
  Rcode?: string;
  Cause?: string;
  Reply?: string;
}
export interface History {
  Node: string;
  IntervalS: number;
  End: string;
  Series: Record<string, (number | null)[]>;
}
export interface Health {
  Healthy: boolean;
  FailureTolerance: number;
  Servers: {
    ID: string;
    Name: string;
    Address: string;
    Leader: boolean;
    Voter: boolean;
    Healthy: boolean;
    SerfStatus: string;
    Version: string;
    LastContact: string;
    LastTerm: number;
    LastIndex: number;
    StableSince: string;
  }[];
}
export interface Fault {
  Area: 'Credentials' | 'Store' | 'Agent';
  Status: State;
  What: string;
  Means: string;
}
export interface AgentSelf {
  Stats: { raft?: object };
  Faults?: Record<string, Fault>;
  CauseCodes: Record<string, true>;
}
export interface DnsCache {
  Entries?: number;
  Bytes?: number;
  BytesMax?: number;
  Hits?: number;
  Misses?: number;
  Stale?: number;
  Prefetches?: number;
  Evictions?: number;
  Upstreams: { Address: string; State: string; Error: string; IsRecursor: boolean; RoundTripMs: number | null; Queries: number; Replies: number; Failures: number; Lacks?: string[] }[];
}
export interface AskedNames {
  Counted: boolean;
  Rows: { Name: string; Type: string; Rate: number; Share: number; Rcode: string; Why: string }[];
}
export interface Check {
  Node: string;
  CheckID: string;
  Name: string;
  Status: State;
  Notes: string;
  Output: string;
  ServiceID: string;
  Type: string;
  Interval?: string;
}
export interface HealthEntry {
  Node: { ID: string; Node: string; Address: string; Meta: Record<string, string> | null };
  Service: { ID: string; Service: string; TaggedAddresses?: Record<string, { Address: string; Port: number }>; Meta: Record<string, string> | null; Weights: { Passing: number; Warning: number } };
  Checks: Check[];
}
export interface Member {
  Name: string;
  Addr: string;
  Port: number;
  Tags: Record<string, string>;
  Status: number; // 1 alive, 2 leaving, 3 left, 4 failed
}
export interface KeyEntry {
  Key: string;
  Value: string | null; // Base64.
  Flags: string; // In decimal.
  Session?: string;
  LockIndex: number;
  CreateIndex: number;
  ModifyIndex: number;
}
export interface Session {
  ID: string;
  Name: string;
  Node: string;
  TTL: string;
  LockDelay: number; // Nanoseconds.
  Behavior: 'release' | 'delete';
  NodeChecks: string[] | null;
  ServiceChecks: { ID: string }[] | null;
  Checks?: string[];
}
