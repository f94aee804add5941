afterEach(() => jest.restoreAllMocks());

test.each([
  ["25.99.0", [[1]]],
  ["26.9.9", [[1]]],
  ["26.10.0", []],
  ["27.0.0", []],
])("with Node.js %s, the calls of exit are %j", async (node, calls) => {
  Object.defineProperty(process, "versions", { value: { ...process.versions, node } });
  const exit = jest.spyOn(process, "exit").mockImplementation();
  const error = jest.spyOn(console, "error").mockImplementation();
  await jest.isolateModulesAsync(async () => void (await import("../../../src/core/runtime/check-node.ts")));
  expect(exit.mock.calls).toEqual(calls);
  expect(error.mock.calls).toEqual(calls.map(() => [expect.stringContaining(`26.10 or newer, this is ${node}`)]));
});
