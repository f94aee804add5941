import { type CaskError, PeerRefusal } from "../../../../src/core/errors.ts";
import type { Messenger } from "../../../../src/dht/peer/messages.ts";
import { FETCH_CHANGES } from "../../../../src/model/metadata/protocol/messages.ts";
import { RepeatedAnswers, RepeatedFetches } from "../../../../src/model/metadata/protocol/repeated-fetches.ts";
import { SeededRandom } from "../../../support/fakes/seeded-random.ts";

const seats = Object.fromEntries(Array.from({ length: 100 }, (_, i) => [`node ${i}`, 1]));
const header = { life: "l", quorum: 3, leastQuorum: 3, ballot: { number: 0, life: "" }, seats };
const requestOf = (wallMs: number, number: number) =>
  FETCH_CHANGES.parseRequest({ member: "m", seen: { s: number }, wallMs, lacksNames: false, header });
const partOf = (wallMs: number, number: number) =>
  FETCH_CHANGES.parseAnswer({
    versions: [],
    end: { seen: { s: number }, purged: {}, isComplete: false, wallMs, header },
  });

/** Two nodes that exchange JSON. Without `answers`, the voter is of 0.11. */
function setUp() {
  const voter = { answers: new RepeatedAnswers() as RepeatedAnswers | null };
  const fetches = new RepeatedFetches();
  async function exchange(request: ReturnType<typeof requestOf>, part: ReturnType<typeof partOf>) {
    let chars = 0;
    let received: unknown;
    const carried = (value: unknown) => {
      chars += JSON.stringify(value).length;
      return JSON.parse(JSON.stringify(value));
    };
    const answer = (sent: Record<string, unknown>) => {
      try {
        const json = voter.answers?.expand(sent) ?? sent;
        const parsed = FETCH_CHANGES.parseRequest(json);
        received = parsed;
        return voter.answers?.shorten(part, parsed, json) ?? part;
      } catch (error) {
        throw new PeerRefusal("PEER_FAILED", "refused", (error as CaskError).code);
      }
    };
    const askInParts: Messenger["askInParts"] = async (message, sent, use) =>
      use(ReadableStream.from([message.parseAnswer(carried(answer(carried(sent))))]));
    const parts = await fetches.ask({ askInParts } as Messenger, request, (given) => Array.fromAsync(given));
    return { chars, received, parts };
  }
  return { voter, exchange };
}

test("a repeated exchange is short, however many nodes it names", async () => {
  const { exchange } = setUp();
  expect((await exchange(requestOf(1, 1), partOf(1, 1))).chars).toBeGreaterThan(2_000);
  for (const wallMs of [2, 3])
    expect((await exchange(requestOf(wallMs, 1), partOf(wallMs, 1))).chars).toBeLessThan(300);
});

test("both sides read what the other has meant, through changes, restarts and rollbacks", async () => {
  const { voter, exchange } = setUp();
  const random = new SeededRandom(1);
  const sometimes = () => Number(random.next() < 0.2);
  for (let wallMs = 0; wallMs < 300; wallMs++) {
    if (sometimes()) voter.answers = sometimes() ? null : new RepeatedAnswers();
    const request = requestOf(wallMs, sometimes());
    const part = partOf(wallMs + 7, sometimes());
    const { received, parts } = await exchange(request, part);
    expect(received).toEqual(request);
    expect(parts).toEqual([part]);
  }
});
