import { CaskError } from "../../../../src/core/errors.ts";
import { lockOf, type ObjectVersion } from "../../../../src/model/metadata/object-version.ts";
import type { ListedVersion } from "../../../../src/model/metadata/store/versions/versions.ts";
import { LifecycleWorker } from "../../../../src/model/objects/versions/lifecycle.ts";
import type { NamesNode } from "./names-node.ts";
import { Schedule } from "./schedules.ts";
import type { Host, Sent } from "./world.ts";

const BUCKET = "vault";

/** It ends the current and all old versions of `ruled` at once, which no client of S3 can ask for. */
const RULE = { id: "now", isEnabled: true, form: "rule", prefix: "ruled", dateMs: 0, oldDays: -1 } as const;

/** What clients were told about one version. Nobody lifts a hold, and no retention ends during a run. */
interface Told {
  readonly version: ObjectVersion;
  isLocked: boolean;
  isDestroyed: boolean;
  /** A request to destroy it was sent, or a rule covers it. */
  isDoomed: boolean;
}

/** The faults of `Schedule`, with clients that use versions, locks and lifecycle rules. */
export class HistorySchedule extends Schedule {
  private readonly told: Told[] = [];
  private isConfigured = false;

  protected override act(): void {
    const { world } = this;
    const { node, uuid } = this.pick(world.hosts);
    if (!node) return;
    const verb = this.isConfigured
      ? this.pick("put put locked create delete hold retain destroy destroy race rules".split(" "))
      : "configure";
    const target = this.pick(this.told.slice(-4));
    if (verb === "race") {
      this.send(node, uuid, "hold", target);
      const other = this.pick(world.hosts);
      if (other.node) this.send(other.node, other.uuid, "destroy", target);
    } else this.send(node, uuid, verb, target);
  }

  private send(node: NamesNode, uuid: string, verb: string, target: Told | undefined): void {
    const sent: Sent = {};
    this.sent.push(sent);
    const note = (answer: string) => {
      sent.answer = answer;
      this.world.say(`at ${uuid}: ${verb} ${target?.version.id} -> ${answer}`);
    };
    const fail = (error: unknown) => {
      if (!(error instanceof CaskError)) throw error;
      if (verb === "destroy" && target?.isLocked && error.code === "FORBIDDEN") this.locks.refusedCount++;
      note(["FORBIDDEN", "PRECONDITION_FAILED"].includes(error.code) ? "refused" : error.code);
    };
    node.process.timer(0, () => this.serve(node, verb, target).then(() => note("done"), fail));
  }

  private async serve(node: NamesNode, verb: string, target: Told | undefined): Promise<void> {
    const { objects, metastore, replicator } = node;
    const name = this.pick(["plain", "ruled"]);
    const retention = { mode: "COMPLIANCE", untilMs: metastore.clock.wallMs() + 86_400_000 } as const;
    if (verb === "configure") {
      await objects.bucketRequests.set(BUCKET, {
        createdMs: 1,
        versioning: "Enabled",
        objectLock: {},
        lifecycle: { rules: [RULE] },
      });
      this.isConfigured = true;
    } else if (verb === "rules") {
      const { buckets, history } = objects;
      await new LifecycleWorker({ metastore, buckets, replicator, history, isFirst: () => true }).step();
    } else if (verb === "delete") await objects.putDeleteMarker({ bucket: BUCKET, name, marksAbsent: true });
    else if (["put", "locked", "create"].includes(verb)) {
      const more = { locked: { retention }, create: { expected: "absent" } }[verb];
      const file = { bucket: BUCKET, name, type: null, headers: {}, metadata: {}, expiresMs: null, ...more };
      const { version } = await objects.put(file, { sha1: "0".repeat(40) } as never);
      this.told.push({ version, isLocked: verb === "locked", isDestroyed: false, isDoomed: name === "ruled" });
    } else if (target && verb === "destroy") {
      target.isDoomed = true;
      await objects.history.change(target.version, { kind: "destroy", mayBypass: true });
      target.isDestroyed = true;
    } else if (target) {
      const change =
        verb === "hold"
          ? ({ kind: "hold", isOn: true } as const)
          : ({ kind: "retention", retention, mayBypass: false } as const);
      await objects.history.change(target.version, change);
      target.isLocked = true;
    }
  }

  override async recover(): Promise<string | null> {
    const problem = await super.recover();
    if (problem !== null) return problem;
    const { world } = this;
    this.locks.lockedCount = this.told.filter(({ isLocked }) => isLocked).length;
    // The second round spreads what the first one finished.
    for (const isFinishing of [false, true, false, false]) {
      for (const { node } of world.hosts) {
        const step = async () => (isFinishing ? node?.replicator.finishDecisions() : node?.replicator.pull("all"));
        node?.process.timer(0, () => step().catch(() => undefined));
      }
      await world.pass(1_500);
    }
    const lists = world.hosts.map(listOf);
    const texts = lists.map((list) =>
      list.map((each) => `${each.id} ${each.isLatest} ${lockOf(each).legalHold}`).join(),
    );
    if (new Set(texts).size > 1) return `the nodes disagree:\n${texts.join("\n")}`;
    return world.hosts.flatMap((host, i) => this.problemsAt(host, lists[i] as ListedVersion[]))[0] ?? null;
  }

  private problemsAt({ node }: Host, list: readonly ListedVersion[]): string[] {
    const problems = this.told.flatMap(({ version: { id, details }, isLocked, isDestroyed, isDoomed }) => {
      const listed = list.find((each) => each.id === id);
      const lock = listed && lockOf(listed);
      const isListed = listed !== undefined;
      const hasBytes = isListed && !details.parts.some(({ key }) => node?.table.isDeleted(key));
      if (isLocked && isDestroyed) return `a lock and the deletion of ${id} have both won`;
      if (!hasBytes && (isLocked || !isDoomed)) return `${id} is lost${isLocked ? ", although it is locked" : ""}`;
      if (isLocked && !lock?.legalHold && !lock?.retention) return `${id} has lost its lock`;
      return isDestroyed && isListed ? `${id} has returned` : [];
    });
    const isShown = (name: string) => {
      const latest = list.find((each) => each.name === name && each.isLatest && each.kind === "object");
      return node?.table.find(BUCKET, name)?.id === latest?.id;
    };
    return ["plain", "ruled"].every(isShown) ? problems : ["a name does not show its latest version"];
  }
}

function listOf({ node }: Host): readonly ListedVersion[] {
  return node?.table.listVersions(BUCKET, { limit: 10_000 }).files ?? [];
}
