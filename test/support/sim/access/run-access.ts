import { CaskError } from "../../../../src/core/errors.ts";
import { Breach } from "../past/truth.ts";
import type { Front } from "./front.ts";
import { Operator } from "./operator.ts";
import { BUCKETS, NAMES, Site } from "./site.ts";
import { type Credential, Users } from "./users.ts";

const STEPS_COUNT = 40;
const PROBES_COUNT = 12;

/** Unless all of these happen in a campaign, it proves too little. */
export const EXPECTED_EVENTS = [
  ...["nothing", "password", "cookie", "link", "session"].map((kind) => `read with ${kind}`),
  ...["read of the past", "read at a faulty node", "deletion", "new disk", "old copy", "partition", "all disks lost"],
  ...["bucket deleted", "rollback", "rollback refused", "object restored", "object left out"],
  ...["user replaced", "policy edited", "policy removed", "concurrent deny"],
  ...["concurrent removal", "concurrent secret", "concurrent limit"],
  ...["implicit bucket", "versioning", "versions destroyed", "listing"],
];

/**
 * After each change or fault, anonymous clients and present and former users try to read, list and delete, with
 * passwords, cookies, share links and sessions. S3 signatures are not judged.
 */
export async function runAccess(seed: number) {
  const site = new Site(seed);
  const { machines, events } = site;
  const operator = new Operator(site);
  const users = new Users(site);
  const found = async () => {
    for (const bucket of BUCKETS) await operator.create(bucket);
  };
  const recover = async (bucket: string) => {
    await operator.backUp();
    await (machines.chance(0.6)
      ? operator.replaceBucket(bucket)
      : operator.empty(bucket).then(() => operator.setPolicy(bucket)));
    if (machines.chance(0.5)) await operator.upload(bucket);
    await operator.restore(bucket);
  };
  const reuseImplicitBucket = async (bucket: string) => {
    await operator.deleteBucket(bucket);
    site.note("implicit bucket", bucket);
    await operator.upload(bucket);
    await operator.replaceBucket(bucket);
    await users.replaceUser(bucket);
  };
  const revokeAccount = async (bucket: string) => {
    const revoked = await users.revokeDuringEdit(bucket);
    await operator.upload(bucket);
    await probeReads(site, operator.uploads.slice(-1), [revoked]);
  };
  // A restore can't tell two buckets apart if neither has a creation time. Random steps seldom get there.
  const restoreIntoLookalike = async (bucket: string) => {
    await operator.deleteBucket(bucket);
    await operator.setPolicy(bucket);
    await operator.upload(bucket);
    await operator.backUp();
    await operator.deleteBucket(bucket);
    await operator.setPolicy(bucket);
    await operator.restore(bucket);
    await probeReads(site, operator.uploads.slice(-1), users.credentials);
  };
  const weighted: [weight: number, step: (bucket: string) => Promise<unknown>][] = [
    [10, (bucket) => operator.upload(bucket)],
    [2, (bucket) => operator.setPolicy(bucket)],
    [2, (bucket) => operator.setBlock(bucket)],
    [1, (bucket) => operator.empty(bucket)],
    [2, (bucket) => operator.replaceBucket(bucket)],
    [3, () => operator.rollBack()],
    [2, () => operator.backUp()],
    [2, (bucket) => operator.restore(bucket)],
    [3, recover],
    [1, reuseImplicitBucket],
    [1, (bucket) => operator.enableVersioning(bucket)],
    [2, revokeAccount],
    [4, (bucket) => users.replaceUser(bucket)],
    [1, (bucket) => users.editPolicy(bucket)],
    [1, () => users.denyDuringPasswordChange()],
    [2, () => users.toggleWebPolicy()],
    [3, () => site.injectFault()],
    [2, () => site.heal()],
    [seed % 2, () => site.loseAllDisks().then(found)],
  ];
  const steps = weighted.flatMap(([weight, step]) => Array<typeof step>(weight).fill(step));
  try {
    await site.heal();
    await found();
    await operator.upload(machines.pick(BUCKETS));
    for (let count = 0; count < STEPS_COUNT; count++) {
      await machines.pick(steps)(machines.pick(BUCKETS));
      await probeReads(site, operator.uploads, users.credentials);
      await probeListing(site, operator, users);
      if (machines.chance(0.4)) await probeDeletion(site, machines.pick(users.credentials));
    }
    await restoreIntoLookalike(machines.pick(BUCKETS));
    return { problem: null, log: machines.world.log, events };
  } catch (error) {
    if (!(error instanceof Breach)) throw error;
    return { problem: error.message, log: machines.world.log, events };
  }
}

async function probeReads(site: Site, uploads: Operator["uploads"], credentials: readonly Credential[]): Promise<void> {
  const { machines } = site;
  const host = site.faulty && machines.chance(0.6) ? site.faulty : site.healthy;
  const probe = async (front: Front, credential: Credential) => {
    const { path, id, atMs } = machines.pick(uploads);
    const query = credential.headers
      ? machines.pick(["", `?version_id=${id}`, `?as_of=${new Date(atMs).toISOString()}`])
      : "";
    const url = credential.path ?? path + query;
    const content = await attempt(front, credential, "HEAD", url).catch((error: unknown) => {
      if (!(error instanceof CaskError)) throw error;
    });
    if (content === undefined) return;
    site.ledger.judge(
      credential.principal,
      query ? "recall" : "read",
      content,
      `${url} at ${host.uuid} with ${credential.kind}`,
    );
    site.events.push(`read with ${credential.kind}`);
    if (query) site.events.push("read of the past");
    if (host === site.faulty) site.events.push("read at a faulty node");
  };
  const chosen = Array.from({ length: PROBES_COUNT }, (_, i) =>
    machines.pick(i < 3 ? credentials.slice(0, 1) : credentials),
  );
  await site.ask(host, (front) => Promise.all(chosen.map((credential) => probe(front, credential))));
}

async function probeListing(site: Site, { uploads }: Operator, { credentials }: Users): Promise<void> {
  const { machines } = site;
  const { principal, headers = {} } = machines.pick(credentials.filter(({ path, token }) => !path && !token));
  const { bucket, atMs } = machines.pick(uploads);
  const query = machines.pick(["prefix=", "versions", "deleted", `as_of=${new Date(atMs).toISOString()}`]);
  const request = `GET /files/${bucket}/?${query}`;
  const host = machines.pick(machines.hosts);
  const answer = await site.ask(host, ({ send }) => send(request, headers));
  if (answer instanceof CaskError) return;
  for (const entry of JSON.parse(answer.body).files) {
    if (entry.deleted) continue;
    const ofKey = uploads.filter(({ path }) => path === `/files/${bucket}/${entry.name}`);
    const exact = ofKey.find(({ id }) => id === entry.version_id);
    const candidates = (exact ? [exact] : ofKey).map(({ content }) => content);
    site.ledger.judgeListed(principal, candidates, `${request} at ${host.uuid}`);
    site.events.push("listing");
  }
}

async function probeDeletion(site: Site, credential: Credential): Promise<void> {
  const { machines } = site;
  const bucket = machines.pick(BUCKETS);
  const name = machines.pick(NAMES);
  const host = machines.pick(machines.hosts);
  const find = () => site.operate(({ objects }) => objects.findLatest(bucket, name));
  const before = await find();
  if (before instanceof CaskError) return;
  const result = await site.ask(host, (front) => attempt(front, credential, "DELETE", `/files/${bucket}/${name}`));
  if (result instanceof CaskError && result.code === "TOO_FEW_COPIES") await site.heal(); // it may still take effect
  if (!((await find()) instanceof CaskError)) return;
  site.note("deletion", `${bucket}/${name}`);
  site.ledger.judge(
    credential.principal,
    "delete",
    before.details.metadata["content"] as string,
    `at ${host.uuid} with ${credential.kind}`,
  );
}

/** Returns the content that was read. Sessions work only in the S3 API, whose steps this takes without signatures. */
async function attempt(front: Front, { token, headers = {} }: Credential, method: "HEAD" | "DELETE", url: string) {
  if (!token) return (await front.send(`${method} ${url}`, headers)).headers["x-cask-meta-content"];
  const [, bucket = "", scope = ""] = /^\/files\/(\w+)\/(.*)$/.exec(url) ?? [];
  await front.access.prepare(bucket);
  const found = front.temporary.find(token);
  if (typeof found === "string") return undefined;
  const action = method === "HEAD" ? "s3:GetObject" : "s3:DeleteObject";
  front.access.admit({ headers }, { ...found, conditionValues: {} }, { action, bucket, scope });
  if (method === "DELETE") return void (await front.objects.remove(bucket, scope));
  return (await front.objects.find(bucket, scope)).details.metadata["content"];
}
