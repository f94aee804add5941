import { ACCOUNT_KEY } from "../../../../src/api/serving/rules/service-accounts.ts";
import type { AccessKey } from "../../../../src/core/access-key.ts";
import { CaskError, ignoring } from "../../../../src/core/errors.ts";
import { allow, deny, policy } from "../../access/policies.ts";
import { basic, type Front, type Headers } from "./front.ts";
import { ANYBODY, type Principal } from "./ledger.ts";
import { BUCKETS, NAMES, type Site } from "./site.ts";

/** All users share these, as they do in many set-up scripts. */
const PASSWORDS = ["first-password", "second-password"] as const;
const HOUR_MS = 3_600_000;

export interface Credential {
  readonly kind: "nothing" | "password" | "cookie" | "link" | "session";
  readonly principal: Principal;
  readonly headers?: Headers;
  readonly path?: string;
  readonly token?: string;
}

const allowing = (bucket: string) => policy(allow("*", `${bucket} ${bucket}/*`));

/** Adds and removes users and policies. Whoever got a credential keeps trying it. */
export class Users {
  credentials: Credential[] = [{ kind: "nothing", principal: ANYBODY }];
  private readonly site: Site;

  constructor(site: Site) {
    this.site = site;
  }

  private named(name: string): Principal | undefined {
    return [...this.site.ledger.principals].find((each) => each.name === name);
  }

  /** Gives a user name to a new person, with the same password. */
  async replaceUser(bucket: string): Promise<void> {
    const { site } = this;
    const name = site.machines.pick(["ann", "bob"]);
    site.note(
      site.ledger.principals.delete(this.named(name) as Principal) ? "user replaced" : "user added",
      `${name} for ${bucket}`,
    );
    await site.must(({ storedKeys }) => storedKeys.remove(name));
    await site.must(({ policies }) => policies.put(name, allowing(bucket)));
    await site.must(({ storedKeys }) => storedKeys.putUser(name, PASSWORDS[0], false));
    await site.must(({ policies }) => policies.attach(name, [name], "attach"));
    const principal = this.admit(name, bucket);
    this.credentials = this.credentials.filter((each) => each.kind !== "password" || each.principal.name !== name);
    for (const each of PASSWORDS) this.credentials.push({ kind: "password", principal, headers: basic(name, each) });
    await site.operate((front) => this.issue(front, principal));
  }

  private async issue({ logins, temporary, access, clock, send }: Front, principal: Principal): Promise<void> {
    const { name, buckets } = principal;
    const cookie = logins.begin({ headers: {}, socket: {} } as never, name, PASSWORDS[0])?.split(";")[0] as string;
    const { token } = temporary.issue(access.keyOf(name) as AccessKey, clock.wallMs() + HOUR_MS, undefined);
    this.credentials.push({ kind: "cookie", principal, headers: { cookie } }, { kind: "session", principal, token });
    const { body } = await send(`GET /files/${buckets[0]}/?share=${this.site.machines.pick(NAMES)}`, { cookie });
    const { path } = JSON.parse(body);
    for (const by of ["ann", "bob"])
      this.credentials.push({ kind: "link", principal, path: path.replace(`=${name}`, `=${by}`) });
  }

  async editPolicy(bucket: string): Promise<void> {
    const principal = this.named(this.site.machines.pick(["ann", "bob"]));
    if (!principal) return;
    this.site.note("policy edited", `${principal.name} for ${bucket}`);
    await this.site.must(({ policies }) => policies.put(principal.name, allowing(bucket)));
    principal.buckets = [bucket];
    this.site.ledger.grant();
  }

  /** Two administrators act at the same moment. */
  async denyDuringPasswordChange(): Promise<void> {
    const { site } = this;
    const principal = this.named("bob");
    if (!principal) return;
    await site.must(({ policies }) => policies.put("nothing", policy(deny("*", "*"))));
    await site.must(({ policies }) =>
      Promise.all([
        policies.attach("bob", ["nothing"], "attach"),
        site.frontOf(site.healthy).storedKeys.putUser("bob", PASSWORDS[1], false),
      ]),
    );
    site.note("concurrent deny");
    principal.isDenied = true;
  }

  /** Revokes a new service account while another administrator extends it. Returns the revoked credential. */
  async revokeDuringEdit(bucket: string): Promise<Credential> {
    const { site } = this;
    const name = `job${site.events.length}`;
    const account = { parent: "boss", parentId: "", policy: allowing(bucket) };
    let attemptsCount = 0;
    await site.must(async ({ storedKeys }) => {
      const adding = storedKeys.add({ name, ...ACCOUNT_KEY, account }, PASSWORDS[0]);
      // An attempt that got 503 may have taken effect, and the next one then finds the name taken.
      await (++attemptsCount === 1 ? adding : adding.catch(ignoring("PRECONDITION_FAILED")));
    });
    const principal = this.admit(name, bucket);
    const edit = ({ storedKeys }: Front, changes: object, secret?: string) =>
      storedKeys.change(async (records) => {
        const row = records.all().find((each) => each.name === name);
        if (row) await storedKeys.update(row, changes, secret);
      });
    const extend = async (front: Front) => {
      await front.clock.sleep(site.machines.world.between(0, 5));
      await edit(front, { endsMs: Math.floor(front.clock.wallMs()) + HOUR_MS }).catch(ignoring("BAD_REQUEST"));
    };
    const { event, revoke } = site.machines.pick([
      { event: "concurrent removal", revoke: (front: Front) => front.storedKeys.remove(name) },
      { event: "concurrent secret", revoke: (front: Front) => edit(front, {}, PASSWORDS[1]) },
      { event: "concurrent limit", revoke: (front: Front) => edit(front, { account: { policy: allowing("other") } }) },
    ]);
    await site.must((front) => Promise.all([revoke(front), extend(site.frontOf(site.healthy))]));
    site.note(event, name);
    site.ledger.principals.delete(principal);
    return { kind: "password", principal, headers: basic(name, PASSWORDS[0]) };
  }

  /** Narrows the built-in policy `readwrite` for a web identity, or removes the narrow one. */
  async toggleWebPolicy(): Promise<void> {
    const { site } = this;
    const former = this.named("pod");
    site.note(former ? "policy removed" : "policy narrowed");
    if (former) {
      const result = await site.operate(({ policies }) => policies.remove("readwrite"));
      if (result instanceof CaskError) await site.must(({ storedKeys }) => storedKeys.change(async () => undefined));
      return void site.ledger.principals.delete(former);
    }
    const bucket = site.machines.pick(BUCKETS);
    const { token } = await site.must(async ({ policies, temporary, clock }) => {
      await policies.put("readwrite", allowing(bucket));
      return temporary.issue({ subject: "pod", policies: ["readwrite"] } as never, clock.wallMs() + HOUR_MS, undefined);
    });
    this.credentials.push({ kind: "session", principal: this.admit("pod", bucket), token });
  }

  private admit(name: string, bucket: string): Principal {
    const principal = { name, buckets: [bucket] };
    this.site.ledger.principals.add(principal);
    this.site.ledger.grant();
    return principal;
  }
}
