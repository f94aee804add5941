import { type Command, Help } from "commander";

/** The commands in the order in which `cask --help` lists them. */
const GROUPS: Readonly<Record<string, readonly string[]>> = {
  "Run cask:": ["server", "start", "config"],
  "Store and fetch objects:": ["mb", "put", "get", "ls", "du", "rm", "share"],
  "Undo a mistake:": ["undelete", "versions", "rollback"],
  "Back up and restore:": ["backup", "restore"],
  "Move from another server:": ["import"],
  "Manage access and encryption:": ["key", "encrypt", "secret"],
  "Follow changes:": ["watch", "events"],
  "Check health:": ["status", "wait", "lost", "verify"],
  "Free space and remove nodes:": ["gc", "purge", "retire", "drain", "remove"],
  "Other commands:": ["mc", "completion", "help"],
};

export const ADMIN_NOTE =
  "Commands marked (admin) need the root password or an admin key in CASK_TOKEN, or else CASK_CLUSTER_SECRET.";

const EXAMPLES = `
${ADMIN_NOTE}

Examples:
  cask server /mnt/data                     run a server for production
  cask start --nodes 3                      try a cluster on this machine

  export CASK_URL=http://127.0.0.1:9001     use a server; \`cask start\` has 8080
  export CASK_TOKEN=ROOT-PASSWORD
  cask status
  cask put report.pdf docs/
  cask rollback docs/ --to '5 minutes ago'

\`cask COMMAND --help\` shows the options of a command.`;

/** Groups the commands by task. Call it once all have been added. */
export function groupCommands(cask: Command): void {
  const order = Object.values(GROUPS).flat();
  const headings = Object.keys(GROUPS);
  cask.commandsGroup("Other commands:").helpCommand(true);
  for (const command of cask.commands) {
    const heading = headings.find((each) => GROUPS[each]?.includes(command.name()));
    if (heading) command.helpGroup(heading);
  }
  const usual = new Help();
  cask.addHelpText("after", EXAMPLES).configureHelp({
    subcommandTerm: (command) => usual.subcommandTerm(command).replace(" [options]", ""),
    visibleCommands: (parent) =>
      usual.visibleCommands(parent).toSorted((a, b) => order.indexOf(a.name()) - order.indexOf(b.name())),
    // By default, groups appear in the order in which their commands were added.
    groupItems: (_added, visible, groupOf) => usual.groupItems(visible, visible, groupOf),
  });
}
