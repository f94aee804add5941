import { json } from "../client.ts";
import type { Operation } from "../subject.ts";
import { addKey, addServiceAccount, admin, changeKey, envelopeOf, policyOf, putPolicy, secretOf } from "./requests.ts";

const HTTP_API: readonly Operation[] = [
  { name: "http:add-key", needs: ["no key", "policy"], request: addKey },
  { name: "http:add-service-account", needs: ["no account"], request: addServiceAccount },
  { name: "http:remove-key", needs: ["key"], request: ({ accessKey: name }) => json("POST /keys/remove/", { name }) },
  { name: "http:disable-key", needs: ["key"], request: (fixture) => changeKey(fixture, "disable") },
  { name: "http:enable-key", needs: ["key"], request: (fixture) => changeKey(fixture, "enable") },
  {
    name: "http:attach-policy",
    needs: ["key"],
    request: (fixture) => changeKey(fixture, "attach", fixture.otherPolicy),
  },
  { name: "http:detach-policy", needs: ["key"], request: (fixture) => changeKey(fixture, "detach", fixture.policy) },
  { name: "http:put-policy", request: putPolicy },
  {
    name: "http:remove-policy",
    needs: ["policy"],
    request: ({ policy: name }) => json("POST /policies/remove/", { name }),
  },
];

const MINIO_API: readonly Operation[] = [
  {
    name: "admin:add-user",
    request: ({ accessKey }, side) =>
      admin(`PUT add-user?accessKey=${accessKey}`, envelopeOf({ secretKey: secretOf(accessKey, side) })),
  },
  {
    name: "admin:remove-user",
    needs: ["key"],
    request: ({ accessKey }) => admin(`DELETE remove-user?accessKey=${accessKey}`),
  },
  {
    name: "admin:set-user-status",
    needs: ["key"],
    request: ({ accessKey }) => admin(`PUT set-user-status?accessKey=${accessKey}&status=disabled`),
  },
  {
    name: "admin:set-user-policy",
    needs: ["key"],
    request: ({ accessKey, policy, otherPolicy }, side) =>
      admin(`PUT set-user-or-group-policy?userOrGroup=${accessKey}&policyName=${side === "a" ? otherPolicy : policy}`),
  },
  {
    name: "admin:add-canned-policy",
    request: (fixture, side) => admin(`PUT add-canned-policy?name=${fixture.policy}`, policyOf(fixture, side)),
  },
  {
    name: "admin:remove-canned-policy",
    needs: ["policy"],
    request: ({ otherPolicy }) => admin(`DELETE remove-canned-policy?name=${otherPolicy}`),
  },
  {
    name: "admin:update-service-account",
    needs: ["account"],
    request: ({ serviceAccount }, side) =>
      admin(
        `POST update-service-account?accessKey=${serviceAccount}`,
        envelopeOf({ newSecretKey: secretOf(serviceAccount, side), newDescription: side }),
      ),
  },
  {
    name: "admin:delete-service-account",
    needs: ["account"],
    request: ({ serviceAccount }) => admin(`DELETE delete-service-account?accessKey=${serviceAccount}`),
  },
];

export const KEY_OPERATIONS: readonly Operation[] = [...HTTP_API, ...MINIO_API];
