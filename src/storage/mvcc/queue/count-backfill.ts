/** Feeds a queue's existing keys to the parts of its index that only a `doPacked` command turns on. */
import type { Work } from '../time-slice.ts'
import { backfillSections, type Backfill } from './backfill.ts'
import type { BullmqIndex, CounterChanges } from './bullmq-index.ts'
import { COUNTED_SECTIONS, noTotals, tally, type CountIndex, type Totals } from './count-index.ts'
import { sectionAt, SECTIONS, type IndexedQueue, type Section } from './indexed-queue.ts'
import type { LaneIndex } from './lane-index.ts'
import type { PackingNotes } from './packing-notes.ts'
import { storedSegment } from './stored-jobs.ts'

type Parts = {
  readonly counts: CountIndex
  readonly lanes: LaneIndex
  readonly bullmq: BullmqIndex
  readonly packing: PackingNotes
}
type CountedStep = {
  readonly totals: Totals
  readonly counters: CounterChanges
  readonly countFrom: Uint8Array | undefined
}

/** Continues the backfill of the counts. Returns what this step has counted, and the key to resume from. */
export function* countSome(parts: Parts, queue: IndexedQueue, backfill: Omit<Backfill, 'onKey'>): Work<CountedStep> {
  const totals = noTotals()
  const counters: CounterChanges = new Map()
  const slash = queue.prefix.length - 1
  const onKey = (key: Uint8Array, stored: Uint8Array): void => {
    const section = sectionAt(key, slash) as Section
    const found = { queue, section, id: key.subarray(slash + SECTIONS[section].length) }
    if (found.id.length === 0) return
    tally(totals, found, stored, 1)
    parts.counts.follow(backfill.slice().writer, found, undefined, stored)
    parts.lanes.follow(backfill.slice().writer, found, undefined, stored)
    parts.bullmq.backfill(backfill.slice().writer, found, stored, counters)
    if (section === 'claims') parts.packing.noteClaim(backfill.slice().writer, queue, stored)
    const hasOptions = section === 'segments' && storedSegment(stored)?.records !== undefined
    if (hasOptions) parts.packing.noteOptions(backfill.slice().writer, queue, 0)
  }
  const countFrom = yield* backfillSections(queue.prefix, COUNTED_SECTIONS, queue.countFrom, { ...backfill, onKey })
  return { totals, counters, countFrom }
}
