import { allow, policy } from "../../../access/policies.ts";
import type { Request } from "../../lagging/endpoint.ts";
import { json, s3 } from "../client.ts";
import type { Fixture } from "../fixture.ts";
import type { State } from "../subject.ts";
import { addKey, addServiceAccount, changeKey, putPolicy } from "./requests.ts";

export const KEY_STATES: readonly State[] = [
  stateOf("nothing", ["no key"], () => []),
  stateOf("policy", ["no key", "policy"], (fixture) => [putPolicy(fixture, "start")]),
  stateOf("key", ["key", "policy", "no account"], keyWithPolicy),
  stateOf("disabled-key", ["key", "policy", "no account"], (fixture) => [
    ...keyWithPolicy(fixture),
    changeKey(fixture, "disable"),
  ]),
  stateOf("service-account", ["key", "policy", "account"], (fixture) => [
    ...keyWithPolicy(fixture),
    addServiceAccount(fixture, "start"),
  ]),
];

function keyWithPolicy(fixture: Fixture): Request[] {
  return [putPolicy(fixture, "start"), addKey(fixture, "start")];
}

/** Each state has an object on which permissions can be tried, and a policy that is not attached. */
function stateOf(name: string, traits: readonly string[], requestsOf: (fixture: Fixture) => Request[]): State {
  return {
    name,
    traits,
    async build(client, fixture) {
      const { bucket, object, otherPolicy } = fixture;
      await client.must(s3(`PUT /${bucket}`));
      await client.must(s3(`PUT ${object}`, { body: "first" }));
      await client.must(json("POST /policies/", { name: otherPolicy, policy: policy(allow("ListBucket", bucket)) }));
      for (const request of requestsOf(fixture)) await client.must(request);
    },
  };
}
