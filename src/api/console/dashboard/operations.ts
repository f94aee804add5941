import type { Forgotten } from "../../../dht/cluster/forget.ts";
import { type Html, html } from "../../http/html.ts";
import { pathTo } from "../../schemas/routes.ts";
import { isOnlyNode, type MemberStatus, nameOf, type Status } from "../../status/status.ts";
import { repairSection } from "./repair-section.ts";

const WORK: Readonly<Record<string, string>> = {
  space: "measures the free space",
  announce: "announces changes of this node",
  departures: "fetches missed removals, and removes retired nodes",
  join: "joins neighbors and lost members",
  placement: "fetches later placement tables, or makes the next one",
  inventory: "lists the blobs on this node",
  repair: "creates missing replicas",
  reconcile: "compares with the other owners",
  scrub: "reads and verifies every replica; resuming it starts a pass",
  trim: "deletes surplus replicas",
  compaction: "reclaims the space of deleted blobs",
  names: "fetches object metadata from the other nodes",
  "lost names": "looks for objects whose metadata was lost",
  "lost files": "looks for objects without a replica",
  "lost blobs": "looks for blobs stored by hash without a replica",
  sidecars: "stores delete markers as blobs, for a rebuild of lost metadata",
  index: "writes changes to the SQL index",
  removal: "removes the bytes of deleted objects",
  purge: "erases what a purge leaves in segments, quarantine and the metadata database",
  twins: "checks failed uploads for SHA-1 collisions",
  drain: "moves the blobs off this node before it is shut down",
};

type WorkerStatus = Status["workers"][number];

/**
 * Renders the maintenance section. The node asks for the secret the first time that a button is pressed. The form names
 * its node, because a load balancer may send it, or its repetition, to another one.
 */
export function operations(status: Status): Html {
  const { workers, repair, members } = status;
  const gone = members.filter(({ state }) => state === "dead" || state === "left");
  const placementLink = members.length > 0 && html` · <a href="${pathTo("placement")}">Show blob placement</a>`;
  return html`
<section id="operations">
<h2>Maintenance</h2>
<form method="post"><input type="hidden" name="node" value="${status.node.uuid}">
<div>${gone.map(forgetButton)}</div>
${(members.length > 0 || repair.drain.state !== "no") && drainButton(repair.drain.state)}
<details><summary>Pause background work on this node</summary>
<table class="cards">
<thead><tr><th>Name</th><th>State</th><th>Action</th><th>What it does</th><th>Last error</th></tr></thead>
<tbody>${workers.map(workerRow)}</tbody>
</table></details>
</form>
<details><summary>${isOnlyNode(status) ? "Integrity checks" : "Replication on this node"}</summary>${repairSection(status, isOnlyNode(status))}</details>
${status.gossip !== null && html`<p><a href="${pathTo("join")}">Join another node</a>${placementLink}</p>`}
</section>`;
}

function workerRow({ name, state, lastError }: WorkerStatus): Html {
  const stateClass = workerStateClass(state);
  const action = state === "paused" ? "resume" : "pause";
  const label = state === "paused" ? "Resume" : "Pause";
  return html`<tr><th scope="row">${name}</th><td data-label="State"><span class="${stateClass}">${state}</span></td>
<td><button class="small" formaction="${pathTo("workers", name, action)}" aria-label="${label} ${name}">${label}</button></td>
<td>${WORK[name] ?? ""}</td><td data-label="Last error">${lastError}</td></tr>`;
}

function drainButton(state: Status["repair"]["drain"]["state"]): Html {
  if (state === "no")
    return html`<details><summary>Drain this node before you shut it down</summary>
<p>The node becomes read-only and moves its blobs to other nodes. This page says when it can be shut down.</p>
<button formaction="${pathTo("drain")}">Drain this node</button></details>`;
  return html`<p><button formaction="${pathTo("drain")}" name="cancel" value="true">Cancel draining</button> The node accepts new blobs again.</p>`;
}

function forgetButton({ uuid, base_url, state }: MemberStatus): Html {
  return html`<details id="remove-${encodeURIComponent(uuid)}"><summary>Remove ${nameOf(uuid)}, which ${state === "left" ? "has" : "is"} ${state}</summary>
<p>Remove it only if it will never return: blobs that only it has are lost. Its UUID is ${uuid}.</p>
<button class="danger" formaction="${pathTo("forget")}" name="uuid" value="${uuid}">Remove ${base_url}</button></details>`;
}

export function forgottenPage(uuid: string, { told, notTold }: Forgotten): Html {
  return html`
<p class="notice" data-level="good"><span class="mono">${uuid}</span> was removed on ${told.join(", ")}.</p>
${notTold.map(({ base_url, reason }) => html`<p class="notice" data-level="bad">Not removed on ${base_url}: ${reason}</p>`)}
<p><a href="/">Show the cluster</a></p>`;
}

function workerStateClass(state: WorkerStatus["state"]): string {
  if (state === "failing") return "bad";
  return state === "paused" ? "warn" : "";
}
