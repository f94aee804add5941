import type { Request } from "../lagging/endpoint.ts";
import type { Access } from "./access.ts";
import type { Client, Exchange } from "./client.ts";
import type { Fixture } from "./fixture.ts";

/** The two operations of a pair. Each writes its own values, so that the outcome shows whose have remained. */
export type Side = "a" | "b";

export const SIDES: readonly Side[] = ["a", "b"];

/** Who has written a value: one of the two operations, or the starting state. */
export type Author = Side | "start";

export const AUTHORS: readonly Author[] = ["start", ...SIDES];

export type Step = (client: Client, fixture: Fixture) => Promise<void>;

export interface State {
  readonly name: string;
  /** What operations can ask for in `needs`. */
  readonly traits: readonly string[];
  readonly build: Step;
}

interface OperationBase {
  readonly name: string;
  /** The traits of the starting states in which the operation has an effect. */
  readonly needs?: readonly string[];
  readonly needsMasterKey?: boolean;
  /** The objects of the starting state are not encrypted, as if they were older than the master key. */
  readonly needsPlaintext?: boolean;
  /** Adds to the starting state. A step that both operations have runs once. */
  readonly prepare?: readonly Step[];
}

export interface ClientOperation extends OperationBase {
  readonly request: (fixture: Fixture, side: Side) => Request;
  /** Leaves out the parts of a successful answer that only report progress. */
  readonly essenceOf?: (body: string) => string;
}

/** One pass of a background worker. It answers nobody, and may leave its work to the next pass. */
export interface WorkerOperation extends OperationBase {
  readonly worker: string;
}

export type Operation = ClientOperation | WorkerOperation;

/** What clients see through one node, by aspect. */
export type View = Record<string, Exchange>;

/** A kind of thing that two operations can change at the same time. */
export interface Subject {
  readonly states: readonly State[];
  readonly look: (client: Client, fixture: Fixture) => Promise<View>;
  readonly tryReading: (client: Client, fixture: Fixture) => Promise<Access>;
  /** Comes last, because it changes what it finds. */
  readonly tryDestroying?: (client: Client, fixture: Fixture) => Promise<Access>;
}
