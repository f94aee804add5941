import { existsSync } from "node:fs";
import path from "node:path";
import { type Environment, loadConfig } from "../../config/config.ts";
import { OWN_FOLDER } from "../../config/minio/folder.ts";
import { MINIO_FOLDER } from "../../config/minio/takeover-state.ts";
import { isSet, readStart, serverSettings } from "../../config/minio/translation.ts";
import { refuseNewMetadataOnShare } from "../../config/node-folders.ts";
import { withDefaults } from "../../config/resolve.ts";
import { CaskError } from "../../core/errors.ts";
import { checkWritable } from "./data-folder.ts";
import { intactVersions, objectsOf } from "./objects.ts";
import { Problems } from "./problems.ts";
import { checkSpace, summaryOf, survey } from "./survey.ts";
import { inspectVolume } from "./takeover.ts";

/** A dry run serves nobody, so it needs no credentials. */
const NOT_CHOSEN_YET = { CASK_CLUSTER_SECRET: "not chosen yet", CASK_ACCESS_KEYS: "dry-run:not-chosen-yet:admin" };

/** `cask server --dry-run`. Writes nothing. Rejects with BAD_CONFIG if cask would not start. */
export async function dryRun(args: readonly string[], env: Environment, print: (line: string) => void): Promise<void> {
  const [folder, second] = readStart(args, env).folders;
  if (!existsSync(path.join(folder, MINIO_FOLDER)))
    throw new CaskError("BAD_CONFIG", `${folder} is not a MinIO volume: it has no ${MINIO_FOLDER}`);
  const given = serverSettings(args, withDefaults(env, NOT_CHOSEN_YET));
  const { config } = loadConfig(given.env, given.origins);
  refuseNewMetadataOnShare(config.CASK_STATE_DIR);
  const isAlone = !second && config.CASK_NEIGHBORS.length === 0;
  const { signal } = new AbortController();
  const { volume, former } = await inspectVolume({
    folder,
    stateFolder: config.CASK_STATE_DIR,
    config,
    isAlone,
    signal,
  });
  if (former?.state === "done") return print(`cask has taken over ${folder}, and MinIO has changed nothing since.`);

  const problems = new Problems((line) => print(`Refused: ${line}`));
  const found = await survey(volume, config, problems);
  for (const note of found.notes) print(`Note: ${note}`);
  print(`Would copy ${summaryOf(found)}.`);
  print(`In ${config.CASK_DISK_BACKEND_ROOT}, ${checkSpace(found, config, former ? new Problems() : problems)}.`);
  // A generated cluster secret is stored in the volume, wherever the data is.
  const secretFolders = isSet(env, "CASK_CLUSTER_SECRET") ? [] : [path.join(folder, OWN_FOLDER)];
  checkWritable([config.CASK_DISK_BACKEND_ROOT, config.CASK_STATE_DIR, ...secretFolders], problems);
  if (former) print("An interrupted copy is there, so the rest needs less.");
  print("Reading all objects to find damaged ones. You can interrupt this.");
  for await (const object of objectsOf(volume, found.buckets, new Problems())) {
    await problems.attempt(`${object.bucket}/${object.name}`, () => intactVersions(object, problems));
  }
  const advice = problems.advice(config.CASK_TAKEOVER_PARTIAL);
  if (advice.length > 0) throw new CaskError("BAD_CONFIG", ["cask would not start.", ...advice].join("\n"));
  print(problems.count > 0 ? "cask would start without what is refused." : "cask can take over this volume.");
}
