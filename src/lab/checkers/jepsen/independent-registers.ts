/**
 * Reads multi-register histories in the `jepsen.independent` form: values are `[KEY VALUE]`, compare-and-sets `[KEY
 * [EXPECTED NEW]]` and reads `[KEY nil]`. Read as one register, they would fail the check.
 */
import { type Edn, printEdn } from './edn.ts'
import type { Event } from './events.ts'
import { HistoryParseError } from './parse-error.ts'

/**
 * Splits each event's value into key and value if all are `[KEY VALUE]` pairs. Buffers events until one settles that: a
 * read of `[KEY nil]`, or a value that is not a pair. Throws `HistoryParseError`.
 */
export function* withKeys(events: Iterable<Event>): Generator<Event, void> {
  const kept: Event[] = []
  let take: ((event: Event) => Event) | undefined
  for (const event of events) {
    if (take !== undefined) {
      yield take(event)
      continue
    }
    kept.push(event)
    if (!mayHaveKey(event)) take = (same) => same
    else if (asksForKey(event)) take = createTaker()
    else continue
    yield* kept.splice(0).map(take)
  }
  yield* kept.map(createTaker())
}

function pairOf(value: Edn): readonly [Edn, Edn] | undefined {
  const [first, second, ...more] = value.kind === 'vector' || value.kind === 'list' ? value.items : []
  return first === undefined || second === undefined || more.length > 0 ? undefined : [first, second]
}

/**
 * Whether an event fits a history of `[KEY VALUE]` pairs. Completions other than successful reads may hold anything.
 */
function mayHaveKey({ type, f, key, value }: Event): boolean {
  if (key !== undefined) return false
  if (type !== 'invoke' && (type !== 'ok' || f !== 'read')) return true
  const pair = pairOf(value)
  return pair !== undefined && (f !== 'cas' || pairOf(pair[1]) !== undefined)
}

/** Whether a read names a key, which it never does in a single-register history. */
function asksForKey({ type, f, value }: Event): boolean {
  return type === 'invoke' && f === 'read' && pairOf(value)?.[1].kind === 'nil'
}

function createTaker(): (event: Event) => Event {
  const requests = new Map<string, Edn>()
  return (event) => {
    const { process, type, f, value, line } = event
    const pair = pairOf(value)
    if (!mayHaveKey(event) || (type === 'invoke' && pair === undefined))
      throw new HistoryParseError(line, `${printEdn(value)} is not [KEY VALUE], as what was asked before it`)
    if (type === 'invoke' && pair !== undefined) requests.set(process, pair[0])
    const key = requests.get(process)
    if (type === 'ok' && f === 'read' && pair && key && printEdn(pair[0]) !== printEdn(key))
      throw new HistoryParseError(
        line,
        `process ${process} completes :read on key ${printEdn(pair[0])}, but it invoked that on ${printEdn(key)}`,
      )
    if (key === undefined || pair === undefined || printEdn(pair[0]) !== printEdn(key)) return { ...event, key }
    return { ...event, key, value: pair[1] }
  }
}
