import { Command, InvalidArgumentError } from "commander";
import { Cask } from "../../client/cask-on-node.ts";
import { type Environment, environment } from "../../config/config.ts";
import { SERVER_FLAGS } from "../../config/minio/command-line.ts";
import { backupPasswordIn, readSettingFiles } from "../../config/setting-files.ts";
import { encodingWarning } from "../../config/text-file.ts";
import { CaskError } from "../../core/errors.ts";
import { isKey } from "../../core/key.ts";
import { printable, quotedPath } from "../../core/printable.ts";
import { BUILD } from "../../core/version.ts";
import { HEADER } from "../../dht/peer/protocol.ts";
import { completion } from "./completion.ts";
import { addEventCommands, type CommandContext } from "./events.ts";
import { getFolder, makeBuckets, put, removeFolder, undeleteFolder } from "./folders.ts";
import { groupCommands } from "./help.ts";
import { listVersions, resolvePointInTime, rollBack } from "./history.ts";
import { addKeyCommands } from "./keys.ts";
import { drain, removeNode, showStatus, waitForRecovery } from "./operations.ts";
import { purge } from "./purge.ts";
import { retire } from "./retire.ts";
import { share } from "./share.ts";
import { start } from "./start.ts";
import { Terminal } from "./terminal.ts";
import { get, list, listBlobs, putBlobs, remove, undelete } from "./transfers.ts";
import { USUAL_NODE } from "./usual-node.ts";

interface GlobalOptions {
  readonly node: string;
  readonly token?: string;
  readonly json?: boolean;
}

/** The command line. Commands reject with a CaskError. */
export function program(env: Environment = environment()): Command {
  const cask = new Command("cask")
    .description("An S3-compatible, content-addressed object store.")
    .version(BUILD)
    .configureOutput({ outputError: (text, write) => write(text.split("\n").map(printable).join("\n")) })
    .option("-n, --node <url>", "a node, or several separated by commas (CASK_URL)", env["CASK_URL"] ?? USUAL_NODE)
    .option("--token <secret>", "the root password, or the secret of an access key (CASK_TOKEN)")
    .option("--json", "print results as JSON, one object for each line");
  const terminal = () => new Terminal(cask.opts<GlobalOptions>());
  const client = (headers = {}) => {
    const { node, token = env["CASK_TOKEN"] } = cask.opts<GlobalOptions>();
    return new Cask({ nodes: node.split(","), token, headers });
  };
  const admin = () => {
    const { CASK_CLUSTER_SECRET: secret } = withSecrets(env);
    return client(secret === undefined ? {} : { [HEADER.secret]: secret });
  };
  addTransfers(cask, { terminal, client, admin });
  addOperations(cask, { terminal, client, admin });
  addKeyCommands(cask, admin, terminal);
  addEventCommands(cask, { terminal, client, admin });
  addBackup(cask, { terminal, client, admin }, env);
  addRestore(cask, { terminal, client, admin }, env);
  addImport(cask, { terminal, client, admin }, env);
  addMaintenance(cask, { terminal, client, admin });
  cask
    .command("start [folders...]")
    .description("try cask on this machine, with a node for each folder or file with settings")
    .option("--nodes <number>", "the number of nodes, if you name no folders", wholeNumber)
    .option("--sample", "store a sample and fetch it from another node")
    .action((folders, options) => start(terminal(), folders, options, withSecrets(env)));
  addSeparatePrograms(cask);
  cask
    .command("secret <folder>")
    .description("print the cluster secret that `cask server` stores on a drive (CASK_ENCRYPTION_KEYS)")
    .action(async (folder) => (await import("./secret.ts")).showSecret(terminal(), folder, env));
  const config = cask.command("config").description("check settings before a start");
  config
    .command("check [file]")
    .description("check the variables of this shell or of a file, and show each setting with its source")
    .option(
      "--as <command>",
      "node, 'start FOLDER…' or 'server ARGUMENTS'; by default server if there are MINIO_… variables",
    )
    .option("--all", "also show settings that are at their default")
    .action(async (file, options) =>
      (await import("./check-config.ts")).checkConfig(terminal(), { ...options, file }, env),
    );
  cask
    .command("completion <shell>")
    .description("print the completion script for bash, zsh or fish")
    .action((shell) => terminal().result({ shell }, completion(cask, shell).split("\n")));
  groupCommands(cask);
  return cask;
}

/** Adds `server` and `mc` only for the help and the completion: cask.ts starts them without loading this file. */
function addSeparatePrograms(cask: Command): void {
  const server = cask
    .command("server <drives...>")
    .description("run a server for production, with MinIO's command line and variables")
    .action(() => cask.error("cask: write `server` before all options"));
  for (const [flag, meaning] of Object.entries(SERVER_FLAGS)) server.option(flag, meaning);
  cask
    .command("mc [command...]")
    .description("run a command of MinIO's client, as set-up scripts do; `cask mc --help` lists them")
    .action(() => cask.error("cask: write `mc` before all options"));
}

/** Throws BAD_CONFIG if the file of a secret can't be read. */
function withSecrets(given: Environment): Environment {
  const { env, problems } = readSettingFiles(given);
  for (const problem of problems.values()) throw new CaskError("BAD_CONFIG", problem);
  return env;
}

function addTransfers(cask: Command, { terminal, client, admin }: CommandContext): void {
  cask
    .command("put <files...>")
    .description("store files and folders: cask put a.jpg b.jpg photos/")
    .option("--by-hash", "store them as blobs, and print their hashes")
    .action((files: string[], { byHash }) => {
      if (byHash) return putBlobs(client(), terminal(), files);
      const to = files.at(-1) as string;
      if (files.length > 1 && to.includes("/")) return put(client(), terminal(), files.slice(0, -1), to);
      const paths = files.map(quotedPath).join(" ");
      throw new CaskError(
        "BAD_REQUEST",
        `say where to store it: cask put ${paths} <bucket>/, or cask put --by-hash ${paths}`,
      );
    });
  addReading(cask, { terminal, client, admin });
  cask
    .command("rm <objects...>")
    .description("delete objects; an admin can also delete a blob by its hash, which can't be undone")
    .option("-r, --recursive", "delete all objects under these prefixes or buckets, after a confirmation")
    .option("-y, --yes", "do not ask")
    .action(async (files, { recursive, yes = false }) => {
      if (!recursive) return remove(admin(), terminal(), files, yes);
      for (const folder of files) await removeFolder(client(), terminal(), folder, yes);
    });
  cask
    .command("undelete <object>")
    .description("restore a deleted object, or all in <bucket>/<prefix>/")
    .option("--since <time>", "only those deleted after this time, such as '2 hours ago'")
    .option("--until <time>", "only those deleted before this time")
    .action((file, options) => {
      if (file.endsWith("/")) return undeleteFolder(client(), terminal(), file, options);
      if (options.since ?? options.until)
        throw new CaskError("BAD_REQUEST", "--since and --until are for a folder, which ends with a slash");
      return undelete(client(), terminal(), file);
    });
  cask
    .command("mb <buckets...>")
    .description("create buckets; S3 clients need one before their first upload")
    .action((buckets) => makeBuckets(client(), terminal(), buckets));
  cask
    .command("share <object>")
    .description("print a temporary link that lets anyone read <bucket>/<key>, a blob hash, or <hash>/photo.png")
    .option("--for <time>", "such as 30m, 12h or 7d, and at most 365d", "7d")
    .action((file, options) => share(client(), terminal(), file, options.for));
}

function addReading(cask: Command, { terminal, client, admin }: CommandContext): void {
  const when = "such as '2 hours ago' or 2026-12-24T09:00";
  const timeOf = async (place: string | undefined, text: string | undefined) => {
    if (text === undefined) return undefined;
    if (place === undefined || isKey(place)) throw new CaskError("BAD_REQUEST", "--at is for the objects of a bucket");
    return resolvePointInTime(client(), terminal(), place, text);
  };
  cask
    .command("get <object> [to]")
    .description("fetch <bucket>/<key>, <bucket>/<prefix>/ or a blob hash; - writes to standard output")
    .option("--at <time>", `as it was then, ${when}`)
    .option("--version-id <id>", "a version that `cask versions` lists")
    .action(async (file, to, { at, versionId: version }) => {
      const isFolder = file.endsWith("/");
      if (version && (isFolder || isKey(file))) throw new CaskError("BAD_REQUEST", "--version-id is for one object");
      await (isFolder ? getFolder : get)(client(), terminal(), file, to, { at: await timeOf(file, at), version });
    });
  cask
    .command("ls [place]")
    .description("list buckets, or the objects of <bucket>/<prefix>")
    .option("--at <time>", `as they were then, ${when}`)
    .option("--by-hash", "list the blobs stored by hash, with their sizes in bytes (admin)")
    .option("--after <hash>", "with --by-hash, continue after this blob")
    .action(async (place, { at, byHash, after }) => {
      if (byHash && (place ?? at)) throw new CaskError("BAD_REQUEST", "--by-hash takes neither a bucket nor --at");
      if (byHash) return listBlobs(admin(), terminal(), after);
      if (after !== undefined) throw new CaskError("BAD_REQUEST", "--after is for --by-hash");
      return list(client(), terminal(), place, await timeOf(place, at));
    });
  cask
    .command("du [place]")
    .description("show the count and size of each bucket and of the blobs, or of each folder in <bucket>/<prefix>")
    .action(async (place) => (await import("./usage.ts")).showUsage(client(), terminal(), place));
  cask
    .command("versions <object>")
    .description("list the versions of <bucket>/<key>, or of all objects in <bucket>/<prefix>/")
    .action((file) => listVersions(client(), terminal(), file));
  cask
    .command("rollback <place>")
    .description("roll <bucket>/<prefix>/ or one object back to a point in time, after a confirmation")
    .requiredOption("--to <time>", when)
    .option("--until <time>", "skip objects that have changed after this time, for example when repeating a rollback")
    .option("--dry-run", "only print what would change")
    .option("-y, --yes", "do not ask")
    .action((place, options) => rollBack(client(), terminal(), place, options));
}

function addOperations(cask: Command, { terminal, client, admin }: CommandContext): void {
  cask
    .command("status")
    .description("show the nodes and what needs attention; the exit code is 1 if there is a problem")
    .action(async () => {
      if (!(await showStatus(client(), terminal()))) process.exitCode = 1;
    });
  cask
    .command("wait")
    .description(
      "wait until all nodes run, have checked their storage, and have their replicas, so that the next one may stop",
    )
    .option("--timeout <duration>", "give up after this time, with exit code 1", "10m")
    .action(async ({ timeout }) => {
      if (!(await waitForRecovery(client(), terminal(), timeout))) process.exitCode = 1;
    });
  cask
    .command("drain")
    .description("move all replicas off the node, so that it can be shut down (admin)")
    .option("--wait", "wait until it is done")
    .option("--cancel", "let the node accept objects again")
    .action((options) => {
      if (cask.opts<GlobalOptions>().node.includes(","))
        throw new CaskError("BAD_REQUEST", "name one node with --node");
      return drain(admin(), terminal(), options);
    });
  cask
    .command("retire <machine>")
    .description("take a machine out of the cluster for good; name its host, base URL or id (admin)")
    .option("--timeout <duration>", "stop waiting after this time, with exit code 1; the drain continues", "24h")
    .option("--force", "remove its dead nodes even if that could lose data, and drain it even if its data may not fit")
    .action(async (machine, options) => {
      if (!(await retire(admin(), terminal(), machine, options))) process.exitCode = 1;
    });
  cask
    .command("purge [place]")
    .description("erase what was deleted from every drive: a hash, <bucket>/<key>, <prefix>/, or all buckets (admin)")
    .option("--all", "erase the deleted and overwritten objects of all buckets")
    .option("-y, --yes", "do not ask")
    .action((place, options) => purge(admin(), terminal(), place, options));
  cask
    .command("remove <uuid>")
    .description("remove a node that will never return; a prefix of its UUID is enough (admin)")
    .action((uuid) => removeNode(admin(), terminal(), uuid));
}

function addMaintenance(cask: Command, { terminal, admin }: CommandContext): void {
  cask
    .command("encrypt [place]")
    .description("encrypt all objects, or <bucket>/<prefix>, with the newest key (admin)")
    .action(async (place) => (await import("./encrypt.ts")).encrypt(admin(), terminal(), place));
  cask
    .command("lost")
    .description("list objects and blobs that no node has; the exit code is 1 if there are any (admin)")
    .action(async () => (await import("./lost.ts")).listLost(admin(), terminal()));
  cask
    .command("verify [place]")
    .description("read all objects and blobs, or <bucket>/<prefix>, and list the damaged ones (admin)")
    .addHelpText("after", "\nThe exit code is 2 if any version or blob is damaged, and otherwise 1 if any is unknown.")
    .action(async (place) => (await import("./verify.ts")).verify(admin(), terminal(), { place }));
  cask
    .command("gc")
    .description("mark the blobs that a list of hashes lacks, and delete those that two lists have lacked (admin)")
    .requiredOption("--keep <file>", "the hashes in use, one on each line; - is the standard input")
    .option("--older-than <time>", "delete a blob only if the list was made this long after its mark", "7d")
    .option("--made-at <time>", "when the list was exported, such as now; by default, when its file was written")
    .option("--up-to <share>", "fail if the list lacks more of the blobs or their bytes; with --yes, 10% by default")
    .option("--dry-run", "print the blobs that the list lacks, and change nothing")
    .option("-y, --yes", "do not ask")
    .action(async (options) => (await import("./gc/gc.ts")).collectGarbage(admin(), terminal(), options));
}

const ENDPOINT_OPTION = ["--endpoint <url>", "the S3 server, unless it is Amazon's"] as const;
const RATE_OPTION = ["--rate <MB/s>", "send at most this many megabytes per second", "50"] as const;

/** Loads the backup commands on demand, because importing the AWS SDK would add 0.25 s to every other command. */
function backupCommands() {
  return import("./backup.ts");
}

function targetAccessIn(env: Environment, terminal: Terminal) {
  const password = backupPasswordIn(env);
  const warning = encodingWarning("CASK_BACKUP_PASSWORD", password);
  if (warning) terminal.note(warning);
  return { region: regionIn(env), password };
}

function addBackup(cask: Command, { terminal, admin }: CommandContext, env: Environment): void {
  const backup = cask
    .command("backup <target>")
    .description("save all objects to a folder or s3://BUCKET/PREFIX; sends only what is new (admin)")
    .option(...ENDPOINT_OPTION)
    .option(...RATE_OPTION)
    .option("--every <time>", "how often you run it, such as 1d or never: the dashboard says when one is overdue")
    .option("--keep <times>", "then prune snapshots by this retention policy, such as 7d,4w,12m")
    .option("--accept-loss", "give up lost blobs, and agree that many objects are gone, so that --keep resumes pruning")
    .action(async (target, options) =>
      (await backupCommands()).runBackup(admin(), terminal(), target, {
        ...options,
        ...targetAccessIn(env, terminal()),
        defaultEndpoint: env["AWS_ENDPOINT_URL_S3"] || env["AWS_ENDPOINT_URL"],
      }),
    );
  // Commander gives `backup` every option that it declares, even one that follows a subcommand. So the subcommands
  // read --endpoint and --rate from their parent, and must refuse its other options themselves.
  const sharedWith = (command: string) => {
    const { keep, every, acceptLoss, ...shared } = backup.opts();
    if (!(keep ?? every ?? acceptLoss)) return { ...shared, ...targetAccessIn(env, terminal()) };
    throw new CaskError("BAD_REQUEST", `--keep, --every and --accept-loss are not for \`cask backup ${command}\``);
  };
  backup
    .command("list <target> [place]")
    .description("list the snapshots of a backup, or its objects in <bucket>/<prefix>, without reading their contents")
    .option(...ENDPOINT_OPTION)
    .option("--points", "list the restore points, with what each added and removed")
    .option("--snapshot <time>", "list the objects of the snapshot whose name begins with this")
    .option("--at <time>", "list the objects of the last state that was saved by then")
    .action(async (target, place, options) =>
      (await import("./backup-list.ts")).runList(terminal(), target, { ...options, ...sharedWith("list"), place }),
    );
  backup
    .command("check <target>")
    .description("list the snapshots of a backup, and verify all its contents")
    .option(...ENDPOINT_OPTION)
    .option(...RATE_OPTION)
    .option("--delete-damaged", "delete damaged contents, so that the next backup sends them again")
    .action(async (target, options) =>
      (await backupCommands()).runCheck(terminal(), target, { ...options, ...sharedWith("check") }),
    );
  backup
    .command("erase <target> <place>")
    .description("remove a blob hash, <bucket>/<key> or <bucket>/<prefix>/ from all saved states, after a confirmation")
    .option(...ENDPOINT_OPTION)
    .option("--deleted-or-not", "also erase what the cluster still has, or may have, with all its saved history")
    .option("-y, --yes", "do not ask")
    .action(async (target, place, options) =>
      (await import("./backup-erase.ts")).runErase(terminal(), target, {
        ...options,
        ...sharedWith("erase"),
        place,
        cluster: admin,
      }),
    );
  backup
    .command("password <target>")
    .description("change the password of an encrypted backup, without sending its data again (CASK_BACKUP_PASSWORD)")
    .option(...ENDPOINT_OPTION)
    .requiredOption("--new-password-file <file>", "a file that has the new password")
    .action(async (target, options) => {
      const { runChangePassword } = await import("./backup-password.ts");
      await runChangePassword(terminal(), target, { ...options, ...sharedWith("password") });
    });
}

function addRestore(cask: Command, { terminal, admin }: CommandContext, env: Environment): void {
  cask
    .command("restore <target> [place]")
    .description("restore everything, <bucket>/<prefix> or a blob hash from a backup (admin)")
    .option(...ENDPOINT_OPTION)
    .option(...RATE_OPTION)
    .option(
      "--snapshot <time>",
      "the last snapshot whose name, a UTC time, begins with this; its later changes only with --at",
    )
    .option("--at <time>", "the last state that was saved by then, such as '2 hours ago', 2026-12-24T09:00 or now")
    .option("--dry-run", "only print what would be restored")
    .option("--exact", "restore only the object with exactly this key")
    .option("--expired", "also restore objects that would expire at once, as new objects")
    .option(
      "--keys",
      "also restore the access keys and policies that the cluster has lost; only list those that were removed, differ or are new",
    )
    .option("--list <file>", "restore only the blobs with these hashes, one on each line; - reads standard input")
    .option("--replace", "replace newer objects and settings in the cluster, without widening access")
    .option(
      "--rollback-access",
      "make access keys, policies, bucket access and ACLs exactly those of the state; removes newer keys and policies",
    )
    .option("--to <folder>", "write the objects as ordinary files, without a server (CASK_ENCRYPTION_KEYS)")
    .action(async (from, place, given) => {
      const { runExport, runRestore } = await backupCommands();
      const options = { ...given, ...targetAccessIn(env, terminal()) };
      if (options.list !== undefined) {
        const { runListRestore } = await import("./backup-restore-list.ts");
        await runListRestore(admin(), terminal(), { from, place }, options);
      } else if (options.to !== undefined) await runExport(env, terminal(), { from, place }, options);
      else await runRestore(admin(), terminal(), { from, place }, options);
    });
}

function addImport(cask: Command, { terminal, admin }: CommandContext, env: Environment): void {
  cask
    .command("import <url> [buckets...]")
    .description("copy objects, settings and users from a running S3 server; sends only what is new (admin)")
    .option("--dry-run", "only print what would be left out, and whether there is enough space")
    .option("--delete", "also delete the imported objects, buckets, users and policies that the source has deleted")
    .option("-y, --yes", "don't ask before deleting most of a bucket or after a finished move, or before a fresh start")
    .option("--rate <MB/s>", "read at most this many megabytes per second")
    .addHelpText(
      "after",
      "\nAWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are for the source. The exit code is 0 if nothing was left out or differs.",
    )
    .action(async (address, buckets, options) =>
      (await import("./import.ts")).runImport(admin(), terminal(), {
        ...options,
        address,
        buckets,
        region: regionIn(env),
      }),
    );
}

function regionIn(env: Environment): string | undefined {
  return env["AWS_REGION"] || env["AWS_DEFAULT_REGION"] || undefined;
}

function wholeNumber(text: string): number {
  if (/^[1-9]\d?$/.test(text)) return Number(text);
  throw new InvalidArgumentError("expected a number from 1 to 99");
}
