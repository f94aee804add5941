import { freePorts } from "./free-ports.ts";
import { type NodeProcess, ProcessCluster } from "./processes.ts";

export const SETTINGS = { CASK_REPLICATION: "all", CASK_WRITE_QUORUM: "1" } as const;

/** A node and its port for clients of Cockatiel. */
export interface Member {
  readonly node: NodeProcess;
  readonly url: string;
  start(): void;
}

export function memberAt(node: NodeProcess, host: string, port: number): Member {
  const start = () => node.start({ CASK_COCKATIEL_PORT: String(port) });
  return { node, url: `http://${host}:${port}`, start };
}

export let members: Member[];

export function startMembers(prepared: Member[]): void {
  members = prepared;
  for (const member of members) member.start();
}

export const at = (i: number) => members[i] as Member;

export async function put(member: Member, path: string, body: string) {
  const answer = await fetch(member.url + path, { method: "PUT", body, redirect: "manual" });
  const { status, headers } = answer;
  return { status, path: headers.get("location") as string, copies: headers.get("x-cask-copies") };
}

export async function read(member: Member, path: string): Promise<string | number> {
  const answer = await fetch(member.url + path);
  return answer.ok ? answer.text() : answer.status;
}

export async function heldBlobs({ node }: Member): Promise<number> {
  return (await node.copies.sizes()).size;
}

export let cluster: ProcessCluster;

export async function startThreeNodes(): Promise<void> {
  cluster = await ProcessCluster.prepare(3, SETTINGS);
  const ports = await freePorts(3);
  startMembers(cluster.nodes.map((node, i) => memberAt(node, "127.0.0.1", ports[i] as number)));
  await cluster.untilFormed();
}
