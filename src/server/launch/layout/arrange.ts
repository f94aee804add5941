/** Decides which node each drive of a machine gets, from what the drives and the cluster know. It does no I/O. */
import path from "node:path";
import { REBUILD_MARKER } from "../../../config/expected-mounts.ts";
import type { KnownMember } from "../../../dht/cluster/membership.ts";
import type { Drive } from "./drive.ts";
import type { Layout, Slot } from "./record.ts";

export interface LayoutInput {
  readonly drives: readonly Drive[];
  /** See `Layout`. */
  readonly address: string;
  /** The nodes of the cluster, as another machine or a drive of this one knows them. */
  readonly members: readonly KnownMember[];
  /** What applies unless a drive has recorded something else. */
  readonly fresh: Pick<Layout, "cluster" | "machine" | "quorums" | "isSecretGiven">;
  /** Returns a name that no node has. */
  readonly newName: (folder: string) => string;
}

/** `node`: the name with which the drive's node starts. `problem`: why it must not start. */
export type DriveVerdict =
  { readonly node: string; readonly problem?: never } | { readonly node?: never; readonly problem: string };

export interface Arrangement {
  readonly layout: Layout;
  /** One verdict for each drive, in the order of the drives. */
  readonly verdicts: readonly DriveVerdict[];
  /** Slots for which the command line names no folder any more. */
  readonly dropped: readonly Slot[];
}

export function arrange(input: LayoutInput): Arrangement {
  const { drives, address, fresh } = input;
  const own = ownDrives(drives, address);
  const recorded = own[0]?.record?.layout;
  const names = nodeNamesOfUsedDrives(input, own);
  const isPresent = ({ node }: Slot) => own.some((drive) => drive.node === node);
  // At a new address, some of a machine's drives may have left that machine, which still runs with the others.
  const isSameMachine = recorded && ([address, ""].includes(recorded.address) || recorded.drives.every(isPresent));
  const slots = isSameMachine ? recorded.drives : slotsKnownToCluster(input, recorded);
  const { matched, dropped } = matchSlots(
    drives.filter((drive) => !names.has(drive)),
    slots.filter((slot) => !isPresent(slot)),
  );
  const verdicts = drives.map((drive): DriveVerdict => {
    const node = names.get(drive);
    const slot = matched.get(drive);
    if (node) return { node };
    const problem = problemOf(drive, slot, own);
    return problem ? { problem } : { node: inheritedName(input, drive, slot) ?? input.newName(drive.folder) };
  });
  const kept = drives.flatMap((drive, i): Slot[] => {
    const node = verdicts[i]?.node;
    const slot = matched.get(drive);
    const { depth: mountDepth = 0, bindDepth } = drive.mount ?? {};
    if (node) return [{ node, path: drive.folder, mountDepth, ...(bindDepth !== undefined && { bindDepth }) }];
    return slot ? [{ ...slot, path: drive.folder }] : [];
  });
  const cluster = recorded?.cluster ?? fresh.cluster;
  const machine = isSameMachine ? recorded.machine : fresh.machine;
  return {
    layout: { ...fresh, cluster, machine, address, quorums: quorumsOf(input, own), drives: kept },
    verdicts,
    dropped,
  };
}

/** The used drives without those of other clusters. The first one has the record that counts. */
export function ownDrives(drives: readonly Drive[], address: string): Drive[] {
  const used = drives.filter(({ state }) => state === "used");
  const groups = used.map((drive) => used.filter((other) => areOfOneCluster(drive, other)));
  const isAtHome = ({ record }: Drive) => Number(record?.layout.address === address);
  const homeCount = (group: Drive[]) => group.filter(isAtHome).length;
  const [largest = []] = groups.sort((a, b) => b.length - a.length || homeCount(b) - homeCount(a));
  return largest.sort((a, b) => isAtHome(b) - isAtHome(a) || (b.record?.revision ?? -1) - (a.record?.revision ?? -1));
}

function areOfOneCluster(a: Drive, b: Drive): boolean {
  const knows = (one: Drive, other: Drive) => one.known?.members.some(({ store }) => store === other.store);
  if (knows(a, b) || knows(b, a)) return true;
  const first = a.record?.layout;
  const second = b.record?.layout;
  if (first && second) return first.cluster === second.cluster || first.machine === second.machine;
  return !a.secrets?.generated || !b.secrets?.generated || a.secrets.generated === b.secrets.generated;
}

/** A used drive keeps its name wherever it is mounted, unless another drive runs under that name by now. */
function nodeNamesOfUsedDrives(input: LayoutInput, own: readonly Drive[]): Map<Drive, string> {
  const names = new Map<Drive, string>();
  for (const drive of own) {
    if (!drive.node || originalOf(drive, own)) continue;
    const holder = memberElsewhere(input, drive.node);
    const hasMoved = drive.record && drive.record.layout.address !== input.address;
    const isOnOtherMachine = drive.record && holder?.machine && holder.machine !== drive.record.layout.machine;
    const isTakenElsewhere =
      (hasMoved || isOnOtherMachine) && holder?.store && drive.store && holder.store !== drive.store;
    const isTaken = isTakenElsewhere || [...names.values()].includes(drive.node);
    names.set(drive, isTaken ? input.newName(drive.folder) : drive.node);
  }
  return names;
}

/** An earlier drive with the same volume id. */
function originalOf(drive: Drive, own: readonly Drive[]): Drive | undefined {
  const first = own.find(({ store }) => store !== undefined && store === drive.store);
  return first === drive ? undefined : first;
}

function memberElsewhere({ members, drives }: LayoutInput, node: string): KnownMember | undefined {
  return members.find(({ uuid, baseUrl }) => uuid === node && !drives.some(({ url }) => url === baseUrl));
}

/**
 * Returns the slots for a machine whose drives have no `layout.json` of their own, such as a replacement. Its drives
 * take over the UUIDs of the members that had their URLs.
 */
function slotsKnownToCluster({ members, drives, address }: LayoutInput, recorded: Layout | undefined): Slot[] {
  const known = members.flatMap(({ uuid, baseUrl, store, mountDepth = 0, bindDepth }) => {
    const folder = drives.find(({ url }) => url === baseUrl)?.folder;
    // The nodes of a lone server may get other ports at each start.
    return store !== "" && (folder || address === "")
      ? { node: uuid, path: folder ?? "", mountDepth, ...(bindDepth !== undefined && { bindDepth }) }
      : [];
  });
  // Recorded drives that were not found may only be unmounted, so their folders keep a slot.
  const absent = recorded?.drives.filter((slot) => !drives.some(({ node }) => node === slot.node)) ?? [];
  const named = absent.filter((slot) => drives.some(({ folder }) => folder === slot.path));
  return [...known, ...named.map((slot) => ({ ...slot, node: null }))];
}

/** Each drive gets the vacant slot at its path. If the drives have changed places, it gets any other. */
function matchSlots(drives: readonly Drive[], slots: readonly Slot[]) {
  const matched = new Map<Drive, Slot>();
  const vacant = new Set(slots);
  for (const needsPath of [true, false]) {
    for (const drive of drives.filter((each) => !matched.has(each))) {
      const slot = [...vacant].find((each) => !needsPath || each.path === drive.folder);
      if (slot && vacant.delete(slot)) matched.set(drive, slot);
    }
  }
  return { matched, dropped: [...vacant] };
}

/** A name is not inherited if its node was removed, or if its drive now runs in another machine. */
function inheritedName(input: LayoutInput, drive: Drive, slot: Slot | undefined): string | undefined {
  const { members, drives } = input;
  // The founders of a cluster expect each other under the names that they have announced.
  const announced = members.find(
    ({ uuid, baseUrl, store }) => baseUrl === drive.url && store === "" && !drives.some(({ node }) => node === uuid),
  );
  if (!slot?.node) return announced?.uuid;
  const { node } = slot;
  const machine = memberElsewhere(input, node)?.machine;
  const hasMoved =
    machine && input.address !== "" && machine !== ownDrives(drives, input.address)[0]?.record?.layout.machine;
  return hasMoved || drives.some(({ known }) => known?.forgotten.includes(node)) ? undefined : node;
}

function problemOf(drive: Drive, slot: Slot | undefined, own: readonly Drive[]): string | undefined {
  const { folder, state, mount } = drive;
  if (state === "used") {
    const original = originalOf(drive, own);
    if (original) return `${folder} is the same drive as ${original.folder}, or a copy of it. Mount another one there`;
    return own.includes(drive) ? undefined : foreignDriveMessage(drive, own);
  }
  if (!mount || !slot || drive.isConfirmed) return drive.problem;
  const isBareFolder = slot.mountDepth > 0 && (mount.bindDepth ?? 0) > (slot.bindDepth ?? Number.POSITIVE_INFINITY);
  if (mount.existing !== folder) {
    if (!isBareFolder && mount.isMountPoint && mount.depth === slot.mountDepth) return undefined;
    return `the drive ${folder} is missing. Mount it, or create this folder on a new drive, which is then rebuilt`;
  }
  if (!isBareFolder && (mount.isMountPoint || mount.depth >= slot.mountDepth)) return undefined;
  const marker = path.join(folder, REBUILD_MARKER);
  return `the drive ${folder} is not mounted. Mount it or a new one. To rebuild it where it is now, create the file ${marker}`;
}

export function foreignDriveMessage({ folder }: Drive, own: readonly Drive[]): string {
  return `${folder} and ${own[0]?.folder} belong to different servers. Mount the right drive, or an empty one`;
}

/**
 * A cluster that runs with the quorums of plain nodes keeps them while each machine has one drive. With more, they
 * could all be met within one machine.
 */
function quorumsOf({ drives, address, members, fresh }: LayoutInput, [first]: readonly Drive[]): Layout["quorums"] {
  const otherHosts = members
    .map(({ baseUrl }) => new URL(baseUrl).hostname)
    .filter((host) => host !== URL.parse(address)?.hostname);
  if (drives.length > 1 || new Set(otherHosts).size < otherHosts.length) return "majority";
  if (first?.record) return first.record.layout.quorums;
  return first?.known?.members.length && !first.isRecordDamaged ? "plain" : fresh.quorums;
}
