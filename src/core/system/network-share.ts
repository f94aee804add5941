/** Recognises network file systems. They can hold blobs, but SQLite does not support them. */

import { realpathSync } from "node:fs";
import path from "node:path";
import { mountEntryOf } from "./mount-table.ts";

const NAMES: Readonly<Record<string, string>> = {
  nfs: "NFS",
  nfs4: "NFS",
  cifs: "SMB",
  smb3: "SMB",
  ceph: "CephFS",
  "ceph-fuse": "CephFS",
  glusterfs: "GlusterFS",
  lustre: "Lustre",
  beegfs: "BeeGFS",
  sshfs: "SSHFS",
  s3fs: "s3fs",
  gcsfuse: "Cloud Storage FUSE",
  rclone: "an rclone mount",
  juicefs: "JuiceFS",
  "mountpoint-s3": "Mountpoint for S3",
  goofys: "goofys",
  geesefs: "GeeseFS",
  blobfuse: "BlobFuse",
  blobfuse2: "BlobFuse",
  seaweedfs: "SeaweedFS",
  mfs: "MooseFS",
  moosefs: "MooseFS",
  gpfs: "GPFS",
  afs: "AFS",
  davfs: "WebDAV",
  "9p": "9p",
  virtiofs: "virtiofs",
  vboxsf: "a VirtualBox shared folder",
  "vmhgfs-fuse": "a VMware shared folder",
};

export const SHARE_REMEDY =
  'An outage of the file server can damage it. Put CASK_STATE_DIR on a local disk, as "Network shares" in docs/server.md shows.';

/** Returns the name of the network file system on which a folder is or would be created, or null. */
export function networkShareOf(folder: string, mountTable?: string): string | null {
  const { type = "", source = "" } = mountEntryOf(nearestRealPath(path.resolve(folder)), mountTable) ?? {};
  // Some FUSE programs give their name only as the source, as in `mountpoint-s3` or `mfs#master:9421`.
  const kind = type === "fuse" ? source.replace(/[#:].*/, "") : type.replace(/^fuse\./, "");
  return NAMES[kind.toLowerCase()] ?? null;
}

export function shareWarnings(stateFolder: string): string[] {
  const share = networkShareOf(stateFolder);
  if (share === null) return [];
  return [`the metadata database in ${stateFolder} is on ${share}, which SQLite does not support. ${SHARE_REMEDY}`];
}

/** A sentence to append to a message that blames another process for a lock, or "". */
export function lockAdviceFor(folder: string): string {
  if (networkShareOf(folder) !== "SMB") return "";
  return `. If there is none, the cause is SMB, whose locks don't work for cask: mount the share with nobrl, and see "Network shares" in docs/server.md`;
}

function nearestRealPath(folder: string): string {
  try {
    return realpathSync(folder);
  } catch (_missingOrUnreadable) {
    const parent = path.dirname(folder);
    return parent === folder ? folder : nearestRealPath(parent);
  }
}
