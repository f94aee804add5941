import { existsSync, readFileSync } from "node:fs";
import { architectureViolations, reachedFrom } from "./support/rules/architecture-rules.ts";
import { sourceFiles } from "./support/rules/source-files.ts";

test("the source code respects its layers", () => {
  expect(architectureViolations(sourceFiles("src"))).toEqual([]);
});

describe("the blob cluster stands alone", () => {
  const isAbove = (path: string) => /^src\/(model|api\/(s3|console|status)|server|cli)\//.test(path);

  test("its routes and the HTTP server import nothing of objects, not even types", () => {
    const files = sourceFiles("src");
    const roots = files.map(({ path }) => path).filter((path) => /^src\/api\/(http|main\/(blobs|nodes))\//.test(path));
    const reached = reachedFrom(roots, files);
    expect(reached).toContain("src/dht/blobs/put.ts");
    expect(reached.filter(isAbove)).toEqual([]);
  });

  test("npm run test:blobs loads nothing of objects", () => {
    const files = [...sourceFiles("src"), ...sourceFiles("test")];
    const withoutTypes = files.map(({ path, text }) => ({ path, text: text.replaceAll(/^import type [^;]*;/gm, "") }));
    const roots = files
      .map(({ path }) => path)
      .filter((path) => /^test\/(core|dht)\/.*(?<!\.slow)\.test\.ts$/.test(path));
    const reached = reachedFrom(roots, withoutTypes);
    expect(reached).toContain("src/dht/node/dht.ts");
    expect(reached.filter(isAbove)).toEqual([]);
  });
});

test("docs/internals/architecture.md names only files and folders that exist", () => {
  const text = readFileSync("docs/internals/architecture.md", "utf8");
  // What begins with a slash is a route.
  const names = [...text.matchAll(/`(?!\/)([\w./-]+\/[\w.-]*)`/g)].map((match) => match[1] as string);
  expect(names.length).toBeGreaterThan(20);
  expect(names.filter((name) => !existsSync(name) && !existsSync(`src/${name}`))).toEqual([]);
});

test("only storage, replicas, transfers, hash threads and the cipher know pooled buffers", () => {
  const knowing = sourceFiles("src").filter(({ text }) => text.includes("/buffer-pool.ts"));
  expect(
    knowing
      .map(({ path }) => path)
      .filter((path) => !/^src\/(dht\/(storage|replica)|api\/http\/transfer|core\/(hashing|memory))\//.test(path)),
  ).toEqual(["src/model/encryption/cipher.ts"]);
});

test("only the pool makes a view that is longer than the bytes it was given, or a writer for existing memory", () => {
  const sameBytes = /\((\w+)\.buffer, \1\.byteOffset, \1\.(length|byteLength)\)/g;
  const otherView = /(Buffer\.from|new \w+Array|new DataView)\([\w.]+\.buffer\b|new BufferWriter\(/;
  const making = sourceFiles("src").filter(({ text }) => otherView.test(text.replaceAll(sameBytes, "()")));
  expect(making.map(({ path }) => path).sort()).toEqual([
    "src/core/memory/buffer-pool.ts",
    "src/core/memory/buffer-writer.ts",
  ]);
});

test.each([
  ["the system bucket", /\bSYSTEM_BUCKET\b|\b(table|metastore)\.\w+\(("\w+", )?""/],
  [
    "SQL on the metadata database",
    /\b(FROM|INTO|UPDATE) versions\b|sqlite-file\.ts|metastore\.table\.(get|all|run|exec|iterate)\w*\(/,
  ],
  [
    "how rows and records are encoded",
    /store\/(rows|record-rows|registers|format\/checksum|format\/predicates)\.ts|\b(isIntact|updatedDetails|publishedDetails)\(/,
  ],
  ["that details are JSON", /JSON\.(parse|stringify)\((\w+\.)*details\)/],
  ["how a row encodes its kind", /\bMARKER_SIZE\b|sizeBytes(: | [!=]== )(-\d|ABORTED|UNFINISHED)|\.sizeBytes (<|>=) 0/],
])("only metadata/ knows %s", (_what, pattern) => {
  const knowing = sourceFiles("src")
    .filter(({ text }) => pattern.test(text))
    .map(({ path }) => path);
  expect(knowing).not.toEqual([]);
  expect(knowing.filter((path) => !path.startsWith("src/model/metadata/"))).toEqual([]);
});

describe("the rules detect", () => {
  const check = (path: string, text: string, ...more: Array<{ path: string; text: string }>) =>
    architectureViolations([{ path, text }, ...more]);

  test.each([
    ["an import from a higher layer", "src/core/key.ts", 'import { Get } from "../dht/blobs/get.ts";', "higher layer"],
    [
      "an import of types from a higher layer",
      "src/dht/cluster/a.ts",
      'import type { Get } from "../blobs/get.ts";',
      "higher layer",
    ],
    [
      "an import over several lines",
      "src/dht/peer/a.ts",
      'import {\n  type A,\n} from "../cluster/b.ts";',
      "higher layer",
    ],
    ["an import from a subfolder", "src/core/async/a.ts", 'import { a } from "../../api/main/app.ts";', "higher layer"],
    [
      "an import of another folder of the same layer",
      "src/dht/storage/a.ts",
      'import { Ring } from "../placement/ring.ts";',
      "same layer",
    ],
    [
      "an import from a higher layer of http/",
      "src/api/http/transfer/a.ts",
      'import { a } from "../server/a.ts";',
      "higher layer",
    ],
    [
      "the network in the metadata store",
      "src/model/metadata/store/a.ts",
      'import { a } from "../replication/a.ts";',
      "higher layer",
    ],
    [
      "buckets in replication",
      "src/model/metadata/replication/a.ts",
      'import { a } from "../../buckets/a.ts";',
      "higher layer",
    ],
    [
      "a page in the command",
      "src/cli/commands/a.ts",
      'import type { A } from "../../api/console/a.ts";',
      "only for the server",
    ],
    [
      "HTML in the backup",
      "src/cli/backup/b/a.ts",
      'import { a } from "../../../api/http/html.ts";',
      "only for the server",
    ],
    [
      "the object model in the DHT",
      "src/dht/blobs/a.ts",
      'import type { A } from "../../model/objects/a.ts";',
      "higher layer",
    ],
    ["a re-export", "src/core/a.ts", 'export { x } from "../api/main/app.ts";', "higher layer"],
    ["a dynamic import", "src/core/a.ts", 'const a = await import("../api/main/app.ts");', "higher layer"],
    ["a folder without a layer", "src/utils/a.ts", "", "no layer"],
    ["a part of http/ without a layer", "src/api/http/utils/a.ts", "", "no layer"],
  ])("%s", (_name, path, text, reason) => {
    expect(check(path, text)).toEqual([expect.stringContaining(reason)]);
  });

  test("an import cycle", () => {
    const found = check("src/core/a.ts", 'import "./b.ts";', {
      path: "src/core/b.ts",
      text: 'import { a } from "./a.ts";',
    });
    expect(found).toEqual([expect.stringContaining("circle: src/core/a.ts -> src/core/b.ts -> src/core/a.ts")]);
  });
});

test("requests use the metadata only through read, write and decide", () => {
  const others = sourceFiles("src").filter(
    ({ path }) => !/^src\/(model\/metadata\/replication|server\/node)\//.test(path),
  );
  const insiders = others.filter(({ text }) => /from "[^"]*replication\/(?!replicator\.ts)/.test(text));
  expect(insiders.map(({ path }) => path).sort()).toEqual([
    // The types of what answers other nodes.
    "src/api/serving/context.ts",
  ]);
  const handlers = others.filter(
    ({ path }) =>
      path.startsWith("src/api/") && !/^src\/api\/(serving\/context|main\/objects\/member-routes)/.test(path),
  );
  const choosing = handlers.filter(({ text }) => /replication\/|context\.(exchange|decider)\b/.test(text));
  expect(choosing.map(({ path }) => path)).toEqual([]);
});

describe("outside metadata/", () => {
  const filesWith = (pattern: RegExp) =>
    sourceFiles("src")
      .filter(({ path, text }) => !path.startsWith("src/model/metadata/") && pattern.test(text))
      .map(({ path }) => path.slice("src/".length));

  test("only these files read objects without a read barrier, each for a reason", () => {
    const reasons = {
      "api/access/add-only.ts": "it has just passed the barrier",
      "api/main/objects/cache.ts": "the build cache accepts stale answers",
      "api/console/objects/past.ts": "it only estimates the size of a listing",
      "server/node/loss-searches.ts": "it must work while most nodes are down, and deletes nothing",
      "model/objects/cache-objects.ts": "the build cache accepts stale answers",
      "model/objects/lookup.ts": "it puts the barrier around them",
      "model/objects/multipart/multipart-uploads.ts": "it puts the barrier around them",
      "model/objects/objects.ts": "it has just passed the barrier",
      "model/objects/unique-objects.ts": "Cockatiel's uploads must succeed on a node that is alone",
      "model/objects/uploads.ts": "it decides again after the barrier",
      "model/objects/versions/lifecycle.ts": "it has caught up with a majority",
      "model/objects/versions/sidecars.ts": "it has caught up with a majority",
      "api/s3/copy-object.ts": "it has just passed the barrier",
      "api/s3/probes.ts": "a health check must not wait for peers",
      "api/s3/versions/versioning.ts": "it has just passed the barrier",
      "api/serving/earlier-files.ts": "it has just passed the barrier",
    };
    expect(filesWith(/\.\w+Unguarded\b/).sort()).toEqual(Object.keys(reasons).sort());
  });

  test("no request handler queries the metadata database", () => {
    expect(filesWith(/\bmetastore\b/).filter((path) => path.startsWith("api/"))).toEqual([]);
  });

  test("nothing reads the flags from which the sync state is derived", () => {
    expect(filesWith(/\b(metastore|table|members)\.isComplete\b|\.incoming\b/)).toEqual([]);
  });
});
