import { deny, forEverybody } from "../../../access/policies.ts";
import { s3 } from "../client.ts";
import { lockConfiguration, versioning } from "../documents.ts";
import type { State, Step } from "../subject.ts";
import { SETTINGS } from "./settings.ts";

const create: Step = async (client, { bucket }) => {
  await client.must(s3(`PUT /${bucket}`));
};

const denyDownloads: Step = async (client, { bucket }) => {
  await client.must(s3(`PUT /${bucket}?policy`, { body: forEverybody(deny("GetObject", `${bucket}/*`)) }));
};

const enableVersioning: Step = async (client, { bucket }) => {
  await client.must(s3(`PUT /${bucket}?versioning`, { body: versioning("Enabled") }));
};

const lock: Step = async (client, { bucket }) => {
  await client.must(s3(`PUT /${bucket}?object-lock`, { body: lockConfiguration(1) }));
};

const configure: Step = async (client, { bucket }) => {
  for (const { subresource, document, needsMasterKey } of SETTINGS) {
    if (needsMasterKey && !client.site.hasMasterKey) continue;
    await client.must(s3(`PUT /${bucket}?${subresource}`, { body: document("start", bucket) }));
  }
};

const addObject: Step = async (client, { object }) => {
  await client.must(s3(`PUT ${object}`, { body: "first" }));
};

export const BUCKET_STATES: readonly State[] = [
  stateOf("absent", ["no bucket"], []),
  stateOf("empty", ["bucket", "empty"], [create]),
  stateOf("empty/deny", ["bucket", "empty"], [create, denyDownloads]),
  stateOf("empty/versioned", ["bucket", "empty", "versioned"], [create, enableVersioning]),
  stateOf("empty/locked", ["bucket", "empty", "versioned"], [create, enableVersioning, lock]),
  stateOf("empty/configured", ["bucket", "empty", "configured"], [create, configure]),
  stateOf("used/configured", ["bucket", "configured"], [create, configure, addObject]),
];

function stateOf(name: string, traits: readonly string[], steps: readonly Step[]): State {
  const build: Step = async (client, fixture) => {
    for (const step of steps) await step(client, fixture);
  };
  return { name, traits, build };
}
