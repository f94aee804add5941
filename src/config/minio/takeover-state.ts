/** `takeover.json`: how far the copy of a MinIO volume has come. Each start reads it, without loading `takeover/`. */
import { stat } from "node:fs/promises";
import path from "node:path";
import * as v from "valibot";
import { StateFile } from "../../dht/storage/fs/state-file.ts";

export const MINIO_FOLDER = ".minio.sys";
export const TAKEOVER_FILE = "takeover.json";

const STATE = v.object({
  state: v.picklist(["running", "done"]),
  /** A digest of MinIO's objects, settings and users. */
  digest: v.string(),
  /** `activityOf` when the digest was made. */
  activity: v.string(),
  /** The path of the volume, relative to the state folder. Releases before 0.8 omit it. */
  volume: v.optional(v.string()),
});

export type TakeoverState = v.InferOutput<typeof STATE>;

/** Rejects if the file is damaged. */
export async function readTakeover(stateFolder: string): Promise<TakeoverState | null> {
  return v.parse(
    v.nullable(STATE),
    await new StateFile(stateFolder, TAKEOVER_FILE).read((json) => v.parse(STATE, json)),
  );
}

export function writeTakeover(stateFolder: string, state: TakeoverState): Promise<void> {
  // A copy that still said `running` would allow discarding data that clients have stored since.
  return new StateFile(stateFolder, TAKEOVER_FILE).write(state, state.state === "done");
}

/** `activityOf` a folder without MinIO's files. */
export const NO_ACTIVITY = ",";

/** Changes when MinIO starts, or stores or deletes an object, and also when the volume is copied. */
export async function activityOf(folder: string): Promise<string> {
  return (await activityTimesOf(folder)).map((ms) => ms ?? "").join();
}

/** The modification times of the folders through which MinIO writes and deletes. Null stands for a missing one. */
export function activityTimesOf(folder: string): Promise<(number | null)[]> {
  const timeOf = (name: string) =>
    stat(path.join(folder, MINIO_FOLDER, name)).then(
      ({ mtimeMs }) => mtimeMs,
      () => null,
    );
  return Promise.all(["tmp", "tmp/.trash"].map(timeOf));
}
