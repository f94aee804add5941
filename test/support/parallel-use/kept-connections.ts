/** Requests that follow a large download on the same connection. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { MIB } from "../../../src/core/limits.ts";
import { type Machine, PORTS, ROOT } from "../machines/machine.ts";
import { RawClient } from "../processes/raw-client.ts";
import type { Client } from "./client.ts";
import { type Content, expectBody } from "./content.ts";
import { SharedObject, UNVERSIONED } from "./shared-object.ts";
import type { Outcome } from "./tally.ts";
import { put } from "./uploads.ts";

/** Large enough for a send thread. */
const SIZE_BYTES = 2 * MIB;

/** Longer than the default of CASK_WRITE_TIMEOUT, which is for the download, and must not cut the request after it. */
const POLL_SECONDS = 33;

/** Each client downloads an object, and then waits for events of a prefix that has none. Every other one pipelines. */
export async function pollAfterDownloads(clients: readonly Client[]): Promise<Outcome> {
  const uploader = clients[0] as Client;
  const object = new SharedObject(UNVERSIONED, "followed", "none");
  const content = uploader.workspace.pool.make(SIZE_BYTES, uploader.choices);
  await put(uploader, object, content);
  await Promise.all(clients.map(({ machine }, i) => pollAfterDownload(machine, object, content, i % 2 === 1)));
  return "ok";
}

async function pollAfterDownload(machine: Machine, object: SharedObject, content: Content, pipelines: boolean) {
  const get = (path: string) =>
    `GET ${path} HTTP/1.1\r\nhost: ${machine.host}\r\nauthorization: Bearer ${ROOT.secret}\r\n\r\n`;
  const poll = get(`/files/${object.bucket}/?events&prefix=quiet/&cursor=now&wait=${POLL_SECONDS}`);
  const socket = connect({ host: machine.host, port: PORTS.console, noDelay: true });
  await once(socket, "connect");
  const connection = new RawClient(socket);
  try {
    const download = await connection.ask(pipelines ? get(object.path) + poll : get(object.path));
    if (!pipelines) connection.send(poll);
    assert.equal(download?.status, 200, "the download has failed");
    await expectBody([download.body], content);
    const events = await connection.answer();
    assert.equal(events?.status, 200, `the request after the download got ${events?.status ?? "no response"}`);
  } finally {
    socket.destroy();
  }
}
