import { CaskError } from "../../../../src/core/errors.ts";
import {
  type DeleteMarker,
  etagOf,
  isDeleteMarker,
  type ObjectVersion,
} from "../../../../src/model/metadata/object-version.ts";
import { storedFormOf } from "../../../../src/model/metadata/store/format/codec.ts";
import type { NewObject } from "../../../../src/model/objects/new-object.ts";
import type { NamesNode } from "../protocol/names-node.ts";
import type { Host } from "../protocol/world.ts";
import { type Machines, timeOf } from "./machines.ts";
import { Breach, DAY_MS, isLocked, MARGIN_MS, type Name, RETENTION_DAYS, type Truth, type Version } from "./truth.ts";

/** The writes by which a request can take effect. */
const EFFECTS = /^(publish|hide|propose|place)$/;

const MARKER = { id: "", value: null, key: undefined, expiresMs: null, lockedUntilMs: 0, isHeld: false };

type Upload = Partial<Pick<NewObject, "expiresMs" | "retention" | "legalHold" | "copyOf">> & {
  expected?: string | undefined;
};

/** Changes names, and notes in the truth what was acknowledged. */
export class Clients {
  private readonly machines: Machines;
  private readonly truth: Truth;
  private lastValue = 0;
  private effectsCount = 0;

  constructor(machines: Machines, truth: Truth) {
    this.machines = machines;
    this.truth = truth;
    machines.world.afterWrite = (_host, call) => {
      if (EFFECTS.test(call)) this.effectsCount++;
    };
  }

  /** A request that fails after a node has stored something may still take effect, so its name is given up. */
  async change<T>(host: Host, name: Name, what: string, request: (node: NamesNode) => Promise<T>) {
    const { machines, effectsCount } = this;
    const result = await machines.ask(host, request);
    const error = result instanceof CaskError ? result : null;
    machines.say(`at ${host.uuid}: ${what} ${name} -> ${error ? `${error.code} ${error.message}` : "done"}`);
    if (!error || ["PRECONDITION_FAILED", "FORBIDDEN"].includes(error.code)) return result;
    if (this.effectsCount > effectsCount) this.truth.giveUp(name);
    else if (machines.wrong.length > 0 && machines.hasQuorum) machines.events.note("refused while clocks disagree");
    return result;
  }

  /** Returns whether the file was stored. */
  async put(host: Host, name: Name, upload: Upload = {}, value = `v${++this.lastValue}`): Promise<boolean> {
    const file = { bucket: name.bucket, name: name.name, type: null, headers: {}, metadata: {}, expiresMs: null };
    const stored = await this.change(host, name, `put ${value} ${JSON.stringify(upload)}`, ({ objects }) =>
      objects.put({ ...file, ...upload }, { complete: async () => ({ etag: value }) } as never),
    );
    this.checkCondition(name, upload.expected, stored);
    if (stored instanceof CaskError) return false;
    const version = versionOf(stored.version);
    if (name.bucket === "locked" && !upload.retention) {
      const dueMs = this.machines.nowMs + RETENTION_DAYS * DAY_MS;
      if (Math.abs(version.lockedUntilMs - dueMs) > MARGIN_MS) {
        throw new Breach(`the default retention of ${name} ends at ${timeOf(version.lockedUntilMs)}`);
      }
      this.machines.events.note("default retention");
    }
    name.add(version, this.machines.moment);
    return true;
  }

  /** Returns whether a file was deleted. */
  async remove(host: Host, name: Name, expected?: string): Promise<boolean> {
    const result = await this.change(host, name, "delete", ({ objects }) =>
      objects.remove(name.bucket, name.name, expected),
    );
    this.checkCondition(name, expected, result);
    if (result === true) name.add({ ...MARKER }, this.machines.moment);
    return result === true;
  }

  private checkCondition(name: Name, expected: string | undefined, result: unknown): void {
    const { nowMs } = this.machines;
    if (expected === undefined || name.isBrief) return; // a file expires later while clocks disagree
    const holds = expected === (name.valueAt(nowMs) ?? "absent");
    const isWrong = result instanceof CaskError ? holds && result.code === "PRECONDITION_FAILED" : !holds;
    if (isWrong) throw new Breach(`${name} shows ${name.valueAt(nowMs)}, but the condition ${expected} says otherwise`);
  }

  async hold(host: Host, name: Name, version: Version, isOn: boolean): Promise<void> {
    const result = await this.change(host, name, `hold ${isOn} ${version.value}`, ({ objects }) =>
      objects.history.change({ bucket: name.bucket, name: name.name, id: version.id }, { kind: "hold", isOn }),
    );
    if (!(result instanceof CaskError)) version.isHeld = isOn;
    else if (!name.isJudged) version.isHeld &&= isOn;
  }

  async destroy(host: Host, name: Name, version: Version): Promise<void> {
    const { machines } = this;
    const change = { kind: "destroy", mayBypass: true } as const;
    const result = await this.change(host, name, `destroy ${version.value}`, ({ objects }) =>
      objects.history.change({ bucket: name.bucket, name: name.name, id: version.id }, change),
    );
    const wasLocked = isLocked(version, machines.nowMs);
    if (result instanceof CaskError) {
      if (wasLocked && result.code === "FORBIDDEN") machines.events.note("lock refused a deletion");
      version.isInDoubt = !name.isJudged && !wasLocked;
      return;
    }
    if (wasLocked) throw new Breach(`${version.value} of ${name} was destroyed, although it is locked`);
    machines.events.note("version destroyed");
    version.ended = machines.moment;
    name.rearranged(machines.moment);
  }
}

export function versionOf(file: ObjectVersion | DeleteMarker): Version {
  const { id, expiresMs, details } = storedFormOf(file);
  const lock = { lockedUntilMs: details.retention?.untilMs ?? 0, isHeld: details.legalHold === true };
  return { id, value: isDeleteMarker(file) ? null : etagOf(file), key: details.parts[0]?.key, expiresMs, ...lock };
}
