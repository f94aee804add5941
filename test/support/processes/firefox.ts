import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { freePorts } from "./free-ports.ts";
import { until } from "./processes.ts";

/** Firefox of the system, or undefined. */
export const FIREFOX = ["/usr/bin/firefox-esr", "/usr/bin/firefox"].find((path) => existsSync(path));

const WAIT_MS = 30_000;

interface Reply {
  readonly id?: number;
  readonly type: string;
  readonly message?: string;
  readonly result: unknown;
}

/** A result of a script. An element has a `sharedId`, and a string a `value`. */
interface RemoteValue {
  readonly value?: unknown;
  readonly sharedId?: string;
}

/**
 * Drives one tab through WebDriver BiDi. Playwright needs its own build of Firefox, or a newer one than distributions
 * have. Methods that take a CSS selector wait for a visible element.
 */
export class Firefox {
  private readonly child: ChildProcess;
  private readonly socket: WebSocket;
  private readonly waiting = new Map<number | undefined, (reply: Reply) => void>();
  private lastId = 0;
  private context = "";

  private constructor(child: ChildProcess, socket: WebSocket) {
    this.child = child;
    this.socket = socket;
    socket.onmessage = ({ data }) => {
      const reply = JSON.parse(data) as Reply;
      this.waiting.get(reply.id)?.(reply);
    };
  }

  /** `profile` is an empty folder. */
  static async launch(profile: string): Promise<Firefox> {
    const [port] = await freePorts(1);
    const args = ["--headless", "--no-remote", "--profile", profile, `--remote-debugging-port=${port}`];
    const child = spawn(FIREFOX as string, args, { env: { HOME: profile }, stdio: ["ignore", "ignore", "pipe"] });
    try {
      let log = "";
      child.stderr.on("data", (chunk) => {
        log += chunk;
      });
      await until("Firefox listens", async () => log.includes("WebDriver BiDi listening"));
      const socket = new WebSocket(`ws://127.0.0.1:${port}/session`);
      await once(socket, "open");
      const firefox = new Firefox(child, socket);
      await firefox.send("session.new", { capabilities: { alwaysMatch: { acceptInsecureCerts: true } } });
      firefox.context = (await firefox.send<{ context: string }>("browsingContext.create", { type: "tab" })).context;
      return firefox;
    } catch (error) {
      child.kill();
      throw error;
    }
  }

  async close(): Promise<void> {
    this.socket.close();
    if (this.child.kill()) await once(this.child, "exit");
  }

  async goto(url: string): Promise<void> {
    await this.send("browsingContext.navigate", { context: this.context, url, wait: "complete" });
  }

  /** Waits until the page has loaded, and shows a text. */
  async see(text: string): Promise<void> {
    const showsText = async () => {
      const shown = await this.textOf(`document.readyState === "complete" ? document.body.innerText : ""`);
      if (!shown.includes(text)) throw new Error(`the page shows: ${shown}`);
      return true;
    };
    await until(text, showsText, WAIT_MS);
  }

  /** Returns the string that an expression gives. */
  async textOf(expression: string): Promise<string> {
    return String((await this.evaluate(expression)).value);
  }

  async click(selector: string, count = 1): Promise<void> {
    const move = { type: "pointerMove", x: 0, y: 0, origin: { type: "element", element: await this.find(selector) } };
    const clicks = Array.from({ length: count }, () => [
      { type: "pointerDown", button: 0 },
      { type: "pointerUp", button: 0 },
    ]);
    const mouse = { type: "pointer", id: "mouse", actions: [move, ...clicks.flat()] };
    await this.send("input.performActions", { context: this.context, actions: [mouse] });
    await this.send("input.releaseActions", { context: this.context }); // the next click is not the third one
  }

  async fill(selector: string, value: string): Promise<void> {
    await this.find(selector);
    await this.evaluate(`document.querySelector(${JSON.stringify(selector)}).value = ${JSON.stringify(value)}`);
  }

  async chooseFile(selector: string, path: string): Promise<void> {
    await this.send("input.setFiles", { context: this.context, element: await this.find(selector), files: [path] });
  }

  private async find(selector: string): Promise<RemoteValue> {
    const expression = `{
      const element = document.querySelector(${JSON.stringify(selector)});
      element?.scrollIntoView({ block: "center" });
      element?.checkVisibility() ? element : null;
    }`;
    let sharedId: string | undefined;
    const isFound = async () => {
      sharedId = (await this.evaluate(expression)).sharedId;
      return sharedId !== undefined;
    };
    await until(selector, isFound, WAIT_MS);
    return { sharedId: sharedId as string };
  }

  private async evaluate(expression: string): Promise<RemoteValue> {
    const request = { expression, target: { context: this.context }, awaitPromise: true };
    const { result } = await this.send<{ result?: RemoteValue }>("script.evaluate", request);
    if (!result) throw new Error(`the script has failed: ${expression}`);
    return result;
  }

  private async send<Result>(method: string, params: object): Promise<Result> {
    const id = ++this.lastId;
    const replying = new Promise<Reply>((resolve) => this.waiting.set(id, resolve));
    this.socket.send(JSON.stringify({ id, method, params }));
    const { type, message, result } = await replying;
    this.waiting.delete(id);
    if (type === "error") throw new Error(`${method}: ${message}`);
    return result as Result;
  }
}
