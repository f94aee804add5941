import { gunzipSync } from "node:zlib";
import { checkBackup } from "../../../src/cli/backup/check.ts";
import { Rounds } from "../../../src/cli/backup/continuous/rounds.ts";
import { eraseFromBackup } from "../../../src/cli/backup/erasing/erase.ts";
import type { Target } from "../../../src/cli/backup/targets/target.ts";
import { readBackupSetting } from "../../../src/config/backup-setting.ts";
import { parsePlace } from "../../../src/core/place.ts";
import type { MeasuredTarget } from "./memory-target.ts";
import { Calendar, Site } from "./site.ts";

/** A node with a continuous backup whose rounds the test runs. */
export class BackedUpSite {
  readonly calendar = new Calendar();
  readonly site: Site;
  /** What the last erasure has reported. */
  problems: string[] = [];
  private readonly target: Target;
  private rounds!: Rounds;

  constructor(target: Target) {
    this.target = target;
    this.site = new Site(target, this.calendar);
  }

  async start(): Promise<this> {
    await this.site.renew();
    this.rounds = new Rounds({
      cask: this.site.cask,
      setting: readBackupSetting("/backup rate=1000000"),
      openTarget: () => this.target,
      clock: this.site.machineClock,
      signal: new AbortController().signal,
      onNote: () => undefined,
    });
    return this;
  }

  /** Runs a round between two pauses. Resolves with a time at which its state is the newest. */
  async round(): Promise<number> {
    this.calendar.nowMs += 1_000;
    await this.rounds.run(true);
    await this.rounds.choresEnded();
    this.calendar.nowMs += 1_000;
    return this.calendar.nowMs;
  }

  async store(text: string): Promise<string> {
    return (await this.site.cask.store(text)).key;
  }

  async ban(hash: string): Promise<void> {
    await this.site.cask.requests.json(`/file/${hash}/`, { method: "DELETE" });
  }

  async lift(hash: string): Promise<void> {
    await this.site.cask.requests.json(`/file/${hash}/?lift`, { method: "DELETE" });
  }

  async statusOf(hash: string): Promise<number> {
    const headers = { authorization: "Bearer secret-of-boss" };
    return (await fetch(`${this.site.url}/file/${hash}/`, { method: "HEAD", headers })).status;
  }

  erase(place: string, target = this.target) {
    this.problems = [];
    const onProblem = (problem: string) => void this.problems.push(problem);
    const clock = this.site.machineClock;
    const cluster = () => this.site.cask;
    return eraseFromBackup({
      cluster,
      deletedOrNot: true,
      target,
      place: parsePlace(place),
      clock,
      onNote: () => undefined,
      onProblem,
    });
  }

  /** Returns the problems that `cask backup check` finds. */
  async check(): Promise<string[]> {
    const problems: string[] = [];
    await checkBackup({ target: this.target, bytesPerSecond: 1e12, onProblem: (text) => void problems.push(text) });
    return problems;
  }

  /** Loses the node, and returns the objects that a new one has after a restore. */
  async recover(atMs?: number): Promise<Record<string, string>> {
    await this.site.renew();
    expect(await this.site.restore({ atMs })).toMatchObject({ problems: 0 });
    return this.site.files();
  }
}

/** Whether any file of a plaintext target has the text, also within its compression. */
export function holds({ files }: MeasuredTarget, text: string): boolean {
  return [...files].some(([path, bytes]) => (path.endsWith(".gz") ? gunzipSync(bytes) : bytes).includes(text));
}
