import { authoritiesIn } from "../config/authorities.ts";
import type { Config } from "../config/config.ts";
import { readCertificate } from "../config/rules.ts";
import { messageOf } from "../core/errors.ts";
import type { Logger } from "../core/log.ts";

export interface Renewed {
  readonly config: Pick<Config, "CASK_SSL_CERT" | "CASK_SSL_KEY" | "CASK_SSL_CA">;
  /** The trusted certificate authorities. The list is updated in place, because new connections to nodes read it. */
  readonly authorities: string[] | undefined;
  readonly servers: ReadonlyArray<{ renew(tls: { readonly cert: string; readonly key: string }): void }>;
  readonly log: Logger;
}

/** Reads the files of CASK_SSL_* again. If one is invalid, logs that and keeps the former ones. */
export async function renewCertificates({ config, authorities, servers, log }: Renewed): Promise<void> {
  try {
    const pair = readCertificate(config);
    if (pair) for (const server of servers) server.renew(pair);
    const read = await readAuthorities(config.CASK_SSL_CA);
    if (read && authorities) authorities.splice(0, authorities.length, ...read);
    log.info({}, pair || read ? "reloaded the certificates" : "no certificates are configured: nothing to reload");
  } catch (error) {
    log.error({ err: error }, `could not reload the certificates, and keeps the former ones: ${messageOf(error)}`);
  }
}

/** The certificate authorities for other nodes: the usual ones, and those of CASK_SSL_CA. */
export async function readAuthorities(file: string | undefined): Promise<string[] | undefined> {
  if (file === undefined) return undefined;
  const { rootCertificates } = await import("node:tls");
  return [...rootCertificates, ...authoritiesIn(file)];
}
