import { X509Certificate } from "node:crypto";
import { readdirSync, statSync } from "node:fs";
import path from "node:path";
import { readTextFile } from "./text-file.ts";

/** Reads CASK_SSL_CA: a PEM file, or a folder of them. Throws if it has no certificate, which TLS would not report. */
export function authoritiesIn(place: string): string[] {
  const texts = statSync(place).isDirectory() ? certificatesInFolder(place) : [readTextFile(place)];
  new X509Certificate(texts.join("\n"));
  return texts;
}

/** Follows links, as in a mounted Kubernetes secret, and skips all other files. */
export function certificatesInFolder(folder: string): string[] {
  return readdirSync(folder)
    .map((name) => path.join(folder, name))
    .filter((file) => statSync(file, { throwIfNoEntry: false })?.isFile())
    .map((file) => readTextFile(file))
    .filter((text) => text.includes("-----BEGIN CERTIFICATE-----"));
}
