import { readFileSync } from "node:fs";
import { join } from "node:path";
import { allow, deny, forEverybody, policy } from "../access/policies.ts";
import { TemporaryFolders } from "../processes/temporary-folder.ts";
import { CASK, Server } from "../takeover/server.ts";
import { clientOf, untilSaved } from "./offsite.ts";
import { inShell, succeeding } from "./operator-shell.ts";

export const folders = new TemporaryFolders();

const keyOf = (name: string) => ({ name, secret: `secret-of-${name}` });

function post(server: Server, path: string, fields: object) {
  const body = () => new Blob([JSON.stringify(fields)], { type: "application/json" });
  return clientOf(server).requests.json(path, { method: "POST", body });
}

function addKey(server: Server, name: string, more: object) {
  return post(server, "/keys/", { name, right: "write", buckets: "", key_secret: keyOf(name).secret, ...more });
}

/** Returns the commands of the procedure in the manual, for this target and time. */
function procedureFor(target: string, time: string): string[] {
  const [, section = ""] = /^## Recover from an attack$(.*?)^## /ms.exec(readFileSync("docs/backup.md", "utf8")) ?? [];
  return [...section.matchAll(/^ +(cask .*)$/gm)].map(([, command = ""]) =>
    command.replace("/mnt/backup", target).replace(/--at \S+/, `--at ${time}`),
  );
}

async function rightsAt(server: Server) {
  const statusOf = async (line: string, name?: string) =>
    (await server.send(line, "", {}, name ? keyOf(name) : null)).status;
  return {
    "anybody reads the site": await statusOf("GET /site/logo"),
    "anybody reads the pay": await statusOf("GET /docs/pay"),
    "the analyst reads the report": await statusOf("GET /docs/report", "analyst"),
    "the analyst reads the pay": await statusOf("GET /docs/pay", "analyst"),
    "the shop reads the pay": await statusOf("GET /docs/pay", "shop"),
    "the intruder reads the pay": await statusOf("GET /docs/pay", "intruder"),
  };
}

export function testRecoveryFromAttack(place: "the same drives" | "new drives"): void {
  test.each([place])("the manual's recovery from an attack works on %s", async (drives) => {
    const folder = await folders.make();
    const target = join(folder, "backup");
    const start = (drive: string) => Server.start(CASK, join(folder, drive), { CASK_BACKUP: `${target} every=1s` });
    let server = await start("data");
    for (const bucket of ["docs", "site"]) await server.send(`PUT /${bucket}`);
    for (const path of ["docs/pay", "docs/report", "site/logo"]) await server.send(`PUT /${path}`, path);
    await server.send("PUT /site?policy=", forEverybody(allow("GetObject", "site/*")));
    await post(server, "/policies/", { name: "reports", policy: policy(allow("GetObject", "docs/report")) });
    await addKey(server, "analyst", { policies: "reports" });
    for (const name of ["shop", "stolen"]) await addKey(server, name, { buckets: "docs" });
    await untilSaved(server);
    const time = new Date().toISOString();
    const healthy = await rightsAt(server);
    expect(Object.values(healthy)).toEqual([200, 403, 200, 403, 200, 403]);

    await server.send("PUT /docs/report", "ransom note");
    await server.send("PUT /docs/pay?acl=", "", { "x-amz-acl": "public-read" });
    await server.send("PUT /site?policy=", forEverybody(deny("GetObject", "site/*")));
    await post(server, "/policies/", { name: "reports", policy: policy(allow("*", "*")) });
    await addKey(server, "intruder", { buckets: "*", right: "admin" });
    await succeeding(server, "cask key remove shop");
    await untilSaved(server);
    expect(Object.values(await rightsAt(server))).toEqual([403, 200, 200, 200, 403, 200]);

    if (drives === "new drives") {
      await server.stop("SIGKILL");
      server = await start("new");
    } else {
      const asIntruder = { CASK_TOKEN: keyOf("intruder").secret };
      const { code, output } = await inShell(
        server,
        `cask restore ${target} --at ${time} --rollback-access`,
        asIntruder,
      );
      expect({ code, output }).toEqual({ code: 1, output: expect.stringContaining("this restore is using the key") });
    }
    const commands = procedureFor(target, time);
    expect(commands.length).toBeGreaterThanOrEqual(5);
    for (const command of commands) await succeeding(server, command);

    expect(await rightsAt(server)).toEqual(healthy);
    expect((await server.send("GET /docs/report")).body).toBe("docs/report");
    expect((await server.send("GET /docs/pay", "", {}, keyOf("stolen"))).status).toBe(403);
    await untilSaved(server);
  });
}
