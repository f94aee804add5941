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
