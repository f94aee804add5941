import { once } from "node:events";
import { createServer } from "node:https";
import { connect } from "node:net";
import { pipeline } from "node:stream";
import { json } from "node:stream/consumers";
import { createServer as createTlsServer } from "node:tls";
import { FakeS3 } from "../../s3/fake-s3.ts";
import { OUTSIDE_ADDRESS, type Site } from "./site.ts";

export const WEBHOOK_URL = "https://hooks.example.org:3000/";

interface Notification {
  readonly Records: ReadonlyArray<{
    readonly s3: {
      readonly bucket: { readonly name: string };
      readonly object: { readonly key: string; readonly eTag?: string };
    };
  }>;
}

/** Serves the backup's bucket under the address that the manual uses. */
export async function startBackupProvider(site: Site): Promise<void> {
  const store = await FakeS3.start("backups");
  const port = Number(new URL(store.url).port);
  const front = createTlsServer(site.issueCertificate(["s3.example.org"]), (socket) => {
    pipeline(socket, connect(port, "127.0.0.1"), socket, () => undefined);
  });
  await once(front.listen(443, OUTSIDE_ADDRESS), "listening");
  site.setName("s3.example.org", OUTSIDE_ADDRESS);
}

/** Names an event by its object, and by the ETag unless it is a deletion. */
export function eventOf(path: string, etag = ""): string {
  return `${path} ${etag}`;
}

/** Returns the set in which the webhook collects its events. */
export async function startWebhook(site: Site): Promise<ReadonlySet<string>> {
  const events = new Set<string>();
  const { hostname, port } = new URL(WEBHOOK_URL);
  const server = createServer(site.issueCertificate([hostname]), async (req, res) => {
    const notification = (await json(req).catch(() => null)) as Notification | null; // its sender may have been killed
    for (const { s3 } of notification?.Records ?? []) {
      events.add(eventOf(`/${s3.bucket.name}/${decodeURIComponent(s3.object.key)}`, s3.object.eTag));
    }
    res.end();
  });
  await once(server.listen(Number(port), OUTSIDE_ADDRESS), "listening");
  site.setName(hostname, OUTSIDE_ADDRESS);
  return events;
}
