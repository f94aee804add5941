import { X509Certificate } from "node:crypto";

const PEM_CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

/** Skips what can't be parsed, as TLS does after the first certificate of a file. */
export function certificatesIn(texts: readonly string[]): X509Certificate[] {
  const blocks = texts.flatMap((text) => text.match(PEM_CERTIFICATE) ?? []);
  return blocks.flatMap((block) => {
    try {
      return new X509Certificate(block);
    } catch (_damaged) {
      return [];
    }
  });
}

/**
 * Returns the certificate and those of `issuers` on which it depends, all of which must be valid (RFC 5280, section
 * 6.1.3). Of a renewed authority, only the copy that lasts longest counts, and an unrelated one does not count at all.
 */
export function chainOf(leaf: X509Certificate, issuers: readonly X509Certificate[]): X509Certificate[] {
  const longestFirst = issuers.toSorted((a, b) => b.validToDate.getTime() - a.validToDate.getTime());
  const chain: X509Certificate[] = [];
  let current: X509Certificate | undefined = leaf;
  while (current && !chain.includes(current)) {
    const issued: X509Certificate = current;
    chain.push(issued);
    if (issued.checkIssued(issued)) break;
    current = longestFirst.find((issuer) => issued.checkIssued(issuer));
  }
  return chain;
}

export function firstToExpire(certificates: readonly X509Certificate[]): X509Certificate | undefined {
  return certificates.toSorted((a, b) => a.validToDate.getTime() - b.validToDate.getTime())[0];
}

/** Returns a host name for each name that the certificate has, with a label in place of a wildcard. */
export function hostNamesOf({ subjectAltName = "", subject = "" }: X509Certificate): string[] {
  const alternatives = [...subjectAltName.matchAll(/\bDNS:([^,]+)/g)];
  const names = alternatives.length > 0 ? alternatives : [...subject.matchAll(/^CN=(.+)$/gm)];
  return names.map(([, name = ""]) => name.replace("*", "any"));
}
