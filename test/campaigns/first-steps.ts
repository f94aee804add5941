/**
 * `npm run campaign first-steps`: installs the package in an empty folder, as a new user would, and runs the
 * commands of three tasks there: a first file, a dead disk, and a web application that stores
 * uploads. Prints all commands with their output. Exits with code 1 if one fails.
 */
import { execFileSync, spawn } from "node:child_process";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

const project = process.cwd();
const folder = await mkdtemp(join(tmpdir(), "cask-first-steps-"));
const bin = join(folder, "node_modules", ".bin");
const env = { ...process.env, PATH: [bin, dirname(process.execPath), process.env["PATH"]].join(delimiter) };

/** Runs a command in bash, and prints it with its output and duration. */
async function run(command: string): Promise<string> {
  const begun = performance.now();
  const child = spawn("bash", ["-c", `exec 2>&1; ${command}`], { cwd: folder, env });
  const ended = new Promise<number | null>((resolve) => child.once("exit", resolve));
  const output = (await text(child.stdout)).trimEnd();
  console.log(`$ ${command}${output && `\n${output}`}    (${((performance.now() - begun) / 1_000).toFixed(1)} s)`);
  if ((await ended) !== 0) throw new Error(`this command failed: ${command}`);
  return output;
}

/** Starts a program that runs until `stop`, and waits until it has printed `ready`. */
async function start(command: string, ready: string): Promise<{ stop(): Promise<void> }> {
  console.log(`$ ${command} &`);
  const child = spawn("bash", ["-c", `exec ${command} 2>&1`], { cwd: folder, env });
  const ended = new Promise((resolve) => child.once("exit", resolve));
  let output = "";
  child.stdout.on("data", (chunk) => {
    output += chunk;
  });
  while (!output.includes(ready)) {
    if (child.exitCode !== null) throw new Error(`${command} ended:\n${output}`);
    await sleep(50);
  }
  if (output) console.log(output.trimEnd());
  return {
    async stop() {
      child.kill("SIGINT");
      await ended;
    },
  };
}

try {
  const packed = execFileSync("npm", ["pack", "--silent", "--pack-destination", folder], {
    cwd: project,
    encoding: "utf8",
  });
  const [sample] = /```js\n\/\/ app\.mjs\n(?:.|\n)*?```/.exec(await readFile("docs/client.md", "utf8")) ?? [""];
  await writeFile(join(folder, "app.mjs"), sample.replace(/^```js\n|```$/g, ""));

  console.log("\n# A first file\n");
  await run(`npm install --silent ./${packed.trim()}`);
  const node = await start("cask start", "Ctrl-C");
  await run("echo 'my first file' > first.txt");
  await run("cask put first.txt docs/");
  await run("curl -s http://127.0.0.1:8080/files/docs/first.txt");
  await node.stop();

  console.log("\n# A dead disk\n");
  await run("rm -r data");
  const cluster = await start("cask start --nodes 3", "Ctrl-C");
  await run("cask put first.txt docs/");
  await run("rm -r data/node1");
  await run("curl -s http://127.0.0.1:8080/files/docs/first.txt");
  await run("sleep 10; cask --node http://127.0.0.1:8081 status || true");
  await cluster.stop();
  const again = await start("cask start --nodes 3", "Ctrl-C");
  await run("until cask status | grep -q '^ok'; do sleep 1; done; cask status");
  await run("cask --node http://127.0.0.1:8081 get docs/first.txt -");

  console.log("\n# Uploads in a web application\n");
  const app = await start("node app.mjs", "");
  await sleep(1_000);
  await run("curl -s -T first.txt -H 'Content-Type: text/plain' http://127.0.0.1:3000/first.txt");
  await run("curl -si http://127.0.0.1:3000/first.txt");
  await run("curl -s http://127.0.0.1:3000/");
  await run("curl -s -X DELETE http://127.0.0.1:3000/first.txt");
  await run("curl -s -o /dev/null -w '%{http_code}' http://127.0.0.1:3000/first.txt");
  await app.stop();
  await again.stop();
} finally {
  await rm(folder, { recursive: true, force: true });
}
