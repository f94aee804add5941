import { once } from "node:events";
import { createServer, type IncomingHttpHeaders } from "node:http";
import type { AddressInfo } from "node:net";
import type { recordOf } from "../../../src/model/notifications/record.ts";

export interface Received {
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
  readonly EventName: string;
  readonly Key: string;
  readonly Records: ReadonlyArray<ReturnType<typeof recordOf>>;
  readonly atMs: number;
}

/** A webhook on loopback. */
export class WebhookReceiver {
  readonly accepted: Received[] = [];
  statusOf: (event: Received) => number = () => 200;
  private port = 0;
  private readonly server = createServer((req, res) => {
    let text = "";
    req.setEncoding("utf8").on("data", (chunk) => {
      text += chunk;
    });
    req.on("end", () => {
      const event = { ...JSON.parse(text), text, headers: req.headers, atMs: performance.now() };
      res.statusCode = this.statusOf(event);
      if (res.statusCode < 300) this.accepted.push(event);
      res.end();
    });
  });

  get url(): string {
    return `http://127.0.0.1:${this.port}/hook`;
  }

  /** After `stop`, it takes the same port again. */
  async start(): Promise<void> {
    await once(this.server.listen(this.port, "127.0.0.1"), "listening");
    this.port = (this.server.address() as AddressInfo).port;
  }

  stop(): void {
    this.server.close().closeAllConnections();
  }
}

/** The body of PutBucketNotificationConfiguration, with one rule. */
export function notificationXml(
  target: string,
  events = ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"],
  more = "",
): string {
  const rule = `<Queue>arn:minio:sqs::${target}:webhook</Queue>${events.map((each) => `<Event>${each}</Event>`).join("")}`;
  return `<NotificationConfiguration><QueueConfiguration>${rule}${more}</QueueConfiguration></NotificationConfiguration>`;
}
