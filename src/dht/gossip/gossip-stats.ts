import type { MessageTypeName } from "./wire/messages.ts";

export interface Traffic {
  count: number;
  bytes: number;
}

type Direction = "In" | "Out";
type TrafficByType = Partial<Record<MessageTypeName, Traffic>>;

/** Counts traffic since the start. The keys of all records come from fixed lists. */
export class GossipStats {
  private readonly counted = {
    packetsIn: { count: 0, bytes: 0 },
    packetsOut: { count: 0, bytes: 0 },
    streamBytesIn: 0,
    streamBytesOut: 0,
    /** For packets, the bytes of the message itself, without the layers that it shares. */
    messagesIn: {} as TrafficByType,
    messagesOut: {} as TrafficByType,
    drops: {} as Record<string, number>,
  };

  packet(direction: Direction, bytes: number): void {
    add(this.counted[`packets${direction}`], bytes);
  }

  stream(direction: Direction, bytes: number): void {
    this.counted[`streamBytes${direction}`] += bytes;
  }

  message(direction: Direction, type: MessageTypeName, bytes: number): void {
    const byType = this.counted[`messages${direction}`];
    byType[type] ??= { count: 0, bytes: 0 };
    add(byType[type], bytes);
  }

  dropped(reason: string): void {
    this.counted.drops[reason] = (this.counted.drops[reason] ?? 0) + 1;
  }

  snapshot() {
    return structuredClone(this.counted);
  }
}

function add(traffic: Traffic, bytes: number): void {
  traffic.count++;
  traffic.bytes += bytes;
}
