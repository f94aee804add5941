import { IdleTimeout } from "../../core/async/clock.ts";
import { Semaphore } from "../../core/async/semaphore.ts";
import { asCaskError, CaskError, messageOf } from "../../core/errors.ts";
import { GOSSIP_LAG_MIN_MS, GOSSIP_STREAMS_MAX_COUNT } from "../../core/limits.ts";
import type { Random } from "../../core/random.ts";
import type { Services } from "../../core/services.ts";
import { Refused } from "./codec/refused.ts";
import { GossipStats } from "./gossip-stats.ts";
import { type GossipStream, type GossipTransport, isRefusedConnection } from "./net-transport.ts";
import { Swim } from "./swim/swim.ts";
import { PROFILES, type ProfileName } from "./swim/timing.ts";
import type { Effect, GossipMember, MemberEvent, StreamPingOutcome } from "./swim/types.ts";
import type { Keyring } from "./wire/encryption.ts";
import { type Encryption, EncryptionMode } from "./wire/encryption-mode.ts";
import { formatEndpoint } from "./wire/endpoint.ts";
import { type Endpoint, type StreamMessage, typeNameOf, VSN } from "./wire/messages.ts";
import { encodePacket, packetOverheadBytes } from "./wire/packet-codec.ts";
import { encodeStream, StreamReader } from "./wire/stream-codec.ts";

/** Size of a UDP packet. Fits in an Ethernet frame with room for tunnels, as in memberlist. */
const GOSSIP_PACKET_BYTES = 1_400;

const GOSSIP_DIALS_CONCURRENCY = 32;
const GOSSIP_DIALS_WAITING_MAX_COUNT = 256;

export interface GossipOptions extends Services {
  /** Unique in the cluster: the UUID. */
  readonly name: string;
  readonly transport: GossipTransport;
  readonly endpoint: Endpoint;
  readonly profile: ProfileName;
  readonly encryption: Encryption;
  /** The first key encrypts, all of them decrypt. */
  readonly secrets: readonly string[];
  /** JSON. Also sent with each push/pull, beside the members. */
  readonly metadata: () => Uint8Array;
  readonly random: Random;
}

export type GossipStatus = ReturnType<Gossip["status"]>;

const LEAVE_CHECK_MS = 20;

/**
 * Carries out the effects of the state machine with sockets and timers. The transport must be
 * listening already.
 */
export class Gossip {
  readonly stats = new GossipStats();
  private readonly options: ReturnType<typeof withParts>;
  private readonly dials = new Semaphore("gossip exchanges", GOSSIP_DIALS_CONCURRENCY, GOSSIP_DIALS_WAITING_MAX_COUNT);
  private readonly stopping = new AbortController();
  private incomingStreams = 0;
  private cancelTimer: () => void = () => undefined;
  private onEvent: (event: MemberEvent) => void = () => undefined;

  constructor(options: GossipOptions) {
    this.options = withParts(options);
  }

  start(onEvent: (event: MemberEvent) => void): void {
    this.onEvent = onEvent;
    this.options.transport.receive(this);
    this.schedule();
  }

  /** Exchanges the full state with the node at this address. Rejects with PEER_FAILED. */
  async join(to: Endpoint, signal?: AbortSignal): Promise<void> {
    await this.pushPull(to, true, signal);
  }

  /** Announces that this node leaves. Resolves when the message was sent, or after `withinMs`. */
  async leave(withinMs: number): Promise<void> {
    const { swim, clock } = this.options;
    this.carryOut(swim.leave(clock.nowMs()));
    this.schedule();
    const deadlineMs = clock.nowMs() + withinMs;
    while (!swim.hasLeft() && clock.nowMs() < deadlineMs) await clock.sleep(LEAVE_CHECK_MS);
  }

  async stop(): Promise<void> {
    this.stopping.abort(new CaskError("STOPPING", "gossip has stopped"));
    this.cancelTimer();
    await this.options.transport.stop();
  }

  own(): GossipMember {
    return this.options.swim.own();
  }

  members(): readonly GossipMember[] {
    return this.options.swim.members();
  }

  status() {
    const { swim, encryption, clock } = this.options;
    return {
      address: formatEndpoint(swim.own().endpoint),
      encrypted: encryption.isRequired,
      ...swim.status(),
      ...this.stats.snapshot(),
      members: swim.members().map(({ name, endpoint, state, stateSinceMs, incarnation }) => ({
        name,
        address: formatEndpoint(endpoint),
        state,
        incarnation,
        stateForMs: Math.round(clock.nowMs() - stateSinceMs),
        probeMs: swim.probeMs(name),
      })),
    };
  }

  /** The first one encrypts from now on, all of them decrypt. */
  renewSecrets(secrets: readonly string[]): void {
    this.options.encryption.renew(secrets);
  }

  updateMeta(meta: Uint8Array): void {
    const { swim, clock } = this.options;
    this.carryOut(swim.updateMeta(meta, clock.nowMs()));
    this.schedule();
  }

  /** Announces another address. Members take it once the former one has stopped answering, as after a restart. */
  moveTo(endpoint: Endpoint): void {
    const { swim, clock } = this.options;
    this.carryOut(swim.moveTo(endpoint, clock.nowMs()));
    this.schedule();
  }

  packet(bytes: Uint8Array, from: Endpoint): void {
    if (this.stopping.signal.aborted) return;
    const { swim, encryption, clock } = this.options;
    this.stats.packet("In", bytes.length);
    try {
      const onRefusedPart = (error: Refused) => this.dropped(error, from);
      for (const { message, bytes: length } of encryption.decodePacket(bytes, from, onRefusedPart)) {
        this.stats.message("In", message.type, length);
        this.carryOut(swim.received(message, from, clock.nowMs()));
      }
    } catch (error) {
      this.dropped(error, from);
    }
    this.schedule();
  }

  stream(stream: GossipStream): void {
    if (this.stopping.signal.aborted || this.incomingStreams >= GOSSIP_STREAMS_MAX_COUNT) {
      this.stats.dropped("busy");
      stream.destroy();
      return;
    }
    this.incomingStreams++;
    void this.answer(stream).finally(() => {
      this.incomingStreams--;
    });
  }

  /** One timer serves everything that is due next. If it fires late, this process was slow. */
  private schedule(): void {
    this.cancelTimer();
    if (this.stopping.signal.aborted) return;
    const { swim, clock } = this.options;
    const dueMs = swim.nextDueMs();
    if (!Number.isFinite(dueMs)) return;
    this.cancelTimer = clock.timer(Math.max(0, dueMs - clock.nowMs()), () => this.onTimer(dueMs));
  }

  private onTimer(dueMs: number): void {
    const { swim, clock } = this.options;
    const nowMs = clock.nowMs();
    if (nowMs - dueMs >= GOSSIP_LAG_MIN_MS) swim.lagged(nowMs - dueMs, nowMs);
    this.carryOut(swim.tick(nowMs));
    this.schedule();
  }

  private carryOut(effects: readonly Effect[]): void {
    const { transport, encryption, random, log } = this.options;
    for (const effect of effects) {
      switch (effect.do) {
        case "packet": {
          const packet = encodePacket(encryption.to(effect.to), effect.parts, { crc: effect.crc }, random);
          this.stats.packet("Out", packet.length);
          for (const part of effect.parts) this.stats.message("Out", typeNameOf(part), part.length);
          transport.send(effect.to, packet);
          break;
        }
        case "streamPing":
          void this.streamPing(effect);
          break;
        case "pushPull":
          this.pushPull(effect.to, false).catch((error: unknown) =>
            log.debug({ err: error }, `cannot exchange gossip with ${formatEndpoint(effect.to)}`),
          );
          break;
        case "event":
          this.onEvent(effect.event);
          break;
      }
    }
  }

  private async streamPing({ to, node, seqNo, timeoutMs }: Extract<Effect, { do: "streamPing" }>): Promise<void> {
    const { swim, clock } = this.options;
    let outcome: StreamPingOutcome = "silent";
    try {
      const answer = await this.exchange(to, { type: "ping", seqNo, node }, timeoutMs);
      if (answer.type === "ack" && answer.seqNo === seqNo) outcome = "answered";
    } catch (error) {
      if (isRefusedConnection(error)) outcome = "refused";
      this.options.log.debug({ err: error }, `no response to a ping over TCP from ${node}`);
    }
    if (this.stopping.signal.aborted) return;
    this.carryOut(swim.streamPinged(seqNo, outcome, clock.nowMs()));
    this.schedule();
  }

  private async pushPull(to: Endpoint, join: boolean, signal?: AbortSignal): Promise<void> {
    const { swim, profile, clock } = this.options;
    const message = this.ownState(join);
    const answer = await this.exchange(to, message, profile.tcpTimeoutMs, signal);
    if (answer.type === "error") throw new CaskError("PEER_FAILED", `${formatEndpoint(to)} refuses: ${answer.error}`);
    if (answer.type !== "pushPull")
      throw new CaskError("PEER_FAILED", `${formatEndpoint(to)} sent an unexpected response`);
    this.carryOut(swim.merge(answer, clock.nowMs()));
    this.schedule();
  }

  private ownState(join: boolean): StreamMessage {
    return { type: "pushPull", join, nodes: this.options.swim.localState(), userState: this.options.metadata() };
  }

  /** Opens a connection, sends one message and waits for the response, all within `timeoutMs`. */
  private exchange(to: Endpoint, message: StreamMessage, timeoutMs: number, signal?: AbortSignal) {
    const { clock } = this.options;
    return this.dials.run(async () => {
      const late = () => new CaskError("PEER_SLOW", `${formatEndpoint(to)} did not respond within ${timeoutMs} ms`);
      using deadline = new IdleTimeout(clock, timeoutMs, late, this.stopping.signal, signal);
      try {
        return await this.tryWires(to, message, deadline.signal);
      } catch (error) {
        deadline.signal.throwIfAborted();
        throw asCaskError(error, "PEER_FAILED", formatEndpoint(to));
      }
    }, signal);
  }

  private async tryWires(to: Endpoint, message: StreamMessage, signal: AbortSignal): Promise<StreamMessage> {
    const { transport, encryption, random } = this.options;
    let refusal: unknown;
    for (const keyring of encryption.forDial(to)) {
      const stream = await transport.dial(to, signal);
      try {
        stream.end(this.counted(message, encodeStream(keyring, message, random)));
        const answer = await this.readOne(stream, "dialer", () => keyring);
        encryption.answered(to, keyring);
        return answer.message;
      } catch (error) {
        signal.throwIfAborted();
        refusal = error;
      } finally {
        stream.destroy();
      }
    }
    throw refusal;
  }

  private async answer(stream: GossipStream): Promise<void> {
    const { profile, encryption, clock } = this.options;
    const cancel = clock.timer(profile.tcpTimeoutMs, () => stream.destroy());
    try {
      const { message, keyring } = await this.readOne(stream, "listener", (first) => encryption.ofStream(first));
      this.reply(stream, message, keyring);
    } catch (error) {
      this.dropped(error, null);
      this.explain(stream, error);
    } finally {
      cancel();
      // the client must take the response in this time
      clock.timer(profile.tcpTimeoutMs, () => stream.destroy());
    }
  }

  private reply(stream: GossipStream, message: StreamMessage, keyring: Keyring | null): void {
    const { swim, random, clock } = this.options;
    const send = (answer: StreamMessage) => stream.end(this.counted(answer, encodeStream(keyring, answer, random)));
    if (message.type === "ping" && swim.isNamed(message.node)) {
      send({ type: "ack", seqNo: message.seqNo, payload: null });
    } else if (message.type === "pushPull") {
      send(this.ownState(false)); // the response is sent before the request is merged, as in memberlist
      this.carryOut(swim.merge(message, clock.nowMs()));
      this.schedule();
    } else stream.destroy();
  }

  /** Sends the reason, as memberlist does, but nothing to a client that may not have the key. */
  private explain(stream: GossipStream, error: unknown): void {
    const { encryption, random } = this.options;
    if (!(error instanceof Refused) || encryption.isRequired) {
      stream.destroy();
      return;
    }
    const answer: StreamMessage = { type: "error", error: error.message };
    stream.end(this.counted(answer, encodeStream(null, answer, random)));
  }

  private async readOne(
    stream: GossipStream,
    role: "dialer" | "listener",
    keyringOf: (firstByte: number) => Keyring | null,
  ) {
    let reader: StreamReader | undefined;
    let keyring: Keyring | null = null;
    let bytes = 0;
    for await (const chunk of stream.chunks) {
      this.stats.stream("In", chunk.length);
      bytes += chunk.length;
      if (!reader) {
        keyring = keyringOf(chunk[0] ?? 0);
        reader = new StreamReader(keyring, role);
      }
      const message = reader.push(chunk);
      if (!message) continue;
      this.stats.message("In", message.type, bytes);
      return { message, keyring };
    }
    throw new Refused("short", "the connection was closed in the middle of a message");
  }

  private counted({ type }: StreamMessage, bytes: Buffer): Buffer {
    this.stats.stream("Out", bytes.length);
    this.stats.message("Out", type, bytes.length);
    return bytes;
  }

  private dropped(error: unknown, from: Endpoint | null): void {
    const { log } = this.options;
    if (error instanceof Refused) {
      this.stats.dropped(error.reason);
      log.debug({}, `gossip${from ? ` from ${formatEndpoint(from)}` : ""} refused: ${error.message}`);
    } else {
      this.stats.dropped("broken");
      log.debug({ err: error }, `gossip failed: ${messageOf(error)}`);
    }
  }
}

function withParts(options: GossipOptions) {
  const { name, endpoint, secrets, metadata, clock, random } = options;
  const encryption = new EncryptionMode(options.encryption, secrets);
  const profile = PROFILES[options.profile];
  const swim = new Swim({
    name,
    endpoint,
    meta: metadata(),
    vsn: VSN,
    profile,
    random,
    nowMs: clock.nowMs(),
    graceMs: clock.graceMs,
    packetBytes: GOSSIP_PACKET_BYTES - packetOverheadBytes(encryption.keyring, 2),
  });
  return { ...options, encryption, profile, swim };
}
