import { isDeepStrictEqual } from "node:util";
import { CaskError } from "../../core/errors.ts";
import type { Random } from "../../core/random.ts";
import { parseNodeId } from "../peer/protocol.ts";
import type { FileSystem } from "../storage/fs/file-system.ts";
import { StateFile } from "../storage/fs/state-file.ts";

export interface IdentityState {
  readonly uuid: string;
  /** The volume with which this UUID was last used, or null. */
  readonly store: string | null;
  /** The node is rebuilding, so "absent" from it means "unknown". */
  readonly incomplete: boolean;
  /** When an operator started to drain the node (wall clock), or null. */
  readonly drainingSinceMs: number | null;
  /** The drain has ended, so the cluster no longer needs this node. */
  readonly drained?: true;
  /** The time of the last `cask retire` that this node obeyed. It does not obey that one again after a cancellation. */
  readonly retiredMs?: number;
  /** A text that the metadata database has, too, unless it was put back from a backup. */
  readonly namesToken?: string;
}

export interface IdentityHooks {
  /** Called when a change that other nodes must learn is saved. */
  onChange(): void;
}

interface IdentityOptions {
  readonly stateFolder: string;
  readonly configuredUuid: string | undefined;
  readonly random: Random;
  readonly files?: FileSystem;
}

/** The UUID of this node, and whether its data folder is the one that other nodes know. */
export class Identity {
  readonly isNew: boolean;
  private readonly hooks: IdentityHooks;
  private readonly file: StateFile;
  private state: IdentityState;
  private hasCopy = false;

  private constructor(file: StateFile, state: IdentityState, isNew: boolean, hooks: IdentityHooks) {
    this.hooks = hooks;
    this.isNew = isNew;
    this.file = file;
    this.state = state;
  }

  /**
   * Returns only the UUID, for volumes that belong to one. A new UUID is saved first, and a generated one only if
   * `assertNew` resolves.
   */
  static async uuidOf(options: IdentityOptions, assertNew?: () => Promise<void>): Promise<string> {
    const { file, kept, uuid } = await read(options);
    if (!kept && options.configuredUuid === undefined) await assertNew?.();
    if (!kept)
      await file.write({ uuid, store: null, incomplete: false, drainingSinceMs: null } satisfies IdentityState);
    return uuid;
  }

  /**
   * `isAlone`: the node knows no other node and has no neighbors, so that nobody knows its UUID
   * with another data folder.
   * `isVolatile`: the backend is expected to lose its blobs with each restart.
   */
  static async load(
    options: IdentityOptions & IdentityHooks & { store: string; isAlone?: boolean; isVolatile?: boolean },
  ): Promise<Identity> {
    const { file, kept, uuid } = await read(options);
    const sameUuid = kept?.uuid === uuid;
    const { isAlone = false, isVolatile = false } = options;
    const isOtherStore = sameUuid && kept.store !== null && kept.store !== options.store;
    const replaced = isOtherStore && !(isAlone && isVolatile);
    // The others may know this UUID with another data folder.
    const fromElsewhere = kept !== null && !sameUuid && !isAlone;
    const incomplete = replaced || fromElsewhere || (sameUuid && kept.incomplete);
    const drainingSinceMs = sameUuid ? kept.drainingSinceMs : null;
    const token = kept?.namesToken === undefined ? {} : { namesToken: kept.namesToken };
    const state: IdentityState = {
      ...(sameUuid && kept),
      uuid,
      store: options.store,
      incomplete,
      drainingSinceMs,
      ...token,
    };
    // A node on a full disk must still be able to start.
    if (!isDeepStrictEqual(state, kept)) await file.write(state);
    return new Identity(file, state, kept === null, options);
  }

  get uuid(): string {
    return this.state.uuid;
  }

  get incomplete(): boolean {
    return this.state.incomplete;
  }

  get drainingSinceMs(): number | null {
    return this.state.drainingSinceMs;
  }

  get isDrained(): boolean {
    return this.state.drained === true;
  }

  get namesToken(): string | null {
    return this.state.namesToken ?? null;
  }

  async setNamesToken(namesToken: string): Promise<void> {
    this.state = { ...this.state, namesToken };
    const isFirst = !this.hasCopy;
    this.hasCopy = true;
    await this.file.write(this.state, isFirst); // a copy with an older token only means one more comparison
  }

  async markComplete(): Promise<void> {
    if (this.state.incomplete) await this.change({ incomplete: false });
  }

  /** Resolves when it is saved. From then on this node vouches for nothing. `null` ends it. */
  async markDraining(sinceMs: number | null): Promise<void> {
    if (this.state.drainingSinceMs !== null && sinceMs !== null) return;
    const { drained: _, ...state } = this.state;
    this.state = state;
    await this.change({ drainingSinceMs: sinceMs });
  }

  async markDrained(): Promise<void> {
    if (this.drainingSinceMs !== null) await this.change({ drained: true });
  }

  /** Begins a drain. Resolves with false if this request was obeyed before. */
  async markRetired(retiredMs: number): Promise<boolean> {
    if (retiredMs <= (this.state.retiredMs ?? 0)) return false;
    await this.change({ retiredMs, drainingSinceMs: this.drainingSinceMs ?? retiredMs });
    return true;
  }

  /** Another member knows this UUID with another volume, or blobs were lost. */
  async markIncomplete(): Promise<void> {
    if (!this.state.incomplete) await this.change({ incomplete: true });
  }

  private async change(what: Partial<IdentityState>): Promise<void> {
    this.state = { ...this.state, ...what };
    await this.file.write(this.state);
    this.hooks.onChange();
  }
}

async function read({ stateFolder, configuredUuid, random, files }: IdentityOptions) {
  const file = new StateFile(stateFolder, "node.json", files);
  const kept = parseKept(await file.read(parseKept));
  return { file, kept, uuid: configuredUuid ?? kept?.uuid ?? random.uuid() };
}

function parseKept(value: object | null): IdentityState | null {
  if (value === null) return null;
  const { uuid, store, incomplete, drainingSinceMs, drained, retiredMs, namesToken } = value as Record<string, unknown>;
  try {
    if (typeof store !== "string" && store !== null) throw new Error("expected text as the store");
    const since = typeof drainingSinceMs === "number" ? drainingSinceMs : null;
    const token = typeof namesToken === "string" ? { namesToken } : {};
    const drain = {
      ...(drained === true && ({ drained } as const)),
      ...(typeof retiredMs === "number" && { retiredMs }),
    };
    return {
      uuid: parseNodeId(uuid),
      store,
      incomplete: incomplete === true,
      drainingSinceMs: since,
      ...drain,
      ...token,
    };
  } catch (error) {
    const message = "node.json has no uuid or store; restore it, or move it away and set CASK_UUID";
    throw new CaskError("BAD_ROOT", message, error);
  }
}
