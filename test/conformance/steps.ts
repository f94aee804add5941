import { setImmediate } from "node:timers/promises";

/** Stands for the parts that an operation uses, and shows whether it waits for each of them. */
export class Steps {
  /** Of the last call of each step. */
  readonly args: Record<string, unknown[]> = {};
  /** What the last operation resolved or rejected with. */
  result: unknown;
  private readonly answers = new Map<string, unknown[]>();
  private text = "";
  private active = 0;

  /** Sets the next results of a step. The last one stays. An error is thrown. */
  answer(name: string, ...results: unknown[]): this {
    this.answers.set(name, results);
    return this;
  }

  /** Returns methods with these results. Each takes one turn of the event loop. */
  slow(results: Record<string, unknown>): Record<string, (...args: unknown[]) => Promise<unknown>> {
    const names = Object.keys(results);
    return Object.fromEntries(names.map((name) => [name, (...args) => this.take(name, args, results[name])]));
  }

  /** Returns synchronous methods without a result. */
  instant(...names: string[]): Record<string, (...args: unknown[]) => void> {
    return Object.fromEntries(names.map((name) => [name, (...args) => this.note(name, args)]));
  }

  async take(name: string, args: unknown[], usual?: unknown): Promise<unknown> {
    this.note(name, args);
    const results = this.answers.get(name) ?? [usual];
    const result = results.length > 1 ? results.shift() : results[0];
    this.active++;
    await setImmediate();
    this.active--;
    if (result instanceof Error) throw result;
    return typeof result === "function" ? result(...args) : result;
  }

  /** Returns "a b" if b began after the end of a, "a+b" if before, and then the code of an error as "!CODE". */
  async of(operation: () => Promise<unknown>): Promise<string> {
    this.text = "";
    this.result = await operation().catch((error: Error & { code?: string }) => {
      this.text += ` !${error.code ?? error.message}`;
      return error;
    });
    return `${this.text}${this.active > 0 ? " (unfinished)" : ""}`.trim();
  }

  private note(name: string, args: unknown[]): void {
    this.text += (this.active > 0 ? "+" : " ") + name;
    this.args[name] = args;
  }
}

/** An error as the operating system reports it. */
export function systemError(code: string): Error {
  return Object.assign(new Error(code), { code });
}

export async function listOf<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = [];
  for await (const item of items) list.push(item);
  return list;
}
