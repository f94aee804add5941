import { isDeepStrictEqual } from "node:util";
import { parseChangesPart } from "../../../../src/model/metadata/protocol/replication-protocol.ts";
import { SeededRandom } from "../../../support/fakes/seeded-random.ts";
import { outcomeOf } from "../../../support/fakes/stub.ts";
import {
  allowedRequests,
  nodeWithRecords,
  offsetsOfRecords,
  openNode,
  type RecordNode,
} from "../../../support/metadata/record-damage.ts";

/** For each of the two tests. With FLIPS=100000, they try every bit. */
const FLIPS = Number(process.env["FLIPS"] ?? 100);

let healthy: RecordNode;
let image: Buffer;
let allowed: string[];

beforeAll(async () => {
  healthy = await nodeWithRecords();
  image = Buffer.from(healthy.table.serialize());
  allowed = await allowedRequests(healthy);
});

/** What the records say, read through the index and again from the table. */
function contentOf({ table }: RecordNode) {
  const columns = "SELECT id, name, state, size, expires_ms, details FROM versions";
  const byName = `${columns} INDEXED BY live WHERE state = 1 AND bucket = '' AND name = ?`;
  const rows = healthy.table.all(`${columns} WHERE state = 1`);
  return outcomeOf(() =>
    rows.map(({ id, name }) => [table.all(byName, name!), table.all(`${columns} WHERE id = ?`, id!)]),
  );
}

async function violationsAfterFlip(bit: number): Promise<string[]> {
  const damaged = Buffer.from(image);
  damaged[bit >> 3]! ^= 1 << (bit & 7);
  const node = openNode("restarted", damaged, healthy.antiEntropy);
  const newcomer = openNode("new");
  const isSame = () => isDeepStrictEqual(contentOf(node), contentOf(healthy));
  const isHarmless = isSame(); // such as a flip in the time at which the node received the row
  // If SQLite itself reports corruption, a node logs that and copies the whole database from its peers.
  let isReplaced = false;
  jest.spyOn(node.table, "onDamaged").mockImplementation(() => {
    isReplaced = true;
  });
  await node.metastore.records.verifyAtStart(node.table.checkRecords(), node.metastore.pacer());
  const widened = async (at: RecordNode) => (await allowedRequests(at)).filter((each) => !allowed.includes(each));
  const violations = await widened(node);
  if (!isHarmless && !isReplaced && !node.errors.join().includes("damaged")) violations.push("not logged");

  const copy = async () =>
    newcomer.metastore.apply(
      [...node.metastore.changes({})].map((part) => parseChangesPart(JSON.parse(JSON.stringify(part)))),
    );
  if (await copy().catch(() => 0)) violations.push(...(await widened(newcomer)).map((each) => `new node: ${each}`));

  await node.antiEntropy.step().catch((error: unknown) => isReplaced || violations.push(String(error)));
  if (!isReplaced && !(isSame() && isDeepStrictEqual(await allowedRequests(node), allowed)))
    violations.push("not repaired");
  for (const { table } of [node, newcomer]) table.close();
  return violations
    .slice(0, 1)
    .map(
      (each) => `${each}: bit ${bit & 7} before ${JSON.stringify(image.toString("latin1", bit >> 3, (bit >> 3) + 70))}`,
    );
}

test("the intact records allow and refuse what they say", () => {
  expect(allowed.filter((each) => !each.startsWith("boss"))).toEqual([
    " s3:GetObject lake/open/secret",
    "analyst s3:GetObject lake/a",
    "analyst s3:GetObject lake/app/a",
    "app s3:GetObject lake/app/a",
    "app s3:GetObject lake/open/secret",
    "former s3:GetObject lake/open/secret",
  ]);
});

test.each(["payload", "address"] as const)(
  "a flipped bit in the %s of a record allows no denied request, is logged, and is repaired from a peer",
  async (part) => {
    const bits = offsetsOfRecords(healthy, image)[part].flatMap((offset) =>
      [0, 1, 2, 3, 4, 5, 6, 7].map((bit) => 8 * offset + bit),
    );
    const random = new SeededRandom(70);
    const violations: string[] = [];
    for (let i = 0; i < FLIPS && bits.length > 0; i++) {
      const [bit] = bits.splice(Math.floor(random.next() * bits.length), 1);
      violations.push(...(await violationsAfterFlip(bit!)));
    }
    expect(violations).toEqual([]);
  },
  FLIPS * 1_000,
);
