import { once } from "node:events";
import { existsSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { untilSaved } from "../../support/backup/offsite.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { CASK, Server } from "../../support/takeover/server.ts";

const RULE =
  "<NotificationConfiguration><QueueConfiguration><Queue>arn:minio:sqs::search:webhook</Queue>" +
  "<Event>s3:ObjectCreated:*</Event></QueueConfiguration></NotificationConfiguration>";

const folders = new TemporaryFolders();
let eventsCount = 0;
const webhook = createServer((req, res) => {
  eventsCount++;
  req.resume().on("end", () => res.end());
});

afterAll(async () => {
  await Server.stopAll();
  webhook.close().closeAllConnections();
  await folders.removeAll();
});

test("a restored server sends no event and writes no SQL index until it has taken over the backup", async () => {
  await once(webhook.listen(0, "127.0.0.1"), "listening");
  const folder = await folders.make();
  const target = join(folder, "backup");
  const settings = {
    CASK_BACKUP: `${target} every=1s`,
    CASK_WEBHOOKS: `search=http://127.0.0.1:${(webhook.address() as AddressInfo).port}/`,
  };
  const production = await Server.start(CASK, join(folder, "production"), settings);
  await production.send("PUT /docs");
  await production.send("PUT /docs?notification=", RULE);
  await production.send("PUT /docs/a", "a");
  await until("production has sent its event", async () => eventsCount > 0);
  await untilSaved(production);
  await production.stop();
  eventsCount = 0;

  const index = join(folder, "index.sqlite");
  const trial = await Server.start(CASK, join(folder, "trial"), { ...settings, CASK_INDEX: index });
  await trial.cask("restore", target);
  await until("the event waits", async () => (await trial.cask("events")).stdout.includes("the backup is held"));
  expect(eventsCount).toBe(0);
  expect(existsSync(index)).toBe(false);

  await trial.cask("backup", target);
  await until("the event and the index follow", async () => eventsCount > 0 && existsSync(index));
}, 120_000);
