/** Capacity, usage and online drives under MinIO's names, so that alerts which were written for MinIO still fire. */

import type { BucketTotals } from "../../model/metadata/store/lists.ts";
import { usableBytesOf } from "./capacity.ts";
import type { HealthFacts } from "./snapshot.ts";
import { sumOf } from "./space.ts";

interface Sample {
  readonly value: number;
  readonly labels?: Readonly<Record<string, string>>;
}

/** The samples of each gauge, by its name. */
type Gauges = Readonly<Record<string, number | readonly Sample[]>>;

/** Null means unknown. The gauges are then left out, because a zero would raise a false alert. */
export interface MinioMetricsSources {
  readonly facts: HealthFacts | null;
  readonly buckets: readonly BucketTotals[] | null;
  /** The label `server`, which version 2 of MinIO's metrics has. */
  readonly server: string;
}

/**
 * Returns the gauges that MinIO has at a path below `/minio/`, in the text format of Prometheus. Each path has only its
 * own, because a sum over two scrape jobs would otherwise count them twice.
 */
export function minioMetricsAt(path: string, { facts, buckets, server }: MinioMetricsSources): string {
  if (path === "v2/metrics/node") return textOf({ ...(facts && drivesOfMachine(facts)) }, { server });
  if (path === "v2/metrics/bucket") return textOf({ ...(buckets && bucketUsageV2(buckets)) }, { server });
  if (path === "v2/metrics/cluster") {
    return textOf({ ...(facts && healthV2(facts)), ...(buckets && usageV2(buckets)) }, { server });
  }
  // A path of version 3 has the gauges whose names begin with it, as `/cluster/health` has `minio_cluster_health_…`.
  const prefix = path.replace(/^metrics\/v3/, "minio").replaceAll("/", "_");
  const all = Object.entries({ ...(facts && healthV3(facts)), ...(buckets && usageV3(buckets)) });
  return textOf(Object.fromEntries(all.filter(([name]) => name.startsWith(prefix))), {});
}

function healthV2(facts: HealthFacts): Gauges {
  const { drives, machines } = availabilityOf(facts);
  return {
    ...capacityOf(facts, "minio_cluster_capacity"),
    minio_cluster_drive_total: drives.total,
    minio_cluster_drive_online_total: drives.online,
    minio_cluster_drive_offline_total: drives.offline,
    // Older releases of MinIO, and the alerts from their time, say "disk".
    minio_cluster_disk_total: drives.total,
    minio_cluster_disk_online_total: drives.online,
    minio_cluster_disk_offline_total: drives.offline,
    minio_cluster_nodes_online_total: machines.online,
    minio_cluster_nodes_offline_total: machines.offline,
  };
}

function healthV3(facts: HealthFacts): Gauges {
  const { drives, machines } = availabilityOf(facts);
  return {
    ...capacityOf(facts, "minio_cluster_health_capacity"),
    minio_cluster_health_drives_count: drives.total,
    minio_cluster_health_drives_online_count: drives.online,
    minio_cluster_health_drives_offline_count: drives.offline,
    minio_cluster_health_nodes_online_count: machines.online,
    minio_cluster_health_nodes_offline_count: machines.offline,
  };
}

function usageV2(buckets: readonly BucketTotals[]): Gauges {
  return {
    minio_cluster_bucket_total: buckets.length,
    minio_cluster_usage_object_total: sumOf(buckets, objectCountOf),
    minio_cluster_usage_total_bytes: sumOf(buckets, bytesOf),
  };
}

function bucketUsageV2(buckets: readonly BucketTotals[]): Gauges {
  return {
    minio_bucket_usage_object_total: byBucket(buckets, objectCountOf),
    minio_bucket_usage_total_bytes: byBucket(buckets, bytesOf),
  };
}

function usageV3(buckets: readonly BucketTotals[]): Gauges {
  return {
    minio_cluster_usage_objects_buckets_count: buckets.length,
    minio_cluster_usage_objects_count: sumOf(buckets, objectCountOf),
    minio_cluster_usage_objects_total_bytes: sumOf(buckets, bytesOf),
    minio_cluster_usage_buckets_objects_count: byBucket(buckets, objectCountOf),
    minio_cluster_usage_buckets_total_bytes: byBucket(buckets, bytesOf),
  };
}

function drivesOfMachine(facts: HealthFacts): Gauges {
  const own = facts.survey.machines.find(({ nodes }) => nodes.includes(facts.status.node.uuid))?.nodes ?? [];
  const { total, online, offline } = countOnline(own, (uuid) => isDriveOnline(facts, uuid));
  const sizes = driveSizesOf(facts).filter(({ uuid }) => own.includes(uuid));
  const byDrive = (read: (size: DriveSize) => number) =>
    sizes.map((size) => ({ value: read(size), labels: { drive: size.uuid } }));
  return {
    minio_node_drive_total: total,
    minio_node_drive_online_total: online,
    minio_node_drive_offline_total: offline,
    minio_node_drive_total_bytes: byDrive(({ totalBytes }) => totalBytes),
    minio_node_drive_free_bytes: byDrive(({ freeBytes }) => freeBytes),
    minio_node_drive_used_bytes: byDrive(({ totalBytes, freeBytes }) => totalBytes - freeBytes),
  };
}

/** A node of cask is what MinIO calls a drive, and a machine is what MinIO calls a node. */
function availabilityOf(facts: HealthFacts) {
  const { nodes, machines } = facts.survey;
  const running = new Set(nodes.filter(({ isUp }) => isUp).map(({ uuid }) => uuid));
  return {
    drives: countOnline(nodes, ({ uuid }) => isDriveOnline(facts, uuid)),
    machines: countOnline(machines, (machine) => machine.nodes.some((uuid) => running.has(uuid))),
  };
}

function countOnline<T>(items: readonly T[], isOnline: (item: T) => boolean) {
  const online = items.filter(isOnline).length;
  return { total: items.length, online, offline: items.length - online };
}

function isDriveOnline({ survey }: HealthFacts, uuid: string): boolean {
  return survey.nodes.some((node) => node.uuid === uuid && node.isUp && !node.isFailing);
}

interface DriveSize {
  readonly uuid: string;
  readonly totalBytes: number;
  readonly freeBytes: number;
}

/** Includes drives that refuse writes, because a full one must not vanish from the alert on its free space. */
function driveSizesOf(facts: HealthFacts): DriveSize[] {
  return facts.nodes.flatMap(({ uuid, overview }) => {
    const { totalBytes = null, freeBytes = null } = overview ?? {};
    if (totalBytes === null || freeBytes === null) return [];
    return { uuid, totalBytes, freeBytes };
  });
}

function capacityOf(facts: HealthFacts, prefix: string): Gauges {
  const sizes = driveSizesOf(facts);
  if (sizes.length === 0) return {};
  const totals = sizes.map(({ totalBytes }) => totalBytes);
  const frees = sizes.map(({ freeBytes }) => freeBytes);
  return {
    [`${prefix}_raw_total_bytes`]: sumOf(totals, Number),
    [`${prefix}_raw_free_bytes`]: sumOf(frees, Number),
    [`${prefix}_usable_total_bytes`]: usableBytesOf(totals, facts.survey.replication),
    [`${prefix}_usable_free_bytes`]: usableBytesOf(frees, facts.survey.replication),
  };
}

function objectCountOf({ files }: BucketTotals): number {
  return files;
}

function bytesOf({ bytes, old }: BucketTotals): number {
  return bytes + (old?.bytes ?? 0);
}

function byBucket(buckets: readonly BucketTotals[], read: (totals: BucketTotals) => number): Sample[] {
  return buckets.map((totals) => ({ value: read(totals), labels: { bucket: totals.bucket } }));
}

function textOf(gauges: Gauges, commonLabels: Sample["labels"]): string {
  let text = "";
  for (const [name, given] of Object.entries(gauges)) {
    const samples: readonly Sample[] = typeof given === "number" ? [{ value: given }] : given;
    text += `# HELP ${name} As in MinIO\n# TYPE ${name} gauge\n`;
    for (const { value, labels } of samples) {
      const pairs = Object.entries({ ...labels, ...commonLabels }).map(
        ([label, of]) => `${label}=${JSON.stringify(of)}`,
      );
      text += pairs.length > 0 ? `${name}{${pairs.join()}} ${value}\n` : `${name} ${value}\n`;
    }
  }
  return text;
}
