import { connect } from "node:net";
import { withPauses } from "../../src/http/nodes/routes.ts";
import { startNode } from "../../src/node/start-node.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { stub } from "../support/fakes/stub.ts";

const SECRET = "a-cluster-secret";

/** More than the sockets of both sides hold. */
const FILES = 1_500;

it("disconnects a node that stops reading the list of changed files", async () => {
  const env = { CASK_CLUSTER_SECRET: SECRET, CASK_GOSSIP_PORT: "0", CASK_WRITE_TIMEOUT: "0.5" };
  const node = await startNode(env);
  const headers = { "x-cask-meta-filler": "x".repeat(8_000) };
  for (let i = 0; i < FILES; i += 50) {
    const names = Array.from({ length: 50 }, (_, k) => `${node.url}/files/docs/${i + k}`);
    await Promise.all(names.map(async (url) => (await fetch(url, { method: "PUT", body: "x", headers })).text()));
  }
  const body = JSON.stringify({ member: "0f0e0d0c-0000-4000-8000-000000000000", seen: {}, wallMs: Date.now() });
  const socket = connect(Number(new URL(node.url).port), "127.0.0.1").pause();
  const head = `host: node\r\nx-cask-cluster-secret: ${SECRET}\r\ncontent-type: application/json`;
  socket.write(`POST /local/changes/ HTTP/1.1\r\n${head}\r\ncontent-length: ${body.length}\r\n\r\n${body}`);
  await new Promise((resolve) => setTimeout(resolve, 2_000));
  let received = 0;
  socket.on("data", (chunk) => {
    received += chunk.length;
  });
  await new Promise((resolve) => socket.once("close", resolve).on("error", resolve).resume());
  expect(received).toBeLessThan(FILES * 8_000);
  await node.stop();
}, 30_000);

it("pauses between the parts of a list of changed files, but not before or after them", async () => {
  const clock = new ManualClock();
  const sentMs: number[] = [];
  const send = async () => {
    for await (const _part of withPauses(stub([{}, {}, { end: {} }]), clock)) sentMs.push(clock.nowMs());
    sentMs.push(clock.nowMs());
  };
  await Promise.all([send(), clock.advance(1_000)]);
  expect(sentMs).toEqual([0, 5, 10, 10]);
});
