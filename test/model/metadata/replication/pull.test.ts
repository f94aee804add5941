import { Stage } from "../../../support/sim/protocol/stage.ts";

test.each([
  [3, 2, 0, "quorum majority keys all"],
  [3, 2, 1, "quorum majority keys"],
  [3, 2, 2, ""],
  [3, 1, 1, "majority keys"],
  [3, 3, 2, "quorum keys"],
  [4, 3, 1, "quorum majority keys"],
  [4, 3, 2, "quorum keys"],
  [4, 3, 3, ""],
])(
  "of %i nodes with a quorum of %i, %i are down: a pull succeeds for %j",
  async (nodes, quorum, downCount, expected) => {
    const { world, host, node, wait, until } = await Stage.open({ nodes, quorum, staleReads: "auto" });
    for (let id = nodes; id > nodes - downCount; id--) world.stop(host(id));
    await wait(2_500);
    const heard: string[] = [];
    for (const whom of ["quorum", "majority", "keys", "all"] as const) {
      let silent: readonly string[] | undefined;
      void node(1)
        .replicator.pull(whom)
        .then((result) => {
          silent = result;
        });
      await until(() => silent);
      expect([0, downCount]).toContain(silent?.length);
      if (silent?.length === 0) heard.push(whom);
    }
    expect(heard.join(" ")).toBe(expected);
  },
);
