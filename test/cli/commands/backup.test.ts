import { program } from "../../../src/cli/commands/program.ts";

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
])("refuses cask %s", async (line, message) => {
  await expect(program({}).parseAsync(line.split(" "), { from: "user" })).rejects.toThrow(message);
});
