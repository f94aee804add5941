import { Agent, type ClientRequestArgs } from "node:http";
import { type AddressInfo, connect, createServer } from "node:net";
import { type Duplex, pipeline } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";

const BYTES_PER_MS = 256;

/** Each of its connections carries 2 Mbit/s in either direction, through a relay of its own. */
export class SlowAgent extends Agent {
  override createConnection({ host, port }: ClientRequestArgs, done?: (error: Error | null, socket: Duplex) => void) {
    const relay = createServer((client) => {
      relay.close();
      const server = connect(Number(port), String(host));
      const onEnd = (error: unknown) => {
        if (error) for (const socket of [client, server]) socket.destroy();
      };
      pipeline(client, slowly, server, onEnd);
      pipeline(server, slowly, client, onEnd);
    });
    relay.listen(0, "127.0.0.1", () => done?.(null, connect((relay.address() as AddressInfo).port, "127.0.0.1")));
    return undefined;
  }
}

/** The stream's own iterator would destroy the socket at its end, and with it the other direction. */
async function* slowly(source: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  for await (const chunk of (source as Duplex).iterator({ destroyOnReturn: false })) {
    yield chunk;
    await sleep(chunk.length / BYTES_PER_MS);
  }
}
