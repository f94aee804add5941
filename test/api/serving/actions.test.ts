import type { ActionState } from "../../../src/api/serving/actions.ts";
import { Actions, REMEMBERED_MAX_COUNT } from "../../../src/api/serving/actions.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { messengerOf } from "../../support/fakes/messenger.ts";
import { stub } from "../../support/fakes/stub.ts";

const REQUEST = { method: "DELETE", url: "/files/docs/a", headers: { authorization: "alice" } };

/** The only peer gives these answers in turn, and then repeats the last one. */
function actionsWith(...answers: (ActionState | Error)[]): Actions {
  let nowMs = 0;
  const askAboutAction = async () => {
    const answer = answers.length > 1 ? answers.shift() : answers[0];
    if (answer instanceof Error) throw answer;
    return answer;
  };
  return new Actions(
    stub({
      access: { keyFor: ({ headers }: typeof REQUEST) => ({ name: headers.authorization }) },
      cluster: { view: () => ({ nodes: [{ live: true, peer: { member: messengerOf(stub({ askAboutAction })) } }] }) },
      clock: {
        nowMs: () => nowMs,
        async sleep(ms: number) {
          nowMs += ms;
        },
      },
    }),
  );
}

const succeed = async () => undefined;
const refuse = () => Promise.reject(new CaskError("NOT_FOUND", "no such object"));

test("a repetition waits for the first request, and does not run", async () => {
  const actions = actionsWith();
  const work = jest.fn(succeed);
  expect(await Promise.all([actions.once(REQUEST, "id", work), actions.once(REQUEST, "id", work)])).toEqual([
    true,
    false,
  ]);
  expect(work).toHaveBeenCalledTimes(1);
});

test.each([
  ["id", REQUEST, "other"],
  ["access key", { ...REQUEST, headers: { authorization: "bob" } }, "id"],
  ["path", { ...REQUEST, url: "/files/docs/b" }, "id"],
  ["method", { ...REQUEST, method: "PUT" }, "id"],
])("a request with another %s is another action", async (_what, request, id) => {
  const actions = actionsWith();
  await actions.once(REQUEST, "id", succeed);
  expect(await actions.once(request, id, succeed)).toBe(true);
});

test("a failed action runs again", async () => {
  const actions = actionsWith("unknown");
  await expect(actions.once(REQUEST, "id", refuse)).rejects.toThrow("no such object");
  expect(await actions.once(REQUEST, "id", succeed)).toBe(true);
});

test("a refusal gives way to the success of another node, also one that is still at work", async () => {
  expect(await actionsWith("running", "done").once(REQUEST, "id", refuse)).toBe(false);
});

test("a refusal stands if another node does not answer", async () => {
  await expect(actionsWith(new Error("down")).once(REQUEST, "id", refuse)).rejects.toThrow("no such object");
});

test("the wait for another node has an end", async () => {
  await expect(actionsWith("running").once(REQUEST, "id", refuse)).rejects.toMatchObject({ code: "DONT_KNOW" });
});

test("only the latest actions are remembered", async () => {
  const actions = actionsWith();
  for (let i = 0; i <= REMEMBERED_MAX_COUNT; i++) await actions.once(REQUEST, `${i}`, succeed);
  expect(await actions.once(REQUEST, "1", succeed)).toBe(false);
  expect(await actions.once(REQUEST, "0", succeed)).toBe(true);
});
