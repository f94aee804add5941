import { mountEntryOf, mountPointsOfFstab } from "../../../src/core/system/mount-table.ts";
import { networkShareOf } from "../../../src/core/system/network-share.ts";

const TABLE = String.raw`21 1 0:30 / / rw,relatime - overlay overlay rw
22 21 8:17 / /drive1 rw,relatime shared:5 - ext4 /dev/sdb1 rw
23 21 8:1 /mnt/disk2 /drive10 rw,relatime - ext4 /dev/sda1 rw
24 21 0:41 /@data /pool rw - btrfs /dev/sdc rw,subvolid=256,subvol=/@data
25 21 0:41 /@data/cask /my\040files rw - btrfs /dev/sdc rw,subvolid=256,subvol=/@data
26 21 0:50 / /nas rw - autofs systemd-1 rw
27 26 0:51 / /nas rw - nfs4 nas:/export rw,vers=4.2
`;

test.each([
  ["/drive", { mountPoint: "/", source: "overlay", type: "overlay", bindDepth: 0 }],
  ["/drive1/cask", { mountPoint: "/drive1", source: "/dev/sdb1", type: "ext4", bindDepth: 0 }],
  ["/drive10", { mountPoint: "/drive10", source: "/dev/sda1", type: "ext4", bindDepth: 2 }],
  ["/pool", { mountPoint: "/pool", source: "/dev/sdc", type: "btrfs", bindDepth: 0 }],
  ["/my files/a", { mountPoint: "/my files", source: "/dev/sdc", type: "btrfs", bindDepth: 1 }],
  ["/nas/cask", { mountPoint: "/nas", source: "nas:/export", type: "nfs4", bindDepth: 0 }],
])("%s lies in the mount %j", (path, entry) => {
  expect(mountEntryOf(path, TABLE)).toEqual(entry);
});

test.each([
  ["nfs4", "NFS"],
  ["cifs", "SMB"],
  ["fuse.glusterfs", "GlusterFS"],
  ["fuse.mergerfs", null],
  ["fuse.juicefs", "JuiceFS"],
  ["9p", "9p"],
  ["virtiofs", "virtiofs"],
  ["fuse", null],
])("a folder that would be created on %s is on the share %s", (type, name) => {
  expect(networkShareOf("/not/created/yet", `21 1 0:30 / / rw - ${type} source rw`)).toBe(name);
});

test("the drives of /etc/fstab are its entries without comments, swap and file systems in memory", () => {
  const fstab = String.raw`# /dev/sdz /old ext4 defaults
  #/dev/sdy /older ext4 defaults
UUID=1 /mnt/data/	ext4 nofail 0 2
nas:/export /my\040files nfs noauto

/dev/sda2 none swap sw
tmpfs /tmp tmpfs defaults
/srv/a /srv/b none ro,bind
`;
  expect(mountPointsOfFstab(fstab)).toEqual(["/mnt/data", "/my files", "/srv/b"]);
});

test("a FUSE file system without a subtype is known by its source", () => {
  expect(networkShareOf("/new", "21 1 0:30 / / rw - fuse mountpoint-s3 rw")).toBe("Mountpoint for S3");
});
