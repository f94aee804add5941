import { existsSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";
import { fuzzVolume } from "../support/takeover/fuzz.ts";
import { writeSample } from "../support/takeover/sample.ts";

/**
 * `npm run campaign takeover-fuzz [-- --count 30000] [--from 1] [--volume DIR]`: damages the files of a MinIO volume, and
 * expects an error or the right bytes. It needs `minio` in the PATH. After a failure the volume stays, for `--volume`.
 */

const text = { type: "string" } as const;
const { values } = parseArgs({ options: { count: text, from: text, volume: text } });
const folders = new TemporaryFolders();
const { count = 30_000, from = 1, volume = join(await folders.make(), "data") } = values;
if (!existsSync(volume)) await writeSample(volume);
console.log(volume);
console.log(await fuzzVolume(volume, Number(from), Number(count)));
await folders.removeAll();
