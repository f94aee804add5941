import { isPending } from "../../support/fakes/stub.ts";
import { openObjectNodes } from "../../support/metadata/object-nodes.ts";

describe("a conditional write to a cluster that is still forming", () => {
  test("waits until the metadata of the nodes is complete", async () => {
    const { a, b, network, clock, idle, finish } = await openObjectNodes({ isNew: true });
    const write = a.put("first", { expected: "absent" });
    await idle();
    await clock.advance(1_000);
    expect(await isPending(write)).toBe(true);

    for (let i = 0; i < 5; i++) await network.round();
    await finish(write);
    expect(await b.textOf(b.current())).toBe("first");
  });

  test("is refused if the metadata stays incomplete", async () => {
    const { a, finish } = await openObjectNodes({ isNew: true });
    await expect(finish(a.put("first", { expected: "absent" }))).rejects.toMatchObject({ code: "TOO_FEW_COPIES" });
    expect(a.current()).toBeNull();
  });
});
