import { planPrinter } from "../../../src/cli/commands/backup.ts";
import { program } from "../../../src/cli/commands/program.ts";
import type { Terminal } from "../../../src/cli/commands/terminal.ts";
import { settle } from "../../support/fakes/manual-clock.ts";
import { stub } from "../../support/fakes/stub.ts";

test("a dry run prints no further line while it waits for a full pipe", async () => {
  const drained = Promise.withResolvers<void>();
  const result = jest.fn((_json: object, _text: unknown) => drained.promise);
  const print = planPrinter(stub<Terminal>({ result }), { rate: "1", dryRun: true });
  const printing = Promise.all([print?.("a"), print?.("b")]);
  await settle();
  expect(result).toHaveBeenCalledTimes(1);
  drained.resolve();
  await printing;
  expect(result.mock.calls.map(([, text]) => text)).toEqual(["would restore a", "would restore b"]);
});

test.each([
  ["backup check none --rate 0", "--rate 0: expected"],
  ["backup check none --endpoint http://127.0.0.1:1", "--endpoint is for targets"],
  ["backup check none --keep 1d", "not for `cask backup check`"],
  ["backup list none --points --at now", "leave out --snapshot and --at"],
  ["backup none --every often", "--every often: expected"],
  ["restore none docs/ --keys", "--keys: keys are not in docs/"],
  ["restore none --to out --replace", "--replace is not for --to"],
  ["restore none --to out --keys", "--keys is not for --to"],
  ["restore none --to out --expired", "--expired is not for --to"],
  ["restore none --to s3://other", "expected a folder"],
  ["restore none docs/ --list used.txt", "--list names what to restore, so leave out docs/"],
  ["restore none --list used.txt --at now", "--at is not for --list"],
  ["restore none --list used.txt --snapshot 2026", "--snapshot is not for --list"],
  ["restore none --list used.txt --exact", "--exact is not for --list"],
  ["restore none --list used.txt --expired", "--expired is not for --list"],
  ["restore none --list used.txt --keys", "--keys is not for --list"],
  ["restore none --list used.txt --replace", "--replace is not for --list"],
  ["restore none --list used.txt --rollback-access", "--rollback-access is not for --list"],
  ["restore none --list used.txt --to out", "--to is not for --list"],
  ["restore none --list no-such-list.txt", "can't read no-such-list.txt"],
])("refuses cask %s", async (line, message) => {
  await expect(program({}).parseAsync(line.split(" "), { from: "user" })).rejects.toThrow(message);
});
