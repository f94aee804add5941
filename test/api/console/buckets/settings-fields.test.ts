import { changesIn, fieldsOf, type SimpleTopic } from "../../../../src/api/console/buckets/settings-fields.ts";
import { DEFAULTS } from "../../../../src/model/buckets/settings.ts";
import { outcomeOf } from "../../../support/fakes/stub.ts";

const changes = (topic: SimpleTopic, form: string) =>
  outcomeOf(() => changesIn(topic, new URLSearchParams(form), "docs"));

test.each<[SimpleTopic, string, object]>([
  ["expiry", "ttl=2&ttl_unit=days", { ttlSeconds: 172_800 }],
  ["expiry", "ttl=25&ttl_unit=hours", { ttlSeconds: 90_000 }],
  ["expiry", "ttl=3&ttl_unit=minutes", { ttlSeconds: 180 }],
  ["expiry", "ttl=1&ttl_unit=seconds", { ttlSeconds: 1 }],
  ["ownership", "ownership=ObjectWriter", { ownership: "ObjectWriter" }],
  ["tags", "tag=a&value=b", { tags: { a: "b" } }],
  ["expiry", "", { ttlSeconds: null }],
  ["quota", "quota=2&quota_unit=GiB", { quotaBytes: 2 ** 31 }],
  ["quota", "quota=2&quota_unit=MiB", { quotaBytes: 2 ** 21 }],
  ["cache", "max=2&max_unit=KiB", { maxBytes: 2_048 }],
  ["cache", "max=2&max_unit=bytes", { maxBytes: 2 }],
  ["access", "public=none", { acl: "private", publicPrefixes: [], policy: null }],
  ["access", "public=all", { acl: "public-read", publicPrefixes: [], policy: null }],
  [
    "access",
    "public=some&prefixes=a/%0Ab/",
    {
      acl: "private",
      publicPrefixes: ["a/", "b/"],
      policy: expect.stringContaining('["arn:aws:s3:::docs/a/*","arn:aws:s3:::docs/b/*"]'),
    },
  ],
  [
    "cors",
    "id=x&origins=*+null&headers=a+b&exposed=c+d&max_age=5&methods0=GET&methods0=PUT",
    {
      cors: [
        {
          id: "x",
          origins: ["*", "null"],
          methods: ["GET", "PUT"],
          headers: ["a", "b"],
          exposed: ["c", "d"],
          maxAgeSeconds: 5,
        },
      ],
    },
  ],
])("the form for %s saves and shows %j", (topic, form, settings) => {
  expect(changes(topic, form)).toEqual(settings);
  // The choice of public access follows from the effective access, which effective-access.slow.test.ts checks.
  if (topic !== "access") expect(String(fieldsOf({ ...DEFAULTS, ...settings }))).toContain(form);
});

test("leaves out rules that are empty or removed", () => {
  expect(changes("cors", "origins=null&methods0=PUT&remove=0&origins=*&methods1=GET&origins=")).toEqual({
    cors: [{ origins: ["*"], methods: ["GET"], headers: [], exposed: [] }],
  });
});

test.each<[SimpleTopic, string]>([
  ["expiry", "ttl=0&ttl_unit=days"],
  ["expiry", "ttl=1&ttl_unit=years"],
  ["expiry", "ttl=1e30&ttl_unit=days"],
  ["quota", "ttl=1"],
  ["block", "block=All"],
  ["ownership", "ownership=Mine"],
  ["access", "public=few&prefixes=a"],
  ["access", "public=all&other=1"],
  ["access", "public=some&prefixes=+"],
  ["access", "public=some&prefixes=a*"],
  ["access", `public=some&prefixes=${"a%0A".repeat(1_000)}`],
  ["cors", "other=1"],
  ["cors", "origins=*"],
  ["cors", "origins=&methods0=GET"],
  ["cors", "origins=*&methods0=GET&max_age=x"],
  ["cors", "origins=https://a.example/path&methods0=GET"],
])("refuses an invalid form for %s (%#)", (topic, form) => {
  expect(changes(topic, form)).toBe("BAD_REQUEST");
});

test("a bucket has at most 100 rules, and a policy of 20 KiB", () => {
  const rules = (count: number) =>
    changes("cors", Array.from({ length: count }, (_, i) => `origins=*&methods${i}=GET`).join("&"));
  expect(rules(100)).toHaveProperty("cors.length", 100);
  expect(rules(101)).toBe("BAD_REQUEST");
  const access = (length: number) => changes("access", `public=some&prefixes=${"a".repeat(length)}/`);
  const longest = 20_481 - (access(1) as { policy: string }).policy.length;
  expect(access(longest)).toHaveProperty("policy.length", 20_480);
  expect(access(longest + 1)).toBe("BAD_REQUEST");
});
