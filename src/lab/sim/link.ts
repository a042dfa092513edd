/**
 * One direction of the network between two processes: its latency, its bandwidth, and what faults do to it. Streams and
 * handshakes both travel over links. While a link is blocked it keeps what it carries, and it delivers that after it
 * has healed.
 */
import type { Writable } from '../../platform/base/index.ts'
import { type Draws, drawsOf, type Seed } from './keyed-random.ts'
import type { SimCore } from './host.ts'
import type { SimEvent } from './scheduler.ts'
import type { Traced } from './trace.ts'

/**
 * A link's latency and bandwidth. Latency is uniform in [minMs, typicalMs), or with probability `tailChance` in
 * [typicalMs, tailMs), which needs only arithmetic that is identical on every machine.
 */
export type LinkProfile = {
  readonly minMs: number
  readonly typicalMs: number
  readonly tailMs: number
  /** The probability, in [0, 1], that a transmission gets tail latency. */
  readonly tailChance: number
  readonly bytesPerMs: number
  /** The probability that a write is split into two TCP segments. */
  readonly splitChance: number
  /** The probability that a segment is coalesced with the next one. */
  readonly mergeChance: number
}

/** A switched network in one building: 1 Gbit/s. */
export const LAN: LinkProfile = {
  minMs: 0.1,
  typicalMs: 0.5,
  tailMs: 10,
  tailChance: 0.001,
  bytesPerMs: 125_000,
  splitChance: 0.1,
  mergeChance: 0.1,
}

/** The result of a fault tampering with one chunk of a TCP stream. */
export type Tampered = {
  /** The chunks delivered instead of the original. */
  readonly pieces: readonly Uint8Array[]
  /** If true, the connection is reset after these chunks. */
  readonly breaks: boolean
}

/**
 * Alters a chunk in transit, or returns undefined to leave it. Must not mutate `piece`. `opening` is the dialler's
 * first bytes, and `draws` is this chunk's random stream.
 */
export type Tamper = (piece: Uint8Array, opening: Uint8Array, draws: (item: number) => number) => Tampered | undefined

/** A network fault on a link. With several faults, their delays add up and the smallest bandwidth applies. */
export type LinkEffect = {
  /** If true, the link holds all traffic, and delivers it once the last blocking fault has healed. */
  readonly blocked?: boolean
  /** Fixed latency added to every transmission. */
  readonly addedMs?: number
  /**
   * The mean of an additional random, long-tailed latency: half of the samples are below 0.41 times the mean, and one
   * in 10,000 is 99 times the mean.
   */
  readonly tailMs?: number
  /** The bandwidth limit. Excess traffic queues. */
  readonly bytesPerMs?: number
  readonly tamper?: Tamper
}

export interface SimLink {
  readonly id: number
  readonly from: Traced
  readonly to: Traced
  readonly draws: Draws
  profile: LinkProfile
  /** True while a partition or other fault blocks the link. */
  readonly blocked: boolean
  /** The sequence number of the next transmission, which keys its random draws. */
  nextItem(): number
  /** Returns the arrival time of `sizeBytes` sent now, and reserves the link's bandwidth for them. */
  arrivalMs(item: number, sizeBytes: number): number
  /**
   * Schedules `arrive` at `atMs`. If a latency fault is healed earlier, data in flight arrives soon after, in order, as
   * with TCP retransmission.
   */
  at(atMs: number, arrive: () => void): void
  /**
   * The time at which data in flight was delivered after the link's last latency fault healed; -Infinity if that never
   * happened.
   */
  readonly easedMs: number
  /** Applies tampering faults to a chunk. Undefined if it is unchanged. */
  tamper(item: number, piece: Uint8Array, opening: Uint8Array): Tampered | undefined
  /**
   * Runs `arrive` after the link's latency. If the link is blocked by then, `arrive` runs some time after it has
   * healed.
   */
  carry(sizeBytes: number, arrive: () => void): void
  /** Calls `again` as soon as the link is no longer blocked. */
  hold(again: () => void): void
  block(): void
  /** Unblocks a link that was blocked with `block`. */
  heal(): void
  /** Starts a network fault on this link, and returns a function that heals it. */
  impair(effect: LinkEffect): () => void
}

/** Cap on a long-tailed random latency, as a multiple of its mean. */
const MAX_TAIL_FACTOR = 99

/**
 * Returns the quantile `u` of a Lomax distribution (Pareto's, moved to begin at 0) of shape 2. It has the heaviest tail
 * of those with a simple mean. It needs only a square root, which gives the same result on every machine.
 */
function longTail(u: number, meanMs: number): number {
  return Math.min(1 / Math.sqrt(1 - u) - 1, MAX_TAIL_FACTOR) * meanMs
}

/** The number of random draws that a `Tamper` may make per chunk. */
const TAMPER_DRAWS = 8

/** Random draws reserved per transmission, each kind at its own offset. */
const KINDS = 4
export const DRAW = { latency: 0, tail: 1, split: 2, merge: 3 } as const

export function createSimLink(
  { scheduler }: Pick<SimCore, 'scheduler'>,
  seed: Seed,
  { id, from, to, profile }: Pick<SimLink, 'id' | 'from' | 'to' | 'profile'>,
): SimLink {
  const draws = drawsOf(seed, 'link', `${from.name}>${to.name}`)
  // Faults use a separate random stream, so that a fault does not change the link's later latencies.
  const faultDraws = drawsOf(seed, 'link fault', `${from.name}>${to.name}`)
  let items = 0
  let isCut = false
  const tamperDraws = drawsOf(seed, 'tamper', `${from.name}>${to.name}`)
  const effects = new Set<LinkEffect>()
  let tampers: readonly Tamper[] = []
  let addedMs = 0
  let longTailMs = 0
  let widestBytesPerMs = Number.POSITIVE_INFINITY
  let busyUntilMs = 0
  let held: (() => void)[] = []
  /** Data that was sent while a fault slowed the link and has not arrived yet, in order. */
  const late = new Set<{ event: SimEvent; readonly arrive: () => void }>()
  const isSlow = (): boolean => addedMs > 0 || longTailMs > 0 || widestBytesPerMs < Number.POSITIVE_INFINITY

  /** Delivers delayed data promptly once no fault slows the link. */
  function ease(): void {
    link.easedMs = scheduler.nowMs + link.profile.typicalMs
    busyUntilMs = Math.min(busyUntilMs, scheduler.nowMs)
    for (const one of late) {
      scheduler.cancel(one.event)
      one.event = scheduler.at(link.easedMs, one.arrive)
    }
  }

  /** Recomputes the combined effects, and releases held data if the link is no longer blocked. */
  function settle(): void {
    const was = link.blocked
    const wasSlow = isSlow()
    link.blocked = isCut
    addedMs = 0
    longTailMs = 0
    widestBytesPerMs = Number.POSITIVE_INFINITY
    for (const effect of effects) {
      link.blocked ||= effect.blocked === true
      addedMs += effect.addedMs ?? 0
      longTailMs += effect.tailMs ?? 0
      widestBytesPerMs = Math.min(widestBytesPerMs, effect.bytesPerMs ?? Number.POSITIVE_INFINITY)
    }
    tampers = [...effects].flatMap(({ tamper }) => (tamper === undefined ? [] : [tamper]))
    if (wasSlow && !isSlow()) ease()
    if (!was || link.blocked) return
    const waiting = held
    held = []
    for (const again of waiting) again()
  }

  const link: Writable<SimLink> = {
    id,
    from,
    to,
    draws,
    profile,
    blocked: false,
    easedMs: Number.NEGATIVE_INFINITY,
    nextItem: () => items++,
    arrivalMs(item, sizeBytes) {
      const { minMs, typicalMs, tailMs, tailChance, bytesPerMs } = link.profile
      const u = draws.fraction(item * KINDS + DRAW.latency)
      const slow = draws.fraction(item * KINDS + DRAW.tail) < tailChance
      busyUntilMs = Math.max(busyUntilMs, scheduler.nowMs) + sizeBytes / Math.min(bytesPerMs, widestBytesPerMs)
      const faultMs = addedMs + (longTailMs === 0 ? 0 : longTail(faultDraws.fraction(item), longTailMs))
      return busyUntilMs + faultMs + (slow ? typicalMs + (tailMs - typicalMs) * u : minMs + (typicalMs - minMs) * u)
    },
    at(atMs, arrive) {
      if (!isSlow()) return void scheduler.at(atMs, arrive)
      const one = {
        event: scheduler.at(atMs, () => one.arrive()),
        arrive() {
          late.delete(one)
          arrive()
        },
      }
      late.add(one)
      return undefined
    },
    tamper(item, piece, opening) {
      for (const tamper of tampers) {
        const changed = tamper(piece, opening, (n) => tamperDraws.fraction(item * TAMPER_DRAWS + n))
        if (changed !== undefined) return changed
      }
      return undefined
    },
    carry(sizeBytes, arrive) {
      const attempt = (): void => {
        if (link.blocked) held.push(() => link.carry(sizeBytes, arrive))
        else arrive()
      }
      link.at(link.arrivalMs(items++, sizeBytes), attempt)
    },
    hold: (again) => void held.push(again),
    block() {
      isCut = true
      settle()
    },
    heal() {
      isCut = false
      settle()
    },
    impair(effect) {
      effects.add(effect)
      settle()
      return () => {
        effects.delete(effect)
        settle()
      }
    },
  }
  return link
}

/**
 * Draws a random number in [0, 1) for one decision (latency, tail, split or merge) about the link's transmission number
 * `item`.
 */
export function linkDraw(link: SimLink, item: number, kind: keyof typeof DRAW): number {
  return link.draws.fraction(item * KINDS + DRAW[kind])
}
