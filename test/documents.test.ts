import { execFileSync } from "node:child_process";
import { existsSync, globSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { STATUS_OF_CODE } from "../src/api/http/transfer/responses.ts";
import { SETTINGS } from "../src/config/settings.ts";
import type { Setting } from "../src/config/validators.ts";
import { ERROR_CODES } from "../src/core/errors.ts";
import { DIFFERENCES } from "./support/differential/differences.ts";
import { type SourceFile, sourceFiles } from "./support/rules/source-files.ts";

/** Pages beside the code. */
const pages = [...globSync("src/**/README.md").map((page) => dirname(page)), "test/support/sim"];
const documents = [
  ...["README.md", "CONTRIBUTING.md", "CHANGELOG.md", "SECURITY.md", "deploy/README.md"],
  ...[
    "src/dht/gossip/protocol.md",
    "test/api/main/objects/cockatiel.md",
    "test/api/s3/public-suites.md",
    "test/campaigns/README.md",
  ],
  ...pages.map((folder) => `${folder}/README.md`),
  ...readdirSync("docs", { recursive: true }).map((name) => `docs/${name}`),
].filter((name) => name.endsWith(".md"));
const scripts = (JSON.parse(readFileSync("package.json", "utf8")) as { scripts: Record<string, string> }).scripts;

function rowsOf(text: string, pattern: RegExp): string[] {
  return text.split("\n").filter((line) => pattern.test(line));
}

test("docs/settings.md has one row for each setting, with its default, example and meaning", () => {
  const expected = Object.entries<Setting>(SETTINGS).map(([name, { shown, example, desc }]) => {
    return `| \`${name}\` | ${shown} | ${example} | ${desc} |`;
  });
  expect(rowsOf(readFileSync("docs/settings.md", "utf8"), /^\| `CASK_/).sort()).toEqual(expected.sort());
});

test("docs/http.md has one row for each error code, with its status and meaning", () => {
  const expected = Object.entries(ERROR_CODES).map(([code, { retry, meaning }]) => {
    const status = STATUS_OF_CODE[code as keyof typeof ERROR_CODES];
    return `| \`${code}\` | ${status} | ${retry ? "may help" : "no"} | ${meaning} |`;
  });
  expect(rowsOf(readFileSync("docs/http.md", "utf8"), /^\| `[A-Z_]+` \|/)).toEqual(expected);
});

/** What `npm run campaign` lists, such as "sim" and "campaign mutants". */
function campaignCommands(): string[] {
  const list = execFileSync(process.execPath, ["test/campaigns/run.ts"], { encoding: "utf8" });
  return commandsIn(rowsOf(list, /^npm run /).join("\n"));
}

function commandsIn(text: string): string[] {
  const matches = text.matchAll(/npm\srun\s(?:--silent )?((?:campaign\s(?=[a-z]))?[a-z0-9:-]+)/g);
  return [...matches].map(([, command = ""]) => command.replace(/\s/, " "));
}

test("every command that a document or a comment names exists", () => {
  const code = [...sourceFiles("src"), ...sourceFiles("test")].map(({ text }) => text.replaceAll(/\n \* /g, " "));
  const named = [...[...documents, ".ci/run"].map((name) => readFileSync(name, "utf8")), ...code].flatMap(commandsIn);
  const known = [...Object.keys(scripts), ...campaignCommands()];
  expect(named.length).toBeGreaterThan(5);
  expect(named.filter((name) => !known.includes(name))).toEqual([]);
});

test("each long check and measurement has a command, and each short command has its script", () => {
  const texts = ["test/campaigns", "test/bench"].flatMap((folder) =>
    readdirSync(folder).map((file) => readFileSync(`${folder}/${file}`, "utf8")),
  );
  const programs = texts.flatMap((text) => commandsIn(/\/\*\*\s(?: \*)? `(npm run [^`]+)/.exec(text)?.[1] ?? ""));
  expect(campaignCommands().toSorted()).toEqual(programs.toSorted());
  const aliases = Object.entries(scripts).filter(([, script]) => script.startsWith("node test/campaigns/run.ts "));
  const short = programs.filter((command) => !command.startsWith("campaign "));
  expect(Object.fromEntries(aliases)).toEqual(
    Object.fromEntries(short.map((name) => [name, `node test/campaigns/run.ts ${name}`])),
  );
});

test("every test that the list of Cockatiel's behaviours names exists", () => {
  const text = readFileSync("test/api/main/objects/cockatiel.md", "utf8");
  const files = [...text.matchAll(/`(test\/\S+\.test\.ts)`/g)].map((match) => readFileSync(match[1] as string, "utf8"));
  const names = rowsOf(text.slice(text.indexOf("| Test |")), /^\| [^-T]/).map((row) => row.split("|")[2]?.trim() ?? "");
  expect(names.length).toBeGreaterThan(10);
  expect(names.filter((name) => !files.some((file) => file.includes(`"${name}"`)))).toEqual([]);
});

test("every link in the documents leads to an existing file", () => {
  const broken = documents.flatMap((name) => {
    const folder = name.includes("/") ? name.slice(0, name.lastIndexOf("/") + 1) : "";
    const links = [...readFileSync(name, "utf8").matchAll(/\]\((?!https?:)([^)#]+)/g)].map((match) => match[1]);
    return links.filter((link) => !existsSync(folder + link)).map((link) => `${name}: ${link}`);
  });
  expect(broken).toEqual([]);
});

function anchorsOf(page: string): string[] {
  return rowsOf(readFileSync(page, "utf8"), /^#+ /).map((heading) =>
    heading
      .toLowerCase()
      .replace(/^#+ /, "")
      .replaceAll(/[^\w -]/g, "")
      .replaceAll(" ", "-"),
  );
}

test("every link to a section leads to an existing heading", () => {
  const broken = documents.flatMap((name) =>
    [...readFileSync(name, "utf8").matchAll(/\]\((?!https?:)([^)#]*)#([^)]+)\)/g)]
      .filter(([, file = "", anchor = ""]) => !anchorsOf(file ? join(dirname(name), file) : name).includes(anchor))
      .map(([link]) => `${name}: ${link}`),
  );
  expect(broken).toEqual([]);
});

/** The files that send operators to the manual: the source with its messages, the alerts, and the examples of settings. */
function filesWithReferences(): SourceFile[] {
  const below = ["deploy", "env"].flatMap((folder) => readdirSync(folder, { recursive: true, withFileTypes: true }));
  const others = below
    .filter((entry) => entry.isFile() && !entry.name.endsWith(".md") && !entry.parentPath.includes("node_modules"))
    .map((entry) => join(entry.parentPath, entry.name));
  const paths = [...others, "docker-compose.yml", "Dockerfile"];
  return [...sourceFiles("src"), ...paths.map((path) => ({ path, text: readFileSync(path, "utf8") }))];
}

const PAGE = String.raw`(?<![\w/])(?:docs|deploy)/[\w/-]+\.md`;

/** Returns the references that `isBroken` reports, each with its file. Fails if the pattern finds none at all. */
function brokenReferences(pattern: string, isBroken: (groups: string[]) => boolean): string[] {
  const references = filesWithReferences().flatMap(({ path, text }) =>
    [...text.matchAll(new RegExp(pattern, "g"))].map(([mention, ...groups]) => ({ path, mention, groups })),
  );
  expect(references).not.toEqual([]);
  return references.filter(({ groups }) => isBroken(groups)).map(({ path, mention }) => `${path}: ${mention}`);
}

test("every page that a message, a comment or an alert names exists, with its anchor", () => {
  const isBroken = ([page = "", anchor]: string[]) =>
    !existsSync(page) || (anchor !== undefined && !anchorsOf(page).includes(anchor));
  expect(brokenReferences(`(${PAGE})(?:#([\\w-]+))?`, isBroken)).toEqual([]);
});

test("every section that a message, a comment or an alert names is on the page that it names", () => {
  const isBroken = ([heading, page = ""]: string[]) => !readFileSync(page, "utf8").includes(`# ${heading}\n`);
  // In a string with double quotes, the quotes around the heading are escaped.
  expect(brokenReferences(String.raw`"([A-Z][^"\\\n]*)\\?" in (${PAGE})`, isBroken)).toEqual([]);
});

test("the table of contents lists every page of the manual", () => {
  const contents = readFileSync("docs/index.md", "utf8");
  const manual = readdirSync("docs").filter((name) => name.endsWith(".md") && name !== "index.md");
  expect(manual.filter((name) => !contents.includes(`(${name})`))).toEqual([]);
});

/** With quotes. */
function metricNames(): ReadonlySet<string> {
  const source = [
    "src/api/serving/metrics.ts",
    "src/server/node/gauges.ts",
    "src/server/node/events.ts",
    "src/server/launch/machine-metrics.ts",
  ]
    .map((file) => readFileSync(file, "utf8"))
    .join("");
  return new Set(source.match(/"cask_[a-z0-9_]+"/g));
}

const aboutMetrics = ["deploy/monitoring/alerts.yaml", "deploy/monitoring/grafana.json", "docs/troubleshooting.md"];

test.each(aboutMetrics)("%s uses only metrics that exist", (file) => {
  const names = readFileSync(file, "utf8").match(/cask_[a-z0-9_]+/g) ?? [];
  expect(names.length).toBeGreaterThan(10);
  const known = metricNames();
  expect(names.filter((name) => !known.has(`"${name.replace(/_(count|bucket)$/, "")}"`))).toEqual([]);
});

test("docs/metrics.md has one row for each metric, and no others", () => {
  const names = metricNames();
  const rows = rowsOf(readFileSync("docs/metrics.md", "utf8"), /^\| `cask_/).map((row) => row.split("`")[1]);
  expect(rows.sort()).toEqual([...names].map((name) => name.slice(1, -1)).sort());
});

test("each folder at the top of src/ has a page", () => {
  const folders = readdirSync("src", { withFileTypes: true }).filter((entry) => entry.isDirectory());
  expect(folders.map(({ name }) => `src/${name}`).filter((folder) => !pages.includes(folder))).toEqual([]);
});

test.each(pages)("the page in %s names only files that exist", (folder) => {
  const text = readFileSync(`${folder}/README.md`, "utf8");
  const names = [...text.matchAll(/`([\w./-]+(?:\/|\.ts))`/g)].map((match) => match[1] as string);
  const places = ["", "src/", `${folder}/`];
  expect(names.filter((name) => !places.some((place) => existsSync(place + name)))).toEqual([]);
});

test("docs/workers.md lists every worker", () => {
  const source = sourceFiles("src")
    .map(({ text }) => text)
    .join("\n");
  const made = [...source.matchAll(/(?:new Worker\(\{[^}]*?name: |\b(?:worker|newWorker)\(\s*)"([\w ]+)"/g)].map(
    ([, name]) => name,
  );
  const table = readFileSync("docs/workers.md", "utf8");
  expect([...table.matchAll(/^\| `([\w ]+)`/gm)].map(([, name]) => name).sort()).toEqual(made.sort());
});

test("the manual lists exactly the differences from MinIO that the differential campaign excuses", () => {
  const table = /## What differs.*?--- \|\n(.*?)\n\n/s.exec(readFileSync("docs/minio-reference.md", "utf8"))?.[1] ?? "";
  expect(
    table
      .split("\n")
      .map((row) => row.split("|")[1]?.trim())
      .sort(),
  ).toEqual(Object.keys(DIFFERENCES).sort());
});

test("the index of decisions links each page once", () => {
  const linked = readFileSync("docs/internals/decisions/README.md", "utf8").match(/(?<=\()\d.*\.md/g) ?? [];
  expect([...linked, "README.md"].sort()).toEqual(readdirSync("docs/internals/decisions").sort());
});
