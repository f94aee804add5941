// Loaded into a node with `--import`. Answers each message of the parent with what this process has used so far.
import { subscribe } from "node:diagnostics_channel";
import { isMainThread } from "node:worker_threads";

if (isMainThread) {
  const requests = {};
  subscribe("undici:request:create", ({ request }) => {
    const route = `${request.method} ${request.path.replace(/sha1:\w+/, "KEY")}`;
    requests[route] = (requests[route] ?? 0) + 1;
  });
  process.on("message", () => {
    const { user, system } = process.cpuUsage();
    process.send({ requests, cpuMs: (user + system) / 1_000 });
  });
  process.on("disconnect", () => process.exit(1));
}
