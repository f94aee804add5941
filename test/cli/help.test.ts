import { program } from "../../src/cli/program.ts";

test("the help begins with `server`, and has every command in a group", () => {
  const cask = program({});
  expect(cask.helpInformation()).toMatch(/Options:\n(.+\n)+\nRun cask:\n {2}server /);
  expect(cask.commands.filter((command) => !command.helpGroup()).map((command) => command.name())).toEqual([]);
});
