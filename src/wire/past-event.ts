/**
 * What servers remember of their past, one event after another. The same text is a line of a server's file, a message
 * between members, and a part of what `/history` answers, so it has one decoder. It trusts nothing, because each of the
 * three may be damaged.
 */
import type { CutReason } from './space-change.ts'

/** Which spaces an event is about: ranges of their numbers, as in `1-3,7`. One event may be about a thousand spaces. */
export type SpaceRanges = string

/**
 * `leads`: this server leads these spaces in this term, and has committed its first entry. So writes work from now on.
 * `ends`: it does not lead them any more. `sinceMs` is until when it could commit, which is earlier if it was cut off.
 * `stalled`: it leads, but since `sinceMs` no write has gone through. `goes-on`: one has. `follows`: another server leads these spaces, whose
 * version remembers nothing, so its followers do. `started`: the server
 * serves. `aliveMs` is the last sign of life of its run before, which ended in order if `wasStopped`. `away`: the
 * connection to another server has ended, from which nothing was heard since `sinceMs`. `back`: there is one again. `cut`: a part of a wide
 * space has got the end of the keys of another one. `serves`: the copies of these available spaces on this server take writes from now on.
 * `leaves`: they do not any more, because the server has deleted them. `stuck`: they have stored no write since `sinceMs`, because the disk is
 * full or does not answer. `serves` ends that.
 */
export type PastNews =
  | { readonly type: 'started'; readonly aliveMs?: number; readonly wasStopped?: boolean }
  | { readonly type: 'stopping' }
  | { readonly type: 'leads' | 'goes-on'; readonly spaces: SpaceRanges; readonly term: number }
  | { readonly type: 'ends'; readonly spaces: SpaceRanges; readonly term: number; readonly sinceMs: number }
  | {
      readonly type: 'stalled'
      readonly spaces: SpaceRanges
      readonly term: number
      readonly sinceMs: number
      /** An alarm refuses writes: the quota is reached, or a copy is damaged. */
      readonly why?: 'quota' | 'damage'
    }
  | { readonly type: 'serves' | 'leaves'; readonly spaces: SpaceRanges }
  | { readonly type: 'stuck'; readonly spaces: SpaceRanges; readonly sinceMs: number }
  | { readonly type: 'follows'; readonly spaces: SpaceRanges; readonly term: number; readonly server: string }
  | { readonly type: 'away'; readonly server: string; readonly sinceMs: number }
  | { readonly type: 'back'; readonly server: string }
  | { readonly type: 'cut'; readonly part: string; readonly from: string; readonly why: CutWhy }

/** All times are those on which most servers agree, in milliseconds since 1970. */
export type PastEvent = {
  /** The name of the server that tells it. */
  readonly by: string
  /** Names one run of one server for ever. */
  readonly run: string
  /** Counts the events of the run from 1 on. */
  readonly number: number
  readonly atMs: number
} & PastNews

/** `asked` is a cut that a person wanted. */
export type CutWhy = CutReason | 'asked'
const CUT_WHYS: readonly CutWhy[] = ['size', 'end', 'load', 'asked']

const MOST_CHARS = 65_536
const MOST_NAME_CHARS = 1_024
/** A server has fewer spaces than this. A range beyond it comes from damage, and would take for ever to list. */
const MOST_SPACES = 100_000

type Check = (value: unknown) => boolean
const isNumber: Check = (value) => typeof value === 'number' && Number.isFinite(value) && Math.abs(value) < 2 ** 53
const isCount: Check = (value) => isNumber(value) && Number.isInteger(value) && (value as number) >= 0
const isName: Check = (value) => typeof value === 'string' && value.length <= MOST_NAME_CHARS
const isRanges: Check = (value) =>
  typeof value === 'string' && /^\d{1,10}(?:-\d{1,10})?(?:,\d{1,10}(?:-\d{1,10})?)*$/.test(value)
const isMissingOr =
  (check: Check): Check =>
  (value) =>
    value === undefined || check(value)

const OF_SPACES = { spaces: isRanges, term: isCount } as const
const FIELDS: { readonly [Type in PastNews['type']]: Readonly<Record<string, Check>> } = {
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
  cut: { part: isName, from: isName, why: (value) => CUT_WHYS.includes(value as CutWhy) },
}
const COMMON: Readonly<Record<string, Check>> = { by: isName, run: isName, number: isCount, atMs: isNumber }

export function encodePastEvent(event: PastEvent): string {
  return JSON.stringify(event)
}

/** Returns undefined if the text is damaged, or tells something that only newer versions know. */
export function decodePastEvent(text: string): PastEvent | undefined {
  if (text.length > MOST_CHARS) return undefined
  try {
    return asPastEvent(JSON.parse(text))
  } catch {
    return undefined
  }
}

export function asPastEvent(value: unknown): PastEvent | undefined {
  const given = Object(value) as Readonly<Record<string, unknown>>
  const type = given['type']
  if (typeof type !== 'string' || !Object.hasOwn(FIELDS, type)) return undefined
  const checks = { ...COMMON, ...FIELDS[type as PastNews['type']] }
  const event: Record<string, unknown> = { type }
  for (const [name, check] of Object.entries(checks)) {
    if (!check(given[name])) return undefined
    if (given[name] !== undefined) event[name] = given[name]
  }
  return event as PastEvent
}

export function rangesOf(numbers: Iterable<number>): SpaceRanges {
  const sorted = [...new Set(numbers)].toSorted((one, other) => one - other)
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
    for (let at = first; at <= last && numbers.length < MOST_SPACES; at++) numbers.push(at)
  }
  return numbers
}
