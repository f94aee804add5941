import * as v from "valibot";
import { CaskError } from "../../../core/errors.ts";
import { count, parserOf } from "../../../core/json.ts";
import type { FileSystem } from "../../storage/fs/file-system.ts";
import { StateFile } from "../../storage/fs/state-file.ts";
import { announcementOf } from "./announcement.ts";
import { type HomePlan, parseHomePlan } from "./home-map.ts";

/** The homes that other nodes may be relying on, and the epoch in which they do. */
export interface Pledge {
  readonly epoch: number;
  readonly plan: HomePlan;
}

const STAGES = ["entered", "checked", "confirmed"] as const;

/** `Epochs` explains these. From the stage `checked` on, the pledge is that of this epoch. */
export interface EpochState {
  /** 0 before the first one. */
  readonly epoch: number;
  readonly stage: (typeof STAGES)[number];
  readonly pledge: Pledge | null;
}

const PLEDGE = v.object({ epoch: count(1), plan: v.pipe(v.unknown(), v.transform(parseHomePlan)) });
const STATE = v.object({ epoch: count(), stage: v.picklist(STAGES), pledge: v.nullable(PLEDGE) });

const explain = (field: string, why: string) => `${field}: ${why}`;
const parseState: (json: unknown) => EpochState = parserOf(STATE, explain);

/** Throws BAD_REQUEST. */
export const parsePledge: (json: unknown) => Pledge = parserOf(PLEDGE, explain);

function parseSaved(json: object): EpochState {
  try {
    return parseState(json);
  } catch (error) {
    throw new CaskError("BAD_ROOT", "epoch.json is invalid: move it away, and this node asks the others", error);
  }
}

/** `epoch.json`. A node announces only what it has saved here. */
export class EpochFile {
  saved: EpochState;
  announced: string;
  /** See `KnownCluster.keepsEpochs`. False without a file, and while it is from before a rollback. */
  isCurrent: boolean;
  private readonly file: StateFile;
  private isClosed = false;

  private constructor(file: StateFile, saved: EpochState) {
    this.file = file;
    this.saved = saved;
    this.isCurrent = saved.epoch > 0;
    this.announced = announcementOf(saved.epoch, undefined, false);
  }

  /** `isCurrent`: see `KnownCluster.keepsEpochs`. */
  static async load(stateFolder: string, isCurrent: boolean, files?: FileSystem): Promise<EpochFile> {
    const file = new StateFile(stateFolder, "epoch.json", files);
    const json = await file.read(parseState);
    const saved: EpochState = json ? parseSaved(json) : { epoch: 0, stage: "entered", pledge: null };
    const loaded = new EpochFile(file, saved);
    if (isCurrent || saved.stage === "entered") return loaded;
    // Another release may have left blobs astray. The others learn of that when this node announces the next epoch.
    const next = { ...saved, epoch: saved.epoch + 1, stage: "entered" } as const;
    await loaded.save(next, announcementOf(next.epoch, undefined, false)).catch(() => {
      loaded.saved = { ...saved, stage: "entered" }; // a node on a full disk must still start
      loaded.isCurrent = false;
    });
    return loaded;
  }

  async save(state: EpochState, announcement: string): Promise<void> {
    if (this.isClosed) throw new CaskError("STOPPING", "this node is stopping");
    await this.file.write(state);
    this.saved = state;
    this.isCurrent = true;
    this.announced = announcement;
  }

  /** After this, a late request writes nothing into a folder that this node has given up. */
  close(): Promise<void> {
    this.isClosed = true;
    return this.file.written();
  }
}
