import { spawn } from "node:child_process";
import { once } from "node:events";
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Thread } from "../../src/core/threads/thread.ts";
import { until } from "../support/processes/processes.ts";

const DOUBLES = "(n) => parentPort.postMessage(2 * n)";

/** `first` is the thread's first message. */
function entryOf(onMessage: string, first = '""'): URL {
  const code = `import { parentPort } from "node:worker_threads"; parentPort.on("message", ${onMessage}); parentPort.postMessage(${first});`;
  return new URL(`data:text/javascript,${encodeURIComponent(code)}`);
}

async function running(onMessage: string, first?: string): Promise<Thread<unknown, unknown>> {
  const thread = new Thread<unknown, unknown>(entryOf(onMessage, first));
  await until("the thread runs", async () => thread.isReady());
  return thread;
}

test("answers a request that comes before it is ready", async () => {
  const thread = new Thread<number, number>(entryOf(DOUBLES));
  expect(thread.isReady()).toBe(false);
  expect(await thread.ask(21)).toBe(42);
  expect(thread.isReady()).toBe(true);
});

test("rejects open and later requests when it is closed", async () => {
  const thread = await running("() => { for (;;); }");
  await Promise.all([expect(thread.ask(1)).rejects.toThrow("closed"), thread.close()]);
  await expect(thread.ask(1)).rejects.toThrow("closed");
});

test("returns the right result to each of many waiting callers", async () => {
  const thread = await running(DOUBLES);
  const numbers = Array.from({ length: 500 }, (_, i) => i);
  expect(await Promise.all(numbers.map((n) => thread.ask(n)))).toEqual(numbers.map((n) => 2 * n));
});

test.each(["undefined", "7", "{ a: 1 }"])("does not treat its first message as a result: %s", async (first) => {
  const thread = await running(DOUBLES, first);
  expect(await thread.ask(3)).toBe(6);
});

test("delivers earlier results when it dies, and rejects the rest", async () => {
  const dies = '(n) => { if (n > 1) throw new Error("enough"); parentPort.postMessage(2 * n); }';
  // A response and the thread's exit arrive in either order, so this is tried repeatedly.
  for (let i = 0; i < 50; i++) {
    const thread = await running(dies);
    expect(await Promise.all([1, 2, 3].map((n) => thread.ask(n).catch(({ message }) => message)))).toEqual([
      2,
      "enough",
      "enough",
    ]);
    await expect(thread.ask(1)).rejects.toThrow("enough");
    expect(thread.isReady()).toBe(false);
  }
});

test.each([
  ["is missing", new URL("file:///no/such/file.js")],
  ["is of an unknown type", new URL("ftp://127.0.0.1/a.js")],
  ["has a syntax error", new URL("data:text/javascript,this is no program")],
  ["exits before its first message", new URL("data:text/javascript,")],
])("is never ready and not started again if its program %s", async (_name, entry) => {
  const thread = new Thread<number, number>(entry);
  for (let i = 0; i < 10; i++) {
    expect(thread.isReady()).toBe(false);
    await sleep(10);
  }
  await expect(thread.ask(1)).rejects.toBeDefined();
});

test("rejects a request that cannot be cloned, and still answers the next ones", async () => {
  const thread = await running(DOUBLES);
  await expect(thread.ask(() => undefined)).rejects.toThrow("could not be cloned");
  const late = sleep(2_000, "no answer", { ref: false });
  expect(await Promise.race([Promise.all([thread.ask(1), thread.ask(2)]), late])).toEqual([2, 4]);
});

test("keeps the process alive only while a request is pending", async () => {
  const slowly = "(n) => setTimeout(() => parentPort.postMessage(2 * n), 100)";
  const program = `
    import { Thread } from ${JSON.stringify(resolve("src/core/threads/thread.ts"))};
    const thread = new Thread(new URL(${JSON.stringify(entryOf(slowly).href)}));
    while (!thread.isReady()) await new Promise((done) => setTimeout(done, 5));
    thread.ask(21).then((answer) => console.log(answer));
  `;
  const child = spawn(process.execPath, ["--input-type=module", "--eval", program], { timeout: 10_000 });
  const output: Buffer[] = [];
  child.stdout.on("data", (piece: Buffer) => void output.push(piece));
  expect(await once(child, "close")).toEqual([0, null]);
  expect(Buffer.concat(output).toString()).toBe("42\n");
});
