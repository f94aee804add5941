/** Tries to read and to destroy what a trial has left, and notes what was granted and what was refused. */

import { type Client, type Exchange, s3 } from "./client.ts";
import type { Fixture } from "./fixture.ts";
import type { View } from "./subject.ts";

const VERSION = /<Version>.*?<\/Version>/gs;

/** An entry names who does what to which content, so that it means the same in every order of the operations. */
export interface Access {
  readonly granted: Set<string>;
  readonly refused: Set<string>;
}

interface ListedVersion {
  /** The key and the ETag. */
  readonly content: string;
  readonly path: string;
  readonly id: string;
  readonly isLatest: boolean;
}

/** For subjects whose view consists of attempts already. */
export function accessIn(view: View): Access {
  const access = { granted: new Set<string>(), refused: new Set<string>() };
  for (const [aspect, exchange] of Object.entries(view)) note(access, aspect, exchange);
  return access;
}

export async function tryReading(client: Client, { bucket }: Fixture): Promise<Access> {
  const access = accessIn({});
  for (const { content, path, id, isLatest } of await versionsIn(client, bucket)) {
    note(access, `the owner reads ${content}`, await client.read(s3(`GET ${path}?versionId=${id}`)));
    if (isLatest) note(access, `anybody reads ${content}`, await client.read(s3(`GET ${path}`, { who: null })));
  }
  return access;
}

/** A further upload shows whether the bucket still protects new objects. */
export async function tryDestroying(client: Client, { bucket }: Fixture): Promise<Access> {
  const access = accessIn({});
  await client.read(s3(`PUT /${bucket}/later`, { body: "stored later" }));
  for (const { content, path, id } of await versionsIn(client, bucket)) {
    note(access, `the owner destroys ${content}`, await client.read(s3(`DELETE ${path}?versionId=${id}`)));
  }
  return access;
}

/** Returns what was granted, although some serial order refuses it, and none of those that may have happened grants it. */
export function breachesOf(actual: Access, possible: readonly Access[], all: readonly Access[]): string[] {
  return [...actual.granted].filter(
    (entry) => all.some(({ refused }) => refused.has(entry)) && !possible.some(({ granted }) => granted.has(entry)),
  );
}

export function joined(...parts: readonly Access[]): Access {
  return {
    granted: new Set(parts.flatMap(({ granted }) => [...granted])),
    refused: new Set(parts.flatMap(({ refused }) => [...refused])),
  };
}

async function versionsIn(client: Client, bucket: string): Promise<ListedVersion[]> {
  const { answer } = await client.read(s3(`GET /${bucket}?versions`));
  return (answer.body.match(VERSION) ?? []).map((version) => {
    const field = (name: string) => new RegExp(`<${name}>(.*?)</`).exec(version)?.[1] ?? "";
    const content = `${field("Key")} ${/[0-9a-f]{32}/.exec(field("ETag"))?.[0]}`;
    return {
      content,
      path: `/${bucket}/${field("Key")}`,
      id: field("VersionId"),
      isLatest: field("IsLatest") === "true",
    };
  });
}

function note({ granted, refused }: Access, entry: string, { answer: { status } }: Exchange): void {
  if (status < 300) granted.add(entry);
  else if (status === 401 || status === 403) refused.add(entry);
}
