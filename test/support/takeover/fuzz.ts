/** Mutates one file of a real volume at a time, and reads what it belongs to. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { loadConfig } from "../../../src/config/config.ts";
import { serverSettings } from "../../../src/config/minio/translation.ts";
import type { SourceBucket } from "../../../src/server/takeover/buckets.ts";
import type { Hashes } from "../../../src/server/takeover/format/hashes.ts";
import { unpackAll } from "../../../src/server/takeover/format/message-pack.ts";
import { objectsOf } from "../../../src/server/takeover/objects.ts";
import { Problems } from "../../../src/server/takeover/problems.ts";
import { readSetup } from "../../../src/server/takeover/survey.ts";
import { Volume } from "../../../src/server/takeover/volume.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { VARIABLES } from "./server.ts";

/** How the runtime words the mistakes of a parser. */
const CRASH =
  /Cannot read prop|is not (a function|iterable)|out of range|outside (of )?buffer|call stack|allocation|Invalid (array|string) length/i;
const LONG_LENGTHS = ["ddffffffff", "dfffffffff", "c6ffffffff", "cf7fffffffffffffff", "91".repeat(40), "ffffffff7f"];

/**
 * - `raw` changes any bytes. The result must be an error, or the same as before.
 * - `data` also corrects the checksum of the block, so the decoders behind it get the damage.
 * - `metadata` does so for `xl.meta`. That may describe another valid object, so it must only end without a crash.
 */
type Mode = "raw" | "data" | "metadata";

function mutate(original: Buffer, mode: Mode, random: SeededRandom, hashes: Hashes): Buffer {
  const below = (limit: number) => Math.floor(random.next() * limit);
  const damage = (bytes: Buffer) => {
    for (let count = 1 + below(2); count > 0; count--) {
      const at = below(Math.min(bytes.length, [40, 1_000, bytes.length][below(3)] as number));
      if (below(2)) bytes[at] = (bytes[at] as number) ^ (1 << below(8));
      else bytes.write(LONG_LENGTHS[below(12)] ?? random.hex(1 + below(8)), at, "hex");
    }
    return bytes;
  };
  const bytes = Buffer.from(original);
  if (mode === "raw") {
    const at = below(bytes.length);
    return (
      [bytes.subarray(0, at), Buffer.concat([bytes.subarray(0, at), bytes.subarray(below(bytes.length))])][below(6)] ??
      damage(bytes)
    );
  }
  const [list, , , inline] = (
    bytes.toString("latin1", 0, 4) === "XL2 " ? unpackAll(bytes.subarray(8)) : []
  ) as Buffer[];
  if (list && mode === "metadata")
    bytes.writeUInt32BE(hashes.ofMetadata(damage(list)), list.byteOffset - bytes.byteOffset + list.length + 1);
  else {
    const block = list ? (Object.values(inline ?? {})[0] as Buffer | undefined) : bytes.subarray(0, 32 + 2 ** 20);
    if (block?.length) block.set(hashes.ofBlock(damage(block.subarray(32))));
  }
  return bytes;
}

async function readObject(volume: Volume, buckets: readonly SourceBucket[], folder: string, problems: Problems) {
  const alone = Object.assign(Object.create(volume), {
    objectsIn: (bucket: string) => (folder.startsWith(`${bucket}/`) ? [folder] : []),
  });
  const hash = createHash("sha1");
  for await (const { bucket, name, versions } of objectsOf(alone, buckets, problems)) {
    hash.update(JSON.stringify(versions));
    await problems.attempt(`${bucket}/${name}`, async () => {
      for (const part of versions.flatMap(({ parts }) => parts))
        for await (const chunk of part.read()) hash.update(chunk);
    });
  }
  return hash.digest("hex");
}

/** Rejects with the seed of a violation. `folder` must come from `writeSample`. */
export async function fuzzVolume(folder: string, firstSeed: number, count: number) {
  const { config } = loadConfig(
    serverSettings([folder], { ...VARIABLES, CASK_CLUSTER_SECRET: "a secret for tests" }).env,
  );
  const volume = await Volume.open(folder, config.CASK_ENCRYPTION_KEYS, new AbortController().signal);
  const { buckets } = await readSetup(volume, config, new Problems());
  const files = (readdirSync(folder, { recursive: true }) as string[])
    .filter((name) =>
      /^(\w|\.minio\.sys\/(config\/iam\/\w.*\/|buckets\/\w+\/\.metadata)).*\/(xl\.meta|part\.\d+)$/.test(name),
    )
    .sort();
  const originals = new Map<string, string>();
  const counts = { errors: 0, unchanged: 0, otherValid: 0 };
  for (let seed = firstSeed; seed < firstSeed + count; seed++) {
    const random = new SeededRandom(seed);
    const file = files[Math.floor(random.next() * files.length)] as string;
    const mode = (["raw", "data", "metadata"] as const)[seed % 3] as Mode;
    const isSetup = file.startsWith(".");
    const object = dirname(file.endsWith("xl.meta") ? file : dirname(file));
    const read = async (problems: Problems) => {
      if (!isSetup) return readObject(volume, buckets, object, problems);
      const setup = await readSetup(volume, config, problems);
      return JSON.stringify([setup.buckets, setup.iam.keys, [...setup.iam.policies]]);
    };
    if (!originals.has(object)) originals.set(object, await read(new Problems(assert.fail)));
    const bytes = readFileSync(join(folder, file));
    const lines: string[] = [];
    writeFileSync(join(folder, file), mutate(bytes, mode, random, volume.hashes));
    const isSame = (await read(new Problems((line) => lines.push(line)))) === originals.get(object);
    writeFileSync(join(folder, file), bytes);
    const hasSecondCheck = /\.txt$|\/(s3|kms|iam)\//.test(object);
    const where = `seed ${seed}, ${mode}, ${file}: ${lines.join("; ") || "wrong data"}`;
    assert(isSame || lines.length > 0 || mode === "metadata" || (mode === "data" && !hasSecondCheck), where);
    assert(
      lines.every((line) => !CRASH.test(line) && (isSetup || line.startsWith(object.replace("__XLDIR__", "/")))),
      where,
    );
    counts[lines.length > 0 ? "errors" : isSame ? "unchanged" : "otherValid"]++;
  }
  return counts;
}
