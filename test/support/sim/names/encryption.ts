import { hash } from "node:crypto";
import { messageOf } from "../../../../src/core/errors.ts";
import { readFooter } from "../../../../src/dht/replica/footer.ts";
import { bytesOf, copiesOf } from "../../../../src/dht/replica/opened.ts";
import type { NodeRun } from "../node-run.ts";
import type { Host, SimCluster } from "../sim-cluster.ts";

export const keyOf = (text: string) => hash("sha256", text, "base64");

/** Each node gets a newer key at another moment of the next faults, by SIGHUP or with its next start. */
export function addKey(cluster: SimCluster): void {
  const { time } = cluster;
  const key = keyOf(`${time.nowMs}`);
  const random = cluster.stream(`key ${time.nowMs}`);
  for (const host of cluster.hosts) {
    time.at(time.nowMs + random.next() * 20_000, () => {
      const encryptionKeys = [key, ...(host.settings.encryptionKeys ?? [])];
      host.settings = { ...host.settings, encryptionKeys };
      if (host.run?.ready) host.run.objects.keySelector.renew(encryptionKeys);
      else cluster.kill(host, "its settings change while it starts", 500);
    });
  }
}

/** A node runs with another key, as one with a new disk can. It must neither serve nor store, and stop no other. */
export async function tryWrongKey(cluster: SimCluster): Promise<void> {
  const [wrong, right] = cluster.hosts as [Host, Host];
  const bytes = Buffer.from("a secret");
  const put = async ({ objects }: NodeRun) => {
    const file = { bucket: "vault", name: "a", type: null, headers: {}, metadata: {}, expiresMs: null };
    const body = { chunks: copiesOf([bytes]), sizeBytes: bytes.length, expected: undefined };
    return (await objects.put(file, { ...body, complete: async () => undefined })).version.details.encryption?.key;
  };
  const get = async ({ objects }: NodeRun) =>
    bytesOf(await objects.content(await objects.find("vault", "a")).open(new AbortController().signal));
  const demand = async ({ run, uuid }: Host, request: typeof get | typeof put, wanted: string) => {
    let result = "no answer";
    void request(run as NodeRun)
      .then(String, messageOf)
      .then((text) => {
        result = text;
      });
    await cluster.pass(4_000);
    if (!result.includes(wanted)) cluster.oracle.breach(`${request.name} at ${uuid} gave "${result}", not "${wanted}"`);
  };
  const restart = async (settings: Host["settings"]) => {
    wrong.settings = settings;
    cluster.kill(wrong, "it gets other keys", 500);
    await cluster.pass(10_000);
  };
  const { settings } = wrong;
  const newest = right.run?.objects.keyring.ids[0] ?? "a key";
  await demand(right, put, newest);
  await restart({ ...settings, encryptionKeys: [keyOf("mistyped")] });
  await demand(wrong, get, `the key ${newest}, which this node lacks`);
  await demand(wrong, put, "lacks it");
  await demand(right, put, newest);
  await restart(settings);
  await demand(wrong, get, "a secret");
  for (const { blob } of cluster.files.blobs.values()) {
    const footer = readFooter(blob.bytes);
    if (!footer?.encryption || blob.bytes.includes(bytes))
      cluster.oracle.breach(`${footer?.name} was stored in plaintext`);
  }
}
