import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { Credentials } from "../../s3/signed-request.ts";
import { Service } from "./service.ts";
import type { Release, Site } from "./site.ts";

const SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin";
const COMMAND_MAX_MS = 300_000;

export interface CommandEnd {
  readonly code: number | null;
  readonly output: string;
}

/** A machine as docs/single-server.md sets it up, with its own network interface, `/etc/cask` and drives below `/mnt`. */
export class Host {
  readonly service: Service;
  /** Holds what the machine sees as `/etc/cask` and `/mnt`. */
  readonly folder: string;
  /** The names of the drives below `/mnt`. */
  readonly drives: string[] = [];
  name = "";
  address = "";
  /** Applies at the next start of the service, and to the next command. */
  release: Release = "current";
  private readonly site: Site;
  private readonly namespace: string;

  /** `number` gives the host its name and address. */
  constructor(site: Site, number: number, driveCount: number) {
    this.site = site;
    this.namespace = `host${number}`;
    this.folder = join(site.folder, this.namespace);
    this.service = new Service(site, this);
    for (const each of ["etc", "mnt", "home"]) mkdirSync(join(this.folder, each), { recursive: true });
    site.run(`
      chown cask: ${this.folder}/home
      ip netns add ${this.namespace}
      ip link add port${number} type veth peer name eth0 netns ${this.namespace}
      ip link set port${number} master lan up
      ip -n ${this.namespace} link set lo up
      ip -n ${this.namespace} link set eth0 up`);
    this.moveTo(number);
    while (this.drives.length < driveCount) this.addDrive();
  }

  get s3Url(): string {
    return `https://${this.name}:9000`;
  }

  get consoleUrl(): string {
    return `https://${this.name}:9001`;
  }

  get root(): Credentials {
    return { name: "admin", secret: this.settings["MINIO_ROOT_PASSWORD"] as string };
  }

  /** The variables in `/etc/cask/env`. */
  get settings(): Readonly<Record<string, string>> {
    const lines = this.read("env").matchAll(/^(\w+)=('?)(.*)\2$/gm);
    return Object.fromEntries([...lines].map(([, name, _quote, value]) => [name, value]));
  }

  /** Edits `/etc/cask/env`. Undefined removes a variable. */
  set(changes: Readonly<Record<string, string | undefined>>): void {
    const entries = Object.entries({ ...this.settings, ...changes }).filter(([, value]) => value !== undefined);
    const lines = entries.map(([name, value = ""]) => `${name}=${value.includes(" ") ? `'${value}'` : value}\n`);
    this.site.note(`${this.name}: set ${Object.keys(changes).join(", ")}`);
    this.write("env", lines.join(""));
  }

  /** Reads a file in `/etc/cask`. */
  read(file: string): string {
    return readFileSync(join(this.folder, "etc", file), "utf8");
  }

  /** Like an editor, this keeps the owner and the mode of the file. */
  write(file: string, content: string): void {
    writeFileSync(join(this.folder, "etc", file), content);
  }

  /** Copies the settings and the master keys, with their owners and modes. */
  copySettingsFrom(other: Host): void {
    this.site.run(`cp -p ${other.folder}/etc/env ${other.folder}/etc/keys ${this.folder}/etc/`);
  }

  /** Gives the machine another name and address. */
  moveTo(number: number): void {
    this.site.setName(this.name);
    this.name = `host${number}.example.com`;
    this.address = `10.0.0.${number}`;
    this.site.run(
      `ip -n ${this.namespace} addr flush dev eth0; ip -n ${this.namespace} addr add ${this.address}/24 dev eth0`,
    );
    this.site.setName(this.name, this.address);
  }

  addDrive(): void {
    const drive = this.drives.length === 0 ? "data" : `data${this.drives.length + 1}`;
    this.drives.push(drive);
    this.mountEmpty(drive);
  }

  replaceDrive(drive: string): void {
    this.site.run(`umount ${this.folder}/mnt/${drive}`);
    this.mountEmpty(drive);
  }

  /** Issues a certificate for the machine's present name, and installs it. */
  async installCertificate(): Promise<void> {
    this.site.issueCertificate([this.name, "s3.example.com"]);
    await this.type(this.site.manual.section("docs/single-server.md#2. Add the certificate").block("fullchain.pem"));
    await this.type(`install -D -m 644 ${this.site.authority} /etc/cask/certs/CAs/ca.pem`);
  }

  /** Returns the words that run a program on this machine, with only these variables. `asUser` changes the user first. */
  inside(
    variables: Readonly<Record<string, string>>,
    program: readonly string[],
    asUser: readonly string[] = [],
  ): string[] {
    const mounts = `mount --bind ${this.folder}/etc /etc/cask; mount --rbind ${this.folder}/mnt /mnt; exec "$@"`;
    const all = { PATH: SYSTEM_PATH, TMPDIR: `${this.folder}/home`, ...this.site.clockVariables, ...variables };
    const assignments = Object.entries(all).map(([name, value]) => `${name}=${value}`);
    const entering = ["ip", "netns", "exec", this.namespace, "sh", "-ec", mounts, "sh"];
    return ["env", "-i", `PATH=${SYSTEM_PATH}`, ...entering, ...asUser, "env", "-i", ...assignments, ...program];
  }

  /** Runs a script as root in `/etc/cask`, with no variables but those that the manual tells the operator to export. */
  async tryTyping(script: string): Promise<CommandEnd> {
    const exportToken = this.site.manual.section("docs/single-server.md#4. Start the service").command("CASK_TOKEN");
    const preamble = [
      `cask() { ${this.site.programOf(this.release).join(" ")} "$@"; }`,
      "cd /etc/cask",
      `[ ! -e env ] || ${exportToken}`,
      "exec 2>&1",
    ];
    const variables = { CASK_URL: this.consoleUrl, NODE_EXTRA_CA_CERTS: this.site.authority };
    const [program = "", ...args] = this.inside(variables, ["sh", "-ec", [...preamble, script].join("\n")]);
    this.site.note(`${this.name}$ ${script}`);
    const child = spawn(program, args, { stdio: ["ignore", "pipe", "inherit"], timeout: COMMAND_MAX_MS });
    const [[code], output] = await Promise.all([once(child, "exit"), text(child.stdout)]);
    this.site.note(`exit code ${code}\n${output}`);
    return { code, output };
  }

  /** Like `tryTyping`, for a script that must succeed. Returns its output. */
  async type(script: string): Promise<string> {
    const { code, output } = await this.tryTyping(script);
    if (code !== 0) throw new Error(`on ${this.name}, this has exited with ${code}: ${script}\n${output}`);
    return output;
  }

  private mountEmpty(drive: string): void {
    const place = `${this.folder}/mnt/${drive}`;
    this.site.run(`mkdir -p ${place}; mount -t tmpfs -o size=8g,mode=755 drive ${place}; chown cask: ${place}`);
  }
}
