/**
 * Events of the cluster's event history. The same JSON text is a line in a server's file, a peer message and part of
 * the `/history` response. Any of them may be corrupt, so the shared decoder validates everything.
 */
import type { SplitReason } from './space-change.ts'

/** Space numbers as ranges, such as `1-3,7`: one event may cover a thousand spaces. */
export type SpaceRanges = string

/**
 * - `leads`: this server leads the spaces in `term` and has committed its first entry, so writes succeed.
 * - `ends`: it lost leadership. `sinceMs` is when it could last commit, which is earlier if it was partitioned.
 * - `stalled`: it leads, but no write has succeeded since `sinceMs`. `goes-on`: writes succeed again.
 * - `follows`: the leader is too old to record events, so its followers record it.
 * - `started`: the server is serving. `aliveMs` is when its previous incarnation was last alive; `wasStopped` marks a
 *   clean exit.
 * - `away`: disconnected from a peer that has been silent since `sinceMs`. `back`: reconnected.
 * - `cut`: a shard was split.
 * - `relieved`: the home leader began a step that takes `weight` off the server `from`, which had `load`.
 * - `serves`: the local replicas of these available spaces accept writes. `leaves`: they were deleted.
 * - `stuck`: they have stored no write since `sinceMs`, because the disk is full or hangs, or the process was paused.
 *   `serves` clears this.
 */
export type HistoryEventBody =
  | { readonly type: 'started'; readonly aliveMs?: number; readonly wasStopped?: boolean }
  | { readonly type: 'stopping' }
  | { readonly type: 'leads' | 'goes-on'; readonly spaces: SpaceRanges; readonly term: number }
  | { readonly type: 'ends'; readonly spaces: SpaceRanges; readonly term: number; readonly sinceMs: number }
  | {
      readonly type: 'stalled'
      readonly spaces: SpaceRanges
      readonly term: number
      readonly sinceMs: number
      /** An alarm blocks writes: the quota is exceeded, or a replica is corrupt. */
      readonly why?: 'quota' | 'damage'
    }
  | { readonly type: 'serves' | 'leaves'; readonly spaces: SpaceRanges }
  | { readonly type: 'stuck'; readonly spaces: SpaceRanges; readonly sinceMs: number }
  | { readonly type: 'follows'; readonly spaces: SpaceRanges; readonly term: number; readonly server: string }
  | { readonly type: 'away'; readonly server: string; readonly sinceMs: number }
  | { readonly type: 'back'; readonly server: string }
  | { readonly type: 'cut'; readonly part: string; readonly from: string; readonly why: SplitCause }
  | {
      readonly type: 'relieved'
      readonly step: 'leader' | 'replica' | 'split'
      readonly space: string
      readonly from: string
      readonly to?: string
      readonly load: number
      readonly weight: number
    }

/** All times are cluster time (agreed by a majority of servers), in Unix milliseconds. */
export type HistoryEvent = {
  /** The name of the server that recorded the event. */
  readonly by: string
  /** Uniquely identifies one incarnation of one server. */
  readonly run: string
  /** The event's sequence number within its server's incarnation, starting at 1. */
  readonly number: number
  readonly atMs: number
} & HistoryEventBody

/** The reason for a split. `asked` means that an operator requested it. */
export type SplitCause = SplitReason | 'asked'
const SPLIT_CAUSES: readonly SplitCause[] = ['size', 'end', 'load', 'asked']

const MAX_EVENT_CHARS = 65_536
const MAX_NAME_CHARS = 1_024
/** Bounds the expansion of a corrupt range of space numbers. No server has this many spaces. */
const MAX_SPACES = 100_000

type Check = (value: unknown) => boolean
const isNumber: Check = (value) => typeof value === 'number' && Number.isFinite(value) && Math.abs(value) < 2 ** 53
const isCount: Check = (value) => isNumber(value) && Number.isInteger(value) && (value as number) >= 0
const isName: Check = (value) => typeof value === 'string' && value.length <= MAX_NAME_CHARS
const isRanges: Check = (value) =>
  typeof value === 'string' && /^\d{1,10}(?:-\d{1,10})?(?:,\d{1,10}(?:-\d{1,10})?)*$/.test(value)
const isMissingOr =
  (check: Check): Check =>
  (value) =>
    value === undefined || check(value)

const OF_SPACES = { spaces: isRanges, term: isCount } as const
const FIELDS: { readonly [Type in HistoryEventBody['type']]: Readonly<Record<string, Check>> } = {
  started: { aliveMs: isMissingOr(isNumber), wasStopped: isMissingOr((value) => typeof value === 'boolean') },
  stopping: {},
  leads: OF_SPACES,
  'goes-on': OF_SPACES,
  ends: { ...OF_SPACES, sinceMs: isNumber },
  stalled: { ...OF_SPACES, sinceMs: isNumber, why: isMissingOr((value) => value === 'quota' || value === 'damage') },
  serves: { spaces: isRanges },
  leaves: { spaces: isRanges },
  stuck: { spaces: isRanges, sinceMs: isNumber },
  follows: { ...OF_SPACES, server: isName },
  away: { server: isName, sinceMs: isNumber },
  back: { server: isName },
  cut: { part: isName, from: isName, why: (value) => SPLIT_CAUSES.includes(value as SplitCause) },
  relieved: {
    step: (value) => value === 'leader' || value === 'replica' || value === 'split',
    space: isName,
    from: isName,
    to: isMissingOr(isName),
    load: isNumber,
    weight: isNumber,
  },
}
const COMMON: Readonly<Record<string, Check>> = { by: isName, run: isName, number: isCount, atMs: isNumber }

export function encodeHistoryEvent(event: HistoryEvent): string {
  return JSON.stringify(event)
}

/** Parses a history event from JSON. Returns undefined if it is corrupt, or of a type that only newer versions know. */
export function decodeHistoryEvent(text: string): HistoryEvent | undefined {
  if (text.length > MAX_EVENT_CHARS) return undefined
  try {
    return asHistoryEvent(JSON.parse(text))
  } catch {
    return undefined
  }
}

export function asHistoryEvent(value: unknown): HistoryEvent | undefined {
  const provided = Object(value) as Readonly<Record<string, unknown>>
  const type = provided['type']
  if (typeof type !== 'string' || !Object.hasOwn(FIELDS, type)) return undefined
  const checks = { ...COMMON, ...FIELDS[type as HistoryEventBody['type']] }
  const event: Record<string, unknown> = { type }
  for (const [name, check] of Object.entries(checks)) {
    if (!check(provided[name])) return undefined
    if (provided[name] !== undefined) event[name] = provided[name]
  }
  return event as HistoryEvent
}

export function rangesOf(numbers: Iterable<number>): SpaceRanges {
  const sorted = [...new Set(numbers)].toSorted((first, second) => first - second)
  const ranges: string[] = []
  for (let first = 0; first < sorted.length;) {
    let last = first
    while (sorted[last + 1] === (sorted[last] as number) + 1) last++
    ranges.push(first === last ? `${sorted[first]}` : `${sorted[first]}-${sorted[last]}`)
    first = last + 1
  }
  return ranges.join()
}

export function numbersIn(ranges: SpaceRanges): readonly number[] {
  const numbers: number[] = []
  for (const range of ranges.split(',')) {
    const [first = 0, last = first] = range.split('-').map(Number)
    for (let at = first; at <= last && numbers.length < MAX_SPACES; at++) numbers.push(at)
  }
  return numbers
}
