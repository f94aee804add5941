import { access, constants, readdir } from "node:fs/promises";
import path from "node:path";
import { assertMounted, REBUILD_MARKER } from "../../../config/expected-mounts.ts";
import { dataFolderIn, OWN_FOLDER, refuseMinioObjects } from "../../../config/minio/folder.ts";
import { activityOf, MINIO_FOLDER, readTakeover, TAKEOVER_FILE } from "../../../config/minio/takeover-state.ts";
import { refuseNewMetadataOnShare } from "../../../config/node-folders.ts";
import { TransientRefusal } from "../../../config/transient-refusal.ts";
import { CaskError, hasCode, messageOf, systemCode } from "../../../core/errors.ts";
import { markerName } from "../../../dht/cluster/duplicate-marker.ts";
import { type KnownCluster, KnownMembers } from "../../../dht/cluster/known-members.ts";
import { fieldsOf } from "../../../dht/peer/protocol.ts";
import { StateFile } from "../../../dht/storage/fs/state-file.ts";
import { type Mount, mountOf } from "./mount.ts";
import { type LayoutRecord, readRecord } from "./record.ts";
import { readSecrets, type SecretFiles } from "./secrets.ts";
import { assertStateIsThere } from "./state-location.ts";

export interface DriveLocation {
  /** The folder that the command line names. */
  readonly folder: string;
  /** `.cask` in that folder, unless a setting names another one. */
  readonly stateFolder: string;
  /** The base URL of its node. */
  readonly url: string;
}

/** What was found at a location. Each part may be missing or damaged on its own. */
export interface Drive extends DriveLocation {
  /** `unwritable`: it has no data, and can't get any. `unreadable`: it may have data. */
  readonly state: "used" | "empty" | "unwritable" | "unreadable";
  /** Why it is unwritable or unreadable. */
  readonly problem?: string;
  /** The problem lies in what the drive holds, so mounting or waiting does not help. */
  readonly isFinal?: boolean;
  readonly mount?: Mount;
  /** An operator has confirmed that the folder is the right one. */
  readonly isConfirmed?: boolean;
  readonly record?: LayoutRecord | undefined;
  readonly isRecordDamaged?: boolean;
  /** The name of its node. */
  readonly node?: string | undefined;
  /** The cluster has refused its node, because another one with that name was running. */
  readonly isDuplicate?: boolean;
  /** The drive's volume id, once its node has run. */
  readonly store?: string | undefined;
  readonly known?: KnownCluster | undefined;
  readonly secrets?: SecretFiles;
  /** `due`: a MinIO volume that is not copied yet. `touched`: MinIO may have run on it since the copy. */
  readonly takeover?: "due" | "touched";
}

/** Changes nothing, and never rejects. */
export async function inspectDrive({ folder, stateFolder, url }: DriveLocation): Promise<Drive> {
  const location = { folder, stateFolder, url };
  // Decides whether an error below makes the drive "unreadable" or merely "unwritable".
  let mayHaveData = true;
  try {
    // A setting may put the state folder outside `folder`, which can then be empty although the node has data.
    const isStateElsewhere = stateFolder !== path.join(folder, OWN_FOLDER);
    const driveEntries = await namesIn(folder);
    // A bare mount point is refused even if it has data, which would be that of a start without the drive.
    await assertMounted(folder);
    if (isStateElsewhere) await assertMounted(stateFolder);
    mayHaveData = isStateElsewhere || driveEntries.includes(OWN_FOLDER);
    const stateEntries = mayHaveData ? await namesIn(stateFolder) : [];
    // Any of these files shows that a node has used the drive. In the default state folder, node.json proves nothing:
    // a node whose drive was unmounted while it ran may have written it into the bare mount point. In a separate state
    // folder it counts, because some backends leave no other file there.
    const signsOfUse = ["layout.json", "cask.json", "files.sqlite", ...(isStateElsewhere ? ["node.json"] : [])];
    const mount = await mountOf(isStateElsewhere ? stateFolder : folder);
    const takeover = await takeoverOf(
      location,
      driveEntries.includes(MINIO_FOLDER),
      stateEntries.includes(TAKEOVER_FILE),
    );
    const found = { ...location, mount, secrets: await readSecrets(folder), ...(takeover && { takeover }) };
    await assertStateIsThere(folder, stateFolder);
    if (signsOfUse.some((name) => stateEntries.includes(name))) {
      const state = await readState(stateFolder);
      const isDuplicate = state.node !== undefined && stateEntries.includes(markerName(state.node));
      return { ...found, ...state, state: "used", isDuplicate };
    }

    // The drive looks empty. Refuse it if it holds the data of a plain node or of MinIO, or is not writable.
    mayHaveData = false;
    refuseNewMetadataOnShare(stateFolder);
    if (!isStateElsewhere) dataFolderIn(folder); // called only because it throws for another node's data folder
    if (!takeover && !driveEntries.includes(MINIO_FOLDER)) refuseMinioObjects(folder);
    const folderToWrite = driveEntries.includes(OWN_FOLDER) && !isStateElsewhere ? stateFolder : mount.existing;
    await access(folderToWrite, constants.W_OK);
    return { ...found, state: "empty", isConfirmed: isStateElsewhere || driveEntries.includes(REBUILD_MARKER) };
  } catch (error) {
    const state = mayHaveData && systemCode(error) !== "ENOTDIR" ? "unreadable" : "unwritable";
    const isFinal = hasCode(error, "BAD_CONFIG") && !(error instanceof TransientRefusal);
    return { ...location, state, problem: cannotUse(folder, error), ...(isFinal && { isFinal }) };
  }
}

async function takeoverOf(
  { folder, stateFolder }: DriveLocation,
  hasMinio: boolean,
  hasTakeoverFile: boolean,
): Promise<Drive["takeover"]> {
  const recorded = hasTakeoverFile ? await readTakeover(stateFolder) : null;
  if (!recorded) return hasMinio ? "due" : undefined;
  if (recorded.state !== "done") return "due"; // the copy has begun, but not finished
  if (!hasMinio) return undefined;
  const hasChangedSinceCopy = recorded.activity !== (await activityOf(folder));
  return hasChangedSinceCopy ? "touched" : undefined;
}

export function cannotUse(folder: string, error: unknown): string {
  if (error instanceof CaskError && error.cause === undefined) return error.message.replace("cask cannot start: ", "");
  const advice = `Check the drive, and let the user ${process.getuid?.()} write to it`;
  return `${folder} can't be used: ${messageOf(error)}. ${advice}`;
}

/** Treats a damaged node.json or member list as missing. The node reports the damage when it starts. */
async function readState(stateFolder: string) {
  const [read, identity, known] = await Promise.all([
    readRecord(stateFolder),
    new StateFile(stateFolder, "node.json").read().catch(() => null),
    new KnownMembers(stateFolder).load().catch(() => undefined),
  ]);
  const record = read === "damaged" ? undefined : (read ?? undefined);
  const fields = fieldsOf(identity);
  const uuid = typeof fields["uuid"] === "string" ? fields["uuid"] : undefined;
  const store = typeof fields["store"] === "string" ? fields["store"] : undefined;
  return { record, isRecordDamaged: read === "damaged", node: record?.node ?? uuid, store, known };
}

function namesIn(folder: string): Promise<string[]> {
  return readdir(folder).catch((error: unknown) => {
    if (systemCode(error) !== "ENOENT") throw error;
    return [];
  });
}
