/** A move of a bucket that has more than one page of versions, in folders whose names begin alike. */

import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { paginateListObjectsV2, type S3 } from "@aws-sdk/client-s3";
import { forEachOf } from "../../../src/core/async/concurrently.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { eventually } from "../processes/processes.ts";
import type { Server } from "../takeover/server.ts";
import { type From, startImport } from "./command.ts";

const Bucket = "photos";
/** Servers that store folders as directories sort these otherwise than S3 does. The first page ends within the first. */
const FOLDERS = ["images/", "images-small/", "images.old/", "images 2/", "images/sub/", "images0/", "images+"];
const IN_FIRST_FOLDER_COUNT = 1_010;

export class LargeBucketMove {
  private readonly source: From & { readonly s3: S3 };
  private readonly cask: Server;
  private readonly random: SeededRandom;
  /** The MD5 of each current object, by the source's acknowledgements and not by its listings. */
  private readonly current = new Map<string, string>();
  private readonly versions: { readonly Key: string; readonly VersionId: string; readonly md5: string }[] = [];
  private hasVersioning = false;

  constructor(source: From & { readonly s3: S3 }, cask: Server, seed: number) {
    this.source = source;
    this.cask = cask;
    this.random = new SeededRandom(seed);
  }

  /** Resolves with the exit codes of two runs. Rejects if one of them hides a difference. */
  async run(hasVersioning: boolean): Promise<(number | null)[]> {
    const { s3 } = this.source;
    await s3.createBucket({ Bucket });
    // SeaweedFS needs some time until it takes the first upload.
    await eventually(() => this.put(`${FOLDERS[1]}0`), 120_000);
    for (let i = 0; i < 30; i++) await this.change();
    this.hasVersioning = hasVersioning;
    if (hasVersioning) await s3.putBucketVersioning({ Bucket, VersioningConfiguration: { Status: "Enabled" } });
    const keys = Array.from({ length: IN_FIRST_FOLDER_COUNT }, (_, i) => `${FOLDERS[0]}${i}`);
    await forEachOf(keys, 8, (key) => this.put(key));
    const exitCodes = [];
    for (let round = 0; round < 2; round++) {
      for (let i = 0; i < 150; i++) await this.change();
      exitCodes.push(await this.importAndJudge());
    }
    return exitCodes;
  }

  private async change(): Promise<void> {
    const Key = `${FOLDERS[this.below(FOLDERS.length)]}${this.below(12)}`;
    if (!this.current.has(Key) || this.random.next() < 0.7) return this.put(Key);
    await this.source.s3.deleteObject({ Bucket, Key });
    this.current.delete(Key);
  }

  private async put(Key: string): Promise<void> {
    const Body = this.random.hex(8);
    const { VersionId } = await this.source.s3.putObject({ Bucket, Key, Body });
    this.current.set(Key, hash("md5", Body));
    if (VersionId && this.hasVersioning) this.versions.push({ Key, VersionId, md5: hash("md5", Body) });
  }

  private async importAndJudge(): Promise<number | null> {
    const { exitCode, output } = await startImport(this.source, this.cask, Bucket, "--delete", "--yes").ended;
    assert.equal((await this.cask.send(`HEAD /${Bucket}`)).status, 200, output);
    const inCask = new Map<string, string>();
    for await (const { Contents = [] } of paginateListObjectsV2({ client: this.cask.s3 }, { Bucket })) {
      for (const { Key = "", ETag = "" } of Contents) inCask.set(Key, ETag.replaceAll('"', ""));
    }
    if (exitCode !== 0) {
      assert.notDeepEqual(inCask, this.current, `both are equal, but:\n${output}`);
      assert.match(output, /Differs: photos\//);
      return exitCode;
    }
    assert.deepEqual(inCask, this.current, "exit code 0, but the objects differ");
    await forEachOf(this.versions, 8, async ({ Key, VersionId, md5 }) => {
      assert.equal((await this.cask.s3.headObject({ Bucket, Key, VersionId })).ETag, `"${md5}"`);
    });
    return exitCode;
  }

  private below(count: number): number {
    return Math.floor(this.random.next() * count);
  }
}
