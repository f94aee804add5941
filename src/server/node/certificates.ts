import { X509Certificate } from "node:crypto";
import { existsSync, readdirSync } from "node:fs";
import path from "node:path";
import type { SecureContext } from "node:tls";
import type { HttpServer, ServerOptions } from "../../api/http/server/server.ts";
import { authoritiesIn } from "../../config/authorities.ts";
import type { Config } from "../../config/config.ts";
import { readCertificate } from "../../config/rules.ts";
import { trustEverywhere, trustedAuthorities } from "../../config/trust.ts";
import { messageOf } from "../../core/errors.ts";
import type { Services } from "../../core/services.ts";
import { certificatesIn, chainOf, firstToExpire, hostNamesOf } from "./certificate-expiry.ts";
import { watchFiles } from "./watch-files.ts";

const CERT_FILE = "public.crt";
const KEY_FILE = "private.key";

type Servers = readonly Pick<HttpServer, "renew">[];

export interface CertificatesOptions extends Services {
  readonly config: Pick<Config, "CASK_SSL_CERT" | "CASK_SSL_KEY" | "CASK_SSL_CA" | "CASK_SSL_CERTS_DIR">;
  /** The trusted certificate authorities. The list is updated in place, because new connections to nodes read it. */
  readonly authorities?: string[] | undefined;
  /** Called after each reload, with the refused files that would also stop a start. Those in subfolders would not. */
  readonly onReload?: (problems: readonly string[]) => void;
}

interface Pair {
  readonly pem: NonNullable<ServerOptions["tls"]>;
  readonly certificate: X509Certificate;
  readonly context: SecureContext;
}

/** The certificates of CASK_SSL_*. Each stays in use until its files hold a valid successor. */
export class Certificates {
  /** Of the certificates that are served and their authorities, the one that expires first. */
  firstToExpire: X509Certificate | undefined;
  private readonly options: CertificatesOptions;
  private main: Pair | undefined;
  private readonly bySubfolder = new Map<string, Pair>();
  private ownAuthorities: readonly X509Certificate[] = [];
  private loggedProblems: readonly string[];
  private stopWatching: (() => void) | undefined;

  /** Throws if the main certificate is invalid. */
  constructor(options: CertificatesOptions) {
    this.options = options;
    this.main = readPair(options.config.CASK_SSL_CERT, options.config.CASK_SSL_KEY);
    this.loggedProblems = this.loadSubfolders();
    for (const problem of this.loggedProblems) options.log.error({}, `a certificate is not served. Correct ${problem}`);
    this.readOwnAuthorities();
    this.findFirstToExpire();
  }

  get serverOptions(): Pick<ServerOptions, "tls" | "contextFor"> {
    return { tls: this.main?.pem, contextFor: (name) => this.pairFor(name)?.context };
  }

  /** Renews the servers' certificates whenever the files have changed, until `stop`. */
  watch(servers: Servers): void {
    const { config, clock, log } = this.options;
    if (!this.main && !config.CASK_SSL_CA) return;
    const paths = [config.CASK_SSL_CERT, config.CASK_SSL_KEY, config.CASK_SSL_CA, config.CASK_SSL_CERTS_DIR];
    this.stopWatching = watchFiles(
      paths.filter((each) => each !== undefined),
      clock,
      async () => {
        const before = this.contents();
        const isValid = await this.load(servers);
        if (this.contents() !== before)
          log.info({}, "the certificate files have changed, and new connections use them");
        return isValid;
      },
    );
  }

  stop(): void {
    this.stopWatching?.();
  }

  /** Reads the files at once, and always logs the outcome, because an operator has asked for it. */
  async reload(servers: Servers): Promise<void> {
    const { config, log } = this.options;
    this.loggedProblems = [];
    if (!this.main && !config.CASK_SSL_CA) log.info({}, "no certificates are configured: nothing to reload");
    else if (await this.load(servers)) log.info({}, "reloaded the certificates");
  }

  /**
   * Returns undefined for the main certificate. It comes first, so that an old copy in a subfolder can't replace it.
   */
  private pairFor(name: string): Pair | undefined {
    // `checkHost` throws for some characters, and the client chooses the name.
    if (!/^[\w.-]+$/.test(name) || this.main?.certificate.checkHost(name)) return undefined;
    const expiryOf = ({ certificate }: Pair) => certificate.validToDate.getTime();
    const matching = [...this.bySubfolder.values()].filter(({ certificate }) => certificate.checkHost(name));
    return matching.sort((a, b) => expiryOf(b) - expiryOf(a))[0];
  }

  /** Returns whether all files are valid. */
  private async load(servers: Servers): Promise<boolean> {
    const ofMain = this.loadMain(servers);
    const ofSubfolders = this.loadSubfolders();
    const ofAuthorities = await this.loadAuthorities();
    this.findFirstToExpire();
    const problems = [...ofMain, ...ofSubfolders, ...ofAuthorities];
    this.logProblems(problems);
    this.options.onReload?.([...ofMain, ...ofAuthorities]);
    return problems.length === 0;
  }

  private loadMain(servers: Servers): string[] {
    const { CASK_SSL_CERT: certFile, CASK_SSL_KEY: keyFile } = this.options.config;
    try {
      const pair = readPair(certFile, keyFile);
      if (pair && pair.pem.cert !== this.main?.pem.cert) for (const server of servers) server.renew(pair.pem);
      this.main = pair;
      return [];
    } catch (error) {
      return [`${certFile} and ${keyFile}: ${messageOf(error)}`];
    }
  }

  private loadSubfolders(): string[] {
    const { CASK_SSL_CERTS_DIR: root } = this.options.config;
    if (!root || !this.main) return [];
    try {
      const folders = subfoldersOf(root);
      for (const known of this.bySubfolder.keys()) if (!folders.includes(known)) this.bySubfolder.delete(known);
      return folders.flatMap((folder) => this.loadSubfolder(folder));
    } catch (error) {
      return [`${root}: ${messageOf(error)}`];
    }
  }

  private loadSubfolder(folder: string): string[] {
    const certFile = path.join(folder, CERT_FILE);
    const keyFile = path.join(folder, KEY_FILE);
    if (!this.bySubfolder.has(folder) && !existsSync(certFile) && !existsSync(keyFile)) return [];
    try {
      this.bySubfolder.set(folder, readPair(certFile, keyFile) as Pair);
      return [];
    } catch (error) {
      return [`${folder}: ${messageOf(error)}`];
    }
  }

  private async loadAuthorities(): Promise<string[]> {
    const { config, authorities } = this.options;
    try {
      const read = await readAuthorities(config.CASK_SSL_CA);
      if (!read) return [];
      this.readOwnAuthorities();
      trustEverywhere(read);
      authorities?.splice(0, authorities.length, ...read);
      return [];
    } catch (error) {
      return [`${config.CASK_SSL_CA}: ${messageOf(error)}`];
    }
  }

  private readOwnAuthorities(): void {
    const { CASK_SSL_CA: place } = this.options.config;
    if (place && this.main) this.ownAuthorities = certificatesIn(authoritiesIn(place));
  }

  /** An old copy in a subfolder that no client gets may expire without harm. */
  private findFirstToExpire(): void {
    if (!this.main) return;
    const isServed = (pair: Pair) => hostNamesOf(pair.certificate).some((name) => this.pairFor(name) === pair);
    const served = [this.main, ...[...this.bySubfolder.values()].filter(isServed)];
    const chains = served.map(({ certificate, pem }) =>
      chainOf(certificate, [...certificatesIn([pem.cert]), ...this.ownAuthorities]),
    );
    this.firstToExpire = firstToExpire(chains.flat());
  }

  private logProblems(problems: readonly string[]): void {
    for (const problem of problems.filter((each) => !this.loggedProblems.includes(each))) {
      this.options.log.error(
        {},
        `could not reload the certificates, so the previous ones stay in use. Correct ${problem}`,
      );
    }
    this.loggedProblems = problems;
  }

  private contents(): string {
    const served = [this.main, ...this.bySubfolder.values()].map((pair) => pair?.pem.cert);
    return [...served, ...(this.options.authorities ?? [])].join();
  }
}

function readPair(certFile: string | undefined, keyFile: string | undefined): Pair | undefined {
  const pem = readCertificate({ CASK_SSL_CERT: certFile, CASK_SSL_KEY: keyFile });
  if (!pem) return undefined;
  const context = process.getBuiltinModule("node:tls").createSecureContext(pem);
  return { pem, certificate: new X509Certificate(pem.cert), context };
}

/** Kubernetes keeps the versions of a mounted secret in hidden folders. */
function subfoldersOf(root: string): string[] {
  const names = readdirSync(root).filter((name) => !name.startsWith(".") && name !== "CAs");
  return names.map((name) => path.join(root, name));
}

/** The certificate authorities for other nodes: the usual ones, and those of CASK_SSL_CA. */
export async function readAuthorities(file: string | undefined): Promise<string[] | undefined> {
  return file === undefined ? undefined : trustedAuthorities(file);
}
