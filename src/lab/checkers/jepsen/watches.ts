/**
 * Checks recorded watches. `write` and `delete` return their revision, or nil for a no-op delete. `watch` starts at a
 * revision, on all keys or its `:key`. `next` returns a batch `[[REVISION KEY VALUE] …]`, with nil for a delete.
 */
import { strictText, utf8 } from '../../../platform/base/index.ts'
import type { WatchEvent } from '../../../client/index.ts'
import { type AcknowledgedWrite, checkWatches, type WatchSegment, type WatchWitness } from '../guarantees/watch.ts'
import { type Edn, printEdn } from './edn.ts'
import { type CoordinationResult, parseInteger } from './coordination.ts'
import { argumentsOf, type CallLines, type Recorded } from './operations.ts'
import { HistoryParseError } from './parse-error.ts'

/** `key` is the watched key, or undefined for all keys. */
type Segment = WatchSegment & { readonly key: string | undefined }

/**
 * Checks that all watches deliver the same events, in order, without gaps, including every acknowledged write. Throws
 * `HistoryParseError`.
 */
export function checkRecordedWatches(recorded: Iterable<Recorded>): CoordinationResult {
  const acknowledged: AcknowledgedWrite[] = []
  const segments: Segment[] = []
  const watching = new Map<string, Segment>()
  const placeOf = new Map<WatchWitness, CallLines>()
  for (const one of recorded) {
    const { process, f, key, request: asked, end, response, line, endLine } = one
    if (f !== 'write' && f !== 'delete' && f !== 'watch' && f !== 'next')
      throw new HistoryParseError(line, `:${f} is not one of :write, :delete, :watch, :next`)
    if (end !== 'ok') continue
    if (f === 'watch') {
      const segment = {
        watcher: process,
        from: parseInteger(argumentsOf(one), 'a revision', line),
        key: key && printEdn(key),
        events: [],
        batchEnds: new Set<number>(),
      }
      segments.push(segment)
      watching.set(process, segment)
    } else if (f === 'next') {
      const segment = watching.get(process)
      if (segment === undefined)
        throw new HistoryParseError(line, `process ${process} asks for more, and watches nothing`)
      for (const event of eventsOf(response, endLine)) {
        segment.events.push(event)
        placeOf.set(event, { line, endLine })
      }
    } else {
      if (key === undefined) throw new HistoryParseError(line, `a :${f} without :key`)
      // A delete without a revision found nothing to delete.
      if (f === 'delete' && response.kind === 'nil') continue
      const changes = new Map([[printEdn(key), f === 'write' ? printEdn(asked) : undefined]])
      const write = { revision: parseInteger(response, 'a revision', endLine), changes }
      acknowledged.push(write)
      placeOf.set(write, { line, endLine })
    }
  }
  const found = checkByKey(segments, acknowledged).map(({ problem, witness }) => ({
    problem,
    witness: witness.flatMap((one) => placeOf.get(one) ?? []),
  }))
  const hasEvents = segments.some(({ events }) => events.length > 0)
  return { objects: 1, found, undecided: hasEvents ? undefined : 'no watcher ever received an event' }
}

/**
 * Compares a single-key watch only with that key's events. One that delivered other keys (a prefix watch) counts as
 * watching all keys.
 */
function checkByKey(
  segments: readonly Segment[],
  acknowledged: readonly AcknowledgedWrite[],
): ReturnType<typeof checkWatches> {
  // Writes before the history began are not recorded, so the checker treats them as compacted.
  const before = { compactAsked: Number.POSITIVE_INFINITY, isEverything: false }
  const isOf = (key: string | undefined, { kv }: WatchEvent): boolean => strictText(kv.key) === key
  const isNarrow = ({ key, events }: Segment): boolean => events.length > 0 && events.every((event) => isOf(key, event))
  const narrow = segments.filter((one) => one.key !== undefined && isNarrow(one))
  const wide = segments.filter((one) => !narrow.includes(one))
  const found = [...checkWatches({ segments: wide, acknowledged, ...before })]
  for (const key of new Set(narrow.map((one) => one.key))) {
    const alike = wide.map(({ watcher, from, events, batchEnds }): WatchSegment => {
      return { watcher, from, batchEnds, events: events.filter((event) => isOf(key, event)) }
    })
    const writes = acknowledged.filter(({ changes }) => key !== undefined && changes.has(key))
    const same = narrow.filter((one) => one.key === key)
    found.push(...checkWatches({ segments: [...same, ...alike], acknowledged: writes, ...before }))
  }
  const reported = new Set<string>()
  return found.filter(({ problem }) => reported.size < reported.add(problem).size)
}

function eventsOf(response: Edn, line: number): readonly WatchEvent[] {
  if (!('items' in response)) throw new HistoryParseError(line, 'a :next answers [[REVISION KEY VALUE] …]')
  return response.items.map((item) => {
    const [revision, key, value] = 'items' in item ? item.items : []
    if (revision === undefined || key === undefined || value === undefined)
      throw new HistoryParseError(line, `${printEdn(item)} is not [REVISION KEY VALUE]`)
    const modRevision = parseInteger(revision, 'a revision', line)
    const kv = { key: utf8(printEdn(key)), createRevision: 0, modRevision, version: 0, lease: 0n }
    const isDeleted = value.kind === 'nil'
    return { type: isDeleted ? 'delete' : 'put', kv: { ...kv, value: utf8(isDeleted ? '' : printEdn(value)) } }
  })
}
