import type { Credentials } from "../../../s3/signed-request.ts";
import { type Client, type Exchange, http, s3 } from "../client.ts";
import type { Fixture } from "../fixture.ts";
import { AUTHORS, type View } from "../subject.ts";
import { secretOf } from "./requests.ts";

const NOT_AUTHENTICATED = ["InvalidAccessKeyId", "SignatureDoesNotMatch"];

/** Lists the trial's access keys and policies, and tries each secret that they may have. */
export async function lookAtKeys(client: Client, fixture: Fixture): Promise<View> {
  const view: View = {
    keys: onlyOwn(await client.read(http("GET /keys/")), "keys", fixture),
    policies: onlyOwn(await client.read(http("GET /policies/")), "policies", fixture),
  };
  const names = { key: fixture.accessKey, account: fixture.serviceAccount };
  for (const [kind, name] of Object.entries(names)) {
    for (const author of AUTHORS) {
      const who = { name, secret: secretOf(name, author) };
      Object.assign(view, await tryPermissions(client, fixture, who, `${kind} with secret ${author}`));
    }
  }
  return view;
}

async function tryPermissions(client: Client, { bucket, object }: Fixture, who: Credentials, aspect: string) {
  const download = await client.read(s3(`GET ${object}`, { who }));
  const others = {
    [`${aspect} reads tags`]: s3(`GET ${object}?tagging`, { who }),
    [`${aspect} reads the acl`]: s3(`GET ${object}?acl`, { who }),
    [`${aspect} lists`]: s3(`HEAD /${bucket}`, { who }),
  };
  if (!NOT_AUTHENTICATED.includes(download.answer.code))
    return { [aspect]: download, ...(await client.readAll(others)) };
  // Authentication comes first, so the other reads would get the same refusal.
  return Object.fromEntries([aspect, ...Object.keys(others)].map((each) => [each, download]));
}

/** Removes the entries of other trials from a list. */
function onlyOwn({ request, answer }: Exchange, field: string, { bucket }: Fixture): Exchange {
  if (answer.status !== 200) return { request, answer };
  const all: { name: string }[] = JSON.parse(answer.body)[field];
  const own = all.filter(({ name }) => name.endsWith(bucket));
  return { request, answer: { ...answer, headers: {}, body: JSON.stringify(own) } };
}
