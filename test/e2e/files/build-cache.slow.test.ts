import { createHash, randomBytes } from "node:crypto";
import { ProcessCluster } from "../../support/processes/processes.ts";

let cluster: ProcessCluster;
beforeAll(async () => {
  cluster = await ProcessCluster.start(3);
}, 60_000);
afterAll(() => cluster.stop());

it("a build goes on while one node is down and another one is frozen", async () => {
  const [own, frozen, dead] = cluster.nodes;
  const send = async (method: string, path: string, body?: Buffer) => {
    const answer = await fetch(`${own?.url}/cache/${path}`, { method, body: body ?? null });
    await answer.arrayBuffer();
    return answer.status;
  };
  expect(await send("PUT", "v1/cache/before", randomBytes(10_000))).toBe(200);
  await dead?.kill();
  frozen?.signal("SIGSTOP");
  const answers: Record<string, number[]> = {};
  for (let i = 0; i < 10; i++) {
    const blob = randomBytes(10_000);
    answers[i] = [
      await send("GET", "v1/cache/before"),
      await send("GET", `v1/cache/${i}`),
      await send("PUT", `v1/cache/${i}`, blob),
      await send("PUT", `v1/cache/${i}`, blob),
      await send("PUT", `cas/${createHash("sha256").update(blob).digest("hex")}`, blob),
      await send("GET", `v1/cache/${i}`),
    ];
  }
  expect(answers).toEqual(Object.fromEntries(Object.keys(answers).map((i) => [i, [200, 404, 200, 409, 200, 200]])));
}, 120_000);
