/**
 * The part of the queue index for delayed and grouped segments (protocol/wire/segment-kinds.ts).
 *
 *   segments  each of them by kind and name, with the number of its jobs
 *   delayed   the number of jobs in the delayed ones
 *
 * A delayed segment also has one entry among the delayed jobs, and a grouped one an entry for each job in its group
 * (`group-index.ts`). Each count changes together with an entry, so following a change twice, as a replayed backfill
 * does, is harmless.
 */
import { concatBytes, EMPTY, latin1, memoize, readU53, utf8, writeU53 } from '../../../platform/base/index.ts'
import type { SpaceId } from '../../../platform/base/index.ts'
import { escapeGroup, isSegmentName, kindOf, MAX_GROUPED_KEY_BYTES } from '../../../protocol/wire/index.ts'
import {
  MAX_PACKED_ID_BYTES,
  packedId,
  placeIn,
  READY_SEGMENT,
  type Segment,
  type SegmentKind,
} from '../../../protocol/wire/index.ts'
import type { EngineReader, EngineWriter } from '../../engine/index.ts'
import { escapedLength, READY_BYTES, readyKey } from '../key-layout.ts'
import { storedLayout } from '../version-encoding.ts'
import type { GroupIndex } from './group-index.ts'
import { listEnd } from './index-lists.ts'
import type { IndexedQueue } from './indexed-queue.ts'
import { PACKED_MARK, packedOrder } from './job-priority.ts'
import { dueItem } from './lane-index.ts'
import { storedBatch, storedSegment } from './stored-jobs.ts'

/** The numbers are stored in engine keys, and continue those of the other parts. */
const LIST = { segments: 37, delayed: 38 } as const
const KIND = { delayed: 0, grouped: 1 } as const
const TOTAL_BYTES = 8

const kindOfSegment = memoize(kindOf)

/** A segment's kind in this queue. As with a job's own keys, a group counts for nothing if its name is too long. */
export function kindIn({ seesKinds, prefix }: IndexedQueue, segment: Segment): SegmentKind {
  if (!seesKinds || segment.records === undefined) return READY_SEGMENT
  const kind = kindOfSegment(segment)
  return kind.type !== 'grouped' || kind.groups.every((group) => fitsIndex(prefix, group)) ? kind : READY_SEGMENT
}

function fitsIndex(prefix: Uint8Array, group: string): boolean {
  // Escaping at most doubles a prefix, and no character of a group takes more than three bytes.
  if (2 * prefix.length + MAX_PACKED_ID_BYTES + 3 * group.length <= MAX_GROUPED_KEY_BYTES) return true
  return escapedLength(prefix) + MAX_PACKED_ID_BYTES + groupKeyName(group).length <= MAX_GROUPED_KEY_BYTES
}

const groupKeyName = (group: string): Uint8Array => utf8(escapeGroup(group))

/** The group of each job of a stored batch that has one. */
export function groupsInBatch({ prefix }: IndexedQueue, stored: Uint8Array | undefined): readonly string[] {
  return (storedBatch(stored)?.jobs ?? []).flatMap(({ record }) => {
    const { group } = placeIn(record)
    return group !== undefined && fitsIndex(prefix, group) ? escapeGroup(group) : []
  })
}

/** Where a ready segment is in the queue. `sub` is absent if that follows from its name. */
export type SegmentPlace = { readonly revision: number; readonly sub?: number }

/** A restore by value creates the key again, and the revision of its promotion is then another cluster's. */
export function placeOfSegment({ seesKinds }: IndexedQueue, stored: Uint8Array): SegmentPlace {
  const { createRevision, modRevision } = storedLayout(stored)
  const { readyRevision: revision = 0, readySub: sub = 0 } = (seesKinds ? storedSegment(stored) : undefined) ?? {}
  const isPromoted = revision > createRevision && revision <= modRevision && sub < 2 ** 32
  return isPromoted ? { revision, sub } : { revision: createRevision }
}

/** A delayed segment's entry among the delayed jobs. It sorts after the `TIME-ID` of its own jobs. */
export const segmentDueItem = (dueMs: number, name: Uint8Array): Uint8Array =>
  dueItem(dueMs, concatBytes([name, PACKED_MARK]))

type Filed = {
  readonly segment: Segment
  readonly kind: Exclude<SegmentKind, { readonly type: 'ready' }>
} & SegmentPlace

/** Adds an entry to the lists of delayed jobs, or removes it. */
type FileDue = (writer: EngineWriter, queue: IndexedQueue, item: Uint8Array, isAdded: boolean) => void

export class KindIndex {
  readonly #reader: EngineReader
  readonly #space: SpaceId
  readonly #groups: GroupIndex
  readonly #fileDue: FileDue

  constructor(reader: EngineReader, space: SpaceId, groups: GroupIndex, fileDue: FileDue) {
    this.#reader = reader
    this.#space = space
    this.#groups = groups
    this.#fileDue = fileDue
  }

  /** The number of jobs in delayed segments. */
  delayedJobs(queue: IndexedQueue): number {
    const record = queue.seesKinds ? this.#reader.get(this.#key(queue, 'delayed', EMPTY)) : undefined
    return record === undefined ? 0 : readU53(record, 0)
  }

  /** The names of the first `most` segments of a kind that follow the name `after`. */
  names(queue: IndexedQueue, kind: keyof typeof KIND, most: number, after = ''): readonly string[] {
    if (!queue.seesKinds) return []
    const list = this.#key(queue, 'segments', Uint8Array.of(KIND[kind]))
    const cursor = this.#reader.scan(concatBytes([list, utf8(`${after}\0`)]), listEnd(list), { keysOnly: true })
    const names: string[] = []
    while (names.length < most && cursor.next()) names.push(latin1(cursor.key.subarray(list.length)))
    cursor.close()
    return names
  }

  /** Files a change of the live version of `segments/NAME`. */
  follow(
    writer: EngineWriter,
    queue: IndexedQueue,
    name: Uint8Array,
    from: Uint8Array | undefined,
    to: Uint8Array | undefined,
  ): void {
    const [before, now] = [filedAs(queue, name, from), filedAs(queue, name, to)]
    if (before === undefined && now === undefined) return
    if (before !== undefined && before.kind.type !== now?.kind.type) this.#list(writer, queue, name, before.kind, 0)
    if (now !== undefined) this.#list(writer, queue, name, now.kind, now.segment.jobs.length)
    if (before?.kind.type === 'delayed') this.#fileDue(writer, queue, segmentDueItem(before.kind.dueMs, name), false)
    if (now?.kind.type === 'delayed') this.#fileDue(writer, queue, segmentDueItem(now.kind.dueMs, name), true)
    for (const job of groupedJobsOnlyIn(before, now, name)) this.#groups.followPacked(writer, queue, job, false)
    for (const job of groupedJobsOnlyIn(now, before, name)) this.#groups.followPacked(writer, queue, job, true)
  }

  /** A count of 0 removes the segment. */
  #list(writer: EngineWriter, queue: IndexedQueue, name: Uint8Array, { type }: Filed['kind'], count: number): void {
    const key = this.#key(queue, 'segments', concatBytes([Uint8Array.of(KIND[type]), name]))
    const record = this.#reader.get(key)
    if (count === 0) writer.remove(key)
    else if (type === 'delayed') writer.put(key, Uint8Array.of(count - 1))
    else if (record === undefined) writer.put(key, EMPTY)
    if (type !== 'delayed') return
    const total = this.delayedJobs(queue) + count - (record === undefined ? 0 : (record[0] as number) + 1)
    const bytes = new Uint8Array(TOTAL_BYTES)
    writeU53(bytes, 0, total)
    if (total === 0) writer.remove(this.#key(queue, 'delayed', EMPTY))
    else writer.put(this.#key(queue, 'delayed', EMPTY), bytes)
  }

  #key({ number }: IndexedQueue, list: keyof typeof LIST, item: Uint8Array): Uint8Array {
    const key = readyKey(this.#space, number, LIST[list], item.length)
    key.set(item, READY_BYTES)
    return key
  }
}

function filedAs(queue: IndexedQueue, name: Uint8Array, stored: Uint8Array | undefined): Filed | undefined {
  const segment = storedSegment(stored)
  if (stored === undefined || segment === undefined) return undefined
  const kind = kindIn(queue, segment)
  if (kind.type === 'ready' || !isSegmentName(latin1(name))) return undefined
  return { segment, kind, revision: storedLayout(stored).createRevision }
}

/** The jobs of `one` that `other` does not have in the same group and place. */
function groupedJobsOnlyIn(
  one: Filed | undefined,
  other: Filed | undefined,
  name: Uint8Array,
): readonly { readonly group: Uint8Array; readonly order: Uint8Array }[] {
  if (one?.kind.type !== 'grouped') return []
  const { segment, revision } = one
  const isComparable = other?.revision === revision && other.segment.timeMs === segment.timeMs
  const otherGroups = isComparable && other.kind.type === 'grouped' ? other.kind.groups : []
  return one.kind.groups.flatMap((group, i) => {
    const position = segment.positions[i] as number
    if (otherGroups[other?.segment.positions.indexOf(position) ?? -1] === group) return []
    const id = utf8(packedId(latin1(name), position, segment.timeMs))
    return { group: groupKeyName(group), order: packedOrder(id, revision) }
  })
}
