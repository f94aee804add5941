/** Answers `mc admin info`, `mc stat` and `mc quota`. */
import * as v from "valibot";
import { checkBucket } from "../../../core/bucket-name.ts";
import { count, parserOf } from "../../../core/json.ts";
import { parseJsonObject } from "../../../dht/peer/protocol.ts";
import type { Caller } from "../../access/caller.ts";
import type { S3Context } from "../../serving/context.ts";
import type { DriveSpace } from "../../status/drives.ts";
import { sumOf } from "../../status/space.ts";
import { S3Error } from "../errors.ts";
import type { Commands } from "./command.ts";

const bytes = v.optional(count());
const none = v.optional(v.literal(0));
const quotaIn = parserOf(
  v.object({ quota: bytes, size: bytes, quotatype: v.optional(v.picklist(["", "hard"])), rate: none, requests: none }),
  (field) => `${field}: cask supports only a hard quota in bytes`,
);

export const SERVER_COMMANDS: Commands = {
  "GET info": { run: describeCluster },
  "GET datausageinfo": {
    isForAllKeys: true,
    run: (context, _given, _body, key, req) => describeUsage(context, { ...context.access.callerOf(req), key }),
  },
  "PUT set-bucket-quota": {
    async run(context, given, body) {
      const { quota, size } = quotaIn(parseJsonObject(body));
      await context.objects.bucketRequests.set(await existing(context, given("bucket")), {
        quotaBytes: size || quota || null,
      });
    },
  },
  "GET get-bucket-quota": {
    async run(context, given) {
      const { quotaBytes } = await context.objects.bucketRequests.settings(await existing(context, given("bucket")));
      context.objects.buckets.assertIntact(given("bucket"));
      return { quota: quotaBytes ?? 0, size: quotaBytes ?? 0, ...(quotaBytes && { quotatype: "hard" }) };
    },
  },
};

async function existing({ objects }: S3Context, bucket: string): Promise<string> {
  checkBucket(bucket);
  if (await objects.bucketRequests.exists(bucket)) return bucket;
  throw new S3Error(404, "NoSuchBucket");
}

/** `mc stat` shows an empty bucket if this request fails, so each access key gets the buckets that it may list. */
async function describeUsage({ access, objects, clock }: S3Context, caller: Caller) {
  const names = await objects.bucketRequests.list((bucket) => access.mayCount(caller, bucket));
  const totals = new Map(objects.buckets.totals().map((each) => [each.bucket, each]));
  const buckets = new Map(
    names.map((name) => {
      const { files = 0, bytes = 0, old } = totals.get(name) ?? {};
      // As in MinIO, the size includes noncurrent versions.
      return [name, { size: bytes + (old?.bytes ?? 0), objectsCount: files, versionsCount: files + (old?.files ?? 0) }];
    }),
  );
  return {
    lastUpdate: new Date(clock.wallMs()).toISOString(),
    bucketsCount: buckets.size,
    objectsCount: sumOf([...buckets.values()], ({ objectsCount }) => objectsCount),
    objectsTotalSize: sumOf([...buckets.values()], ({ size }) => size),
    bucketsUsageInfo: Object.fromEntries(buckets),
  };
}

/** Each node appears as a server with one drive. It needs no quorum, so that it also answers during an outage. */
async function describeCluster({ objects, view, s3Region, driveSpace }: S3Context) {
  const spaces = await driveSpace();
  const { nodes, self } = view();
  const totals = objects.buckets.totals();
  const sum = (of: (bucket: (typeof totals)[number]) => number) => totals.reduce((all, each) => all + of(each), 0);
  const network = Object.fromEntries(
    nodes.map(({ baseUrl, live }) => [new URL(baseUrl).host, live ? "online" : "offline"]),
  );
  const servers = nodes.map(({ uuid, baseUrl, version, live, writeable }, i) => ({
    state: live ? "online" : "offline",
    endpoint: new URL(baseUrl).host,
    version: `cask ${version}`,
    ...(uuid === self && { uptime: Math.round(process.uptime()) }),
    network,
    poolNumber: 1,
    drives: [
      {
        uuid,
        endpoint: baseUrl,
        state: driveState({ live, writeable }),
        disk_index: i,
        ...spaceFields(spaces.get(uuid)),
      },
    ],
  }));
  const onlineDisks = nodes.filter(({ live }) => live).length;
  return {
    mode: "online",
    region: s3Region,
    buckets: { count: (await objects.buckets.listInSteps()).length },
    objects: { count: sum(({ files }) => files) },
    versions: { count: sum(({ files, old }) => files + (old?.files ?? 0)) },
    usage: { size: sum(({ bytes, old }) => bytes + (old?.bytes ?? 0)) },
    backend: {
      backendType: "Replicated",
      onlineDisks,
      offlineDisks: nodes.length - onlineDisks,
      totalSets: [1],
      totalDrivesPerSet: [nodes.length],
    },
    servers,
  };
}

function spaceFields(space: DriveSpace | undefined) {
  if (!space) return {};
  const { totalBytes, freeBytes } = space;
  return { totalspace: totalBytes, usedspace: totalBytes - freeBytes, availspace: freeBytes };
}

function driveState({ live, writeable }: { live: boolean; writeable: boolean }): string {
  if (!live) return "offline";
  return writeable ? "ok" : "read-only";
}
