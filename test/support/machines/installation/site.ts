import { execFileSync } from "node:child_process";
import {
  appendFileSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Manual } from "./manual.ts";
import type { Assignment } from "./run-life.ts";

/** The address of this process, which plays the clients, the backup's provider and the webhook. */
export const OUTSIDE_ADDRESS = "10.0.0.254";

export type Release = "previous" | "current";

/** What surrounds the machines: a network, names, a certificate authority, the time of day, and the releases. */
export class Site {
  readonly folder: string;
  readonly manual: Manual;
  /** The certificate of the authority. */
  readonly authority: string;
  private readonly addresses = new Map([["localhost", "127.0.0.1"]]);
  private aheadSeconds = 0;

  /** Changes /etc, the network and the mounts, so it refuses to run outside of the namespaces of `runLife`. */
  constructor({ folder, built, previous }: Assignment) {
    if (process.pid !== 1 || readlinkSync("/proc/self") !== "1") throw new Error("start this with runLife");
    this.folder = folder;
    this.manual = new Manual(built);
    this.authority = join(folder, "ca.pem");
    this.run(`
      mount -t tmpfs run /run
      mkdir /run/etc /run/work
      mount -t overlay etc -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work /etc
      mkdir -p /etc/cask /etc/letsencrypt/live/s3.example.com
      ip link set lo up
      ip link add lan address 02:00:00:00:00:01 type bridge
      ip addr add ${OUTSIDE_ADDRESS}/24 dev lan
      ip link set lan up`);
    const addUser = this.manual.section("docs/single-server.md#1. Install").command("useradd");
    this.run(`id cask || ${addUser} --no-log-init`);
    this.run(this.manual.section("docs/tls.md#Certificates").command("cask authority"));
    this.mountReleases({ current: built, previous });
  }

  /** Runs a script in the site's folder. Throws if it fails. */
  run(script: string): string {
    return execFileSync("sh", ["-ec", script], { cwd: this.folder, encoding: "utf8", stdio: "pipe" });
  }

  /** Adds to the record of what the operator has typed and seen. */
  note(text: string): void {
    appendFileSync(join(this.folder, "commands.log"), `${new Date().toISOString()} ${text.trim()}\n`);
  }

  /** Without an address, the name stops resolving. */
  setName(name: string, address?: string): void {
    if (address) this.addresses.set(name, address);
    else this.addresses.delete(name);
    writeFileSync("/etc/hosts.new", [...this.addresses].map(([each, at]) => `${at} ${each}\n`).join(""));
    renameSync("/etc/hosts.new", "/etc/hosts");
  }

  /** Leaves the certificate and its key where Certbot would, and returns them. */
  issueCertificate(names: readonly string[]): { readonly cert: string; readonly key: string } {
    const live = "/etc/letsencrypt/live/s3.example.com";
    this.run(`
      openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=server -keyout ${live}/privkey.pem -out new.csr
      echo subjectAltName=${names.map((name) => `DNS:${name}`).join()} > new.ext
      openssl x509 -req -in new.csr -CA ca.pem -CAkey ca.key -CAcreateserial -days 365 -extfile new.ext -out ${live}/fullchain.pem`);
    return { cert: readFileSync(`${live}/fullchain.pem`, "utf8"), key: readFileSync(`${live}/privkey.pem`, "utf8") };
  }

  /** The program and its first argument, for the command `cask`. */
  programOf(release: Release): string[] {
    const node = join(this.folder, "releases/current/node_modules/.bin/node");
    return [node, join(this.folder, "releases", release, "dist/cli/cask.js")];
  }

  /** The variables that every program needs to share the site's time of day. */
  get clockVariables(): Record<string, string> {
    const entries = Object.entries(process.env).filter(([name]) => /^(FAKETIME_(?!SHARED)|LD_PRELOAD$)/.test(name));
    return Object.fromEntries(entries) as Record<string, string>;
  }

  /** Resolves when all programs have noticed it. */
  async moveClock(seconds: number): Promise<void> {
    this.aheadSeconds += seconds;
    writeFileSync(join(this.folder, "time.new"), `+${this.aheadSeconds}\n`);
    renameSync(join(this.folder, "time.new"), join(this.folder, "time"));
    await sleep(2_500);
  }

  /** The service's user may be unable to enter the folders above a checkout. */
  private mountReleases(checkouts: Readonly<Record<Release, string>>): void {
    for (const [release, checkout] of Object.entries(checkouts)) {
      const place = join(this.folder, "releases", release);
      mkdirSync(place, { recursive: true });
      this.run(`mount --bind -o ro '${checkout}' '${place}'`);
    }
    const borrowed = join(this.folder, "previous/node_modules");
    if (!lstatSync(borrowed, { throwIfNoEntry: false })) return;
    rmSync(borrowed);
    symlinkSync(join(this.folder, "releases/current/node_modules"), borrowed);
  }
}
