import { ACCOUNT_COMMANDS, accountPolicyIn } from "../../../src/api/s3/admin/service-accounts.ts";
import { stub } from "../../support/fakes/stub.ts";

test("a deeply nested account policy is a bad request", () => {
  const Statement = JSON.parse("[".repeat(20_000) + "]".repeat(20_000));
  expect(() => accountPolicyIn({ Statement })).toThrow(expect.objectContaining({ code: "BAD_REQUEST" }));
});

test("at a user's limit, a new account replaces only an expired one", async () => {
  const ann = { name: "ann", id: "1", right: "read", buckets: [] };
  const accounts = Array.from({ length: 100 }, (_, i) => ({
    name: `job${i}`,
    account: { parent: "ann" },
    endsMs: 200 - i,
  }));
  const storedKeys = {
    current: async () => [ann, ...accounts],
    currentNamed: async () => ann,
    configuredKey: () => undefined,
    add: async () => ({}),
    remove: jest.fn(),
  };
  const addAt = (nowMs: number) => {
    const context = { storedKeys, clock: { wallMs: () => nowMs } };
    return ACCOUNT_COMMANDS["PUT add-service-account"]?.run(
      stub(context),
      () => "",
      '{"accessKey":"new"}',
      stub(ann),
      stub({}),
    );
  };
  await expect(addAt(100)).rejects.toThrow("at most 100");
  await addAt(101);
  expect(storedKeys.remove.mock.calls).toEqual([["job99"]]);
});
