import * as fc from "fast-check";
import { nearestName } from "../../src/config/nearest-name.ts";
import { bytes, choice, flag, nodeId, period, rate, seconds, secret, url, whole } from "../../src/config/validators.ts";
import { readNeighbors } from "../../src/dht/cluster/neighbor-address.ts";

type Validator = (row: { readonly desc: string; readonly example: string }) => {
  readonly _parse: (text: string) => unknown;
};
type Row = readonly [name: string, validator: Validator, text: string, value: unknown];

const read = (validator: Validator, text: string) => validator({ desc: "", example: "" })._parse(text);

const GOOD: readonly Row[] = [
  ["a whole number", whole(1, 10), "10", 10],
  ["seconds", seconds(0.1), "5", 5_000],
  ["fractions of seconds", seconds(0), "0.25", 250],
  ["no seconds", seconds(0), "0", 0],
  ["minutes", seconds(0), "10m", 600_000],
  ["zero seconds", seconds(0), "1.5 H", 5_400_000],
  ["milliseconds", seconds(0), "250ms", 250],
  ["hours and minutes", seconds(0), "1h30m", 5_400_000],
  ["units as words", seconds(0), "1 day 2 hours 5min", 93_900_000],
  ["a period longer than a timer", period, "30d", 30 * 86_400_000],
  ["weeks", period, "2w", 14 * 86_400_000],
  ["G as decimal", bytes(0), "10G", 10e9],
  ["Gi as binary", bytes(0), "10Gi", 10 * 2 ** 30],
  ["a rate", rate, "20MB/s", 20e6],
  ["a rate without /s", rate, "1 MiB", 2 ** 20],
  ["a number with a line end of Windows", whole(1, 10), "10\r", 10],
  ["off", flag, "off ", false],
  ["bytes", bytes(0), "1073741824", 2 ** 30],
  ["MiB", bytes(0), "512MiB", 512 * 2 ** 20],
  ["GiB with a fraction and a space", bytes(0), "1.5 GiB", 1.5 * 2 ** 30],
  ["GB", bytes(0), "10GB", 10e9],
  ["units in any case", bytes(0), "2tib", 2 * 2 ** 40],
  ["true", flag, "TRUE", true],
  ["yes", flag, "yes", true],
  ["0", flag, "0", false],
  ["a choice", choice("lan", "wan"), "wan", "wan"],
  ["a choice in any case", choice("lan", "wan"), "WAN", "wan"],
  ["a secret", secret, "eight888", "eight888"],
  ["a secret with spaces inside", secret, "correct horse battery", "correct horse battery"],
  ["a UUID", nodeId, "fb78e738-9ad7-4648-b8d1-3382b1a6ed13", "fb78e738-9ad7-4648-b8d1-3382b1a6ed13"],
  ["a URL", url, "http://host:8080", "http://host:8080"],
  ["a URL with slashes at its end", url, "https://Host/cask//", "https://host/cask"],
  ["a URL with an empty query", url, "http://host/?", "http://host"],
  ["a URL with an empty fragment", url, "http://host/cask#", "http://host/cask"],
];

const BAD: ReadonlyArray<readonly [name: string, validator: Validator, text: string]> = [
  ["a whole number above the maximum", whole(1, 10), "11"],
  ["a whole number with a plus sign", whole(1, 10), "+5"],
  ["a whole number in hexadecimal", whole(1, 100), "0x10"],
  ["a fraction instead of a whole number", whole(1, 10), "1.5"],
  ["a word instead of a number", whole(1, 10), "ten"],
  ["seconds with an unknown unit", seconds(0), "5 elephants"],
  ["a time without a number", seconds(0), "m"],
  ["a last term without a unit", seconds(0), "1h30"],
  ["months", period, "1 month"],
  ["a period of centuries", period, "101y"],
  ["a comma in a number", bytes(0), "1,500GB"],
  ["a rate as a size", bytes(0), "20MB/s"],
  ["a rate in Mb/s, which may be bits", rate, "100Mb/s"],
  ["a rate in bits", rate, "100Mbit/s"],
  ["a rate for each hour", rate, "20MB/h"],
  ["negative seconds", seconds(0), "-1"],
  ["fewer seconds than the minimum", seconds(0.1), "0.05"],
  ["more seconds than a timer supports", seconds(0), "3000000"],
  ["bytes with an unknown unit", bytes(0), "5 elephants"],
  ["a unit that is a property of every object", bytes(0), "5constructor"],
  ["bytes without a number", bytes(0), "GiB"],
  ["more bytes than a number can represent", bytes(0), "99999999TiB"],
  ["fewer bytes than the minimum", bytes(1), "0"],
  ["negative bytes", bytes(0), "-5"],
  ["an unknown boolean value", flag, "maybe"],
  ["a boolean value that is a property of every object", flag, "constructor"],
  ["an unknown choice", choice("lan", "wan"), "man"],
  ["a short secret", secret, "seven77"],
  ["a long secret", secret, "x".repeat(257)],
  ["a secret of spaces", secret, "          "],
  ["a secret with a line break at its end", secret, "eight888\n"],
  ["a secret that a header cannot carry", secret, "пароль-пароль"],
  ["a UUID with a slash", nodeId, "../etc"],
  ["a long UUID", nodeId, "x".repeat(65)],
  ["a URL without a scheme", url, "host:8080"],
  ["a URL with another scheme", url, "ftp://host"],
  ["a URL with a query", url, "http://host/?a=b"],
  ["a URL with a password", url, "http://me:secret@host/"],
];

test.each(GOOD)("reads %s", (_name, validator, text, value) => {
  expect(read(validator, text)).toBe(value);
});

test.each(BAD)("rejects %s and says what is expected", (_name, validator, text) => {
  expect(() => read(validator, text)).toThrow(/^expected /);
});

test("accepts exactly the whole numbers within the limits", async () => {
  const validator = whole(3, 4096);
  await fc.assert(
    fc.property(fc.integer({ min: -10, max: 10_000 }), (value) => {
      if (value >= 3 && value <= 4096) expect(read(validator, String(value))).toBe(value);
      else expect(() => read(validator, String(value))).toThrow("from 3 to 4096");
    }),
  );
});

describe("neighbors", () => {
  test("are read as base URLs and gossip addresses, separated by commas and spaces", () => {
    expect(readNeighbors(" http://a:8080/ , b.example:7946,[::1]:7946,, ")).toEqual([
      { kind: "url", url: "http://a:8080" },
      { kind: "gossip", host: "b.example", port: 7946 },
      { kind: "gossip", host: "::1", port: 7946 },
    ]);
    expect(readNeighbors(" , ")).toEqual([]);
  });

  test.each(["host", "host:", "host:0", "host:70000", "a b:80", "ftp://host", "host:80/path", ":80"])(
    "are rejected if one is %p",
    (text) => {
      expect(() => readNeighbors(`http://good:1,${text}`)).toThrow();
    },
  );
});

describe("nearestName", () => {
  const known = ["CASK_PORT", "CASK_HOST", "CASK_REPLICATION", "CASK_MAX_REPLICATION"];

  test.each([
    ["CASK_PROT", "CASK_PORT"],
    ["CASK_REPLICATON", "CASK_REPLICATION"],
    ["CASK_REPLICATIONS", "CASK_REPLICATION"],
    ["CASK_MAXREPLICATION", "CASK_MAX_REPLICATION"],
  ])("corrects %s to %s", (typed, meant) => {
    expect(nearestName(typed, known)).toBe(meant);
  });

  test("suggests nothing for a name that is not similar to any setting", () => {
    expect(nearestName("CASK_COLOUR_OF_THE_LABEL", known)).toBeUndefined();
    expect(nearestName("CASK_X", [])).toBeUndefined();
  });
});
