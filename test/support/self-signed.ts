import { readFileSync } from "node:fs";
import { resolve } from "node:path";

/** `rsa` is for *.example.test, `ecdsa` for files.example.test, and the others are for 127.0.0.1 and localhost. */
type CommonName = "one" | "other" | "rsa" | "ecdsa";

/** The paths of a self-signed certificate, and of its key. */
export function selfSignedFiles(name: CommonName): { cert: string; key: string } {
  const stem = resolve("test/fixtures/certificates", name);
  return { cert: `${stem}.pem`, key: `${stem}.key` };
}

/** A self-signed certificate and its key, in PEM format. */
export function selfSigned(name: CommonName = "one"): { cert: string; key: string } {
  const { cert, key } = selfSignedFiles(name);
  return { cert: readFileSync(cert, "utf8"), key: readFileSync(key, "utf8") };
}
