/**
 * The part of the queue index for flow control: a queue's claims, its grouped jobs, and its groups by what they wait for.
 *
 * Like the rest of the index, all of it is a function of the newest versions of the queue's keys. Each job and group has
 * a record of how it is filed, and a change files it anew from its keys. So following a change twice, as a replayed
 * backfill does, changes no count, and a rollback needs nothing more.
 *
 * A packed job has no such record. In a segment, its entry among the group's ready jobs tells that it is counted, and in
 * a batch, the record of that batch names its group.
 *
 * A group with ready jobs is in one of three lists, judged by the limits in its key `groups/GROUP`:
 *
 *   runnable   by its last turn; a group without a key by its first job's revision
 *   full       by the concurrency that its next job needs, so that a raised limit finds it
 *   throttled  by rate, then by the time of its next start
 *
 * `take` rewrites that key when the limits have changed, which parks the group. So it never walks over blocked groups.
 */
import type { SpaceId } from '../../../platform/base/index.ts'
import {
  concatBytes,
  EMPTY,
  equalBytes,
  fromLatin1,
  latin1,
  readU32,
  readU53,
  sliceBytes,
  utf8,
  writeU32,
  writeU53,
} from '../../../platform/base/index.ts'
import type { GroupRecord, QueueLimits, StartRate } from '../../../protocol/wire/index.ts'
import {
  decodeGroupRecord,
  isGeneratedId,
  MAX_GROUP_BYTES,
  MAX_GROUPED_KEY_BYTES,
  QUEUE_RATE,
  UNGROUPED,
} from '../../../protocol/wire/index.ts'
import type { EngineReader, EngineWriter } from '../../engine/index.ts'
import { IndexLists, listEnd } from './index-lists.ts'
import { sectionKey, type IndexedQueue, type Section } from './indexed-queue.ts'
import {
  idAfter,
  isWide,
  orderOf,
  PACKED_MARK,
  packedOrder,
  rankInId,
  rankInMetadata,
  TURN_BYTES,
  turnIn,
} from './job-priority.ts'
import { groupIn } from './job-record.ts'
import { escapedLength, keyFits, newestKey, READY_BYTES, readyKey } from '../key-layout.ts'
import { expiryMs, nextStartMs } from './start-rate.ts'
import { isTombstone, storedLayout, storedLease, storedMain, storedSub, storedValue } from '../version-encoding.ts'

/** The numbers are stored in engine keys, and continue those of `queue-index.ts`. */
const LIST = {
  totals: 7,
  claims: 8,
  batches: 9,
  members: 10,
  ready: 11,
  summaries: 12,
  runnable: 13,
  full: 14,
  throttled: 15,
  /** Groups whose key is no longer needed once its window is over, by that time. */
  idle: 16,
  /** An application's own keys under `groups/`. */
  foreign: 17,
  groupsOfBatches: 39,
} as const

const END = Uint8Array.of(0)
const TIME_BYTES = 8
const COUNT_BYTES = 4
/** A rate's limit and window, and `END`. */
const RATE_BYTES = COUNT_BYTES + TIME_BYTES + 1
/** A job's place in its group: 0 if it has a slot, its rank, and its revision. */
const ORDER_BYTES = 2 + TURN_BYTES
/** A member's record is its order, whether its metadata has a slot, its state, and its group. */
const [HAS_SLOT_AT, STATE_AT, GROUP_AT] = [ORDER_BYTES, ORDER_BYTES + 1, ORDER_BYTES + 2]
/** In place of a rank: the member has a wide one, which precedes its group. */
const WIDE = 255
const STATE = { gone: 0, ready: 1, claimed: 2, delayed: 3 } as const

/** Stand-ins for the records of packed jobs, with the bytes that a group's counts depend on. */
const IN_SEGMENT = new Uint8Array(GROUP_AT).fill(1, 0, 1).fill(STATE.ready, STATE_AT)
const IN_BATCH = new Uint8Array(GROUP_AT).fill(STATE.claimed, STATE_AT)

const COUNTS = ['ready', 'readyWithSlot', 'claimed', 'delayed', 'slots'] as const
export type GroupCounts = Readonly<Record<(typeof COUNTS)[number], number>>
const SUMMARY_BYTES = COUNTS.length * COUNT_BYTES

type Summary = { readonly counts: GroupCounts; readonly filed: Uint8Array }
type Membership = { readonly group: Uint8Array; readonly hasSlot: boolean; readonly rank: number }

/** A key under `groups/`. `record` is undefined if an application wrote it. */
type GroupKey = { readonly record: GroupRecord | undefined; readonly turn: Uint8Array }

export type Group = {
  /** The escaped name. */
  readonly name: Uint8Array
  readonly counts: GroupCounts
  readonly record: GroupRecord | undefined
  /** The group with the smallest turn is next. */
  readonly turn: Uint8Array
}

export class GroupIndex {
  readonly #reader: EngineReader
  readonly #space: SpaceId
  readonly #lists: IndexLists
  readonly #onJob: (() => void) | undefined
  /** The last group record. Without a rate, all groups have the same. */
  #decoded: { readonly value: Uint8Array; readonly record: GroupRecord | undefined } = {
    value: EMPTY,
    record: undefined,
  }

  constructor(reader: EngineReader, space: SpaceId, onJob: (() => void) | undefined) {
    this.#reader = reader
    this.#space = space
    this.#lists = new IndexLists(reader)
    this.#onJob = onJob
  }

  /** The number of claimed jobs, and of groups with jobs or a key. */
  totals(queue: IndexedQueue): { readonly active: number; readonly groups: number } {
    const record = this.#reader.get(this.#key(queue, 'totals'))
    return { active: record ? readU32(record, 0) : 0, groups: record ? readU32(record, COUNT_BYTES) : 0 }
  }

  /** Whether a job is in a group. */
  has(queue: IndexedQueue, id: Uint8Array): boolean {
    return this.#reader.get(this.#key(queue, 'members', id)) !== undefined
  }

  group(queue: IndexedQueue, name: Uint8Array): Group {
    const counts = this.#summary(queue, name)?.counts ?? countsIn(undefined)
    const key = this.keyOf(queue, name)
    return { name, counts, record: key?.record, turn: key?.turn ?? this.#firstRevision(queue, name) }
  }

  keyOf(queue: IndexedQueue, name: Uint8Array): GroupKey | undefined {
    const stored = this.#live(queue, 'groups', name)
    if (stored === undefined) return undefined
    const value = storedValue(stored)
    if (!equalBytes(value, this.#decoded.value)) this.#decoded = { value, record: decodeGroupRecord(value) }
    return { record: this.#decoded.record, turn: turnAt(storedMain(stored), storedSub(stored)) }
  }

  /** The id of the packed job for which an item of `readyJobs` stands. Undefined if the item is the id of another job. */
  packedIdOf(queue: IndexedQueue, item: Uint8Array): Uint8Array | undefined {
    return item.at(-1) === PACKED_MARK[0] && !this.has(queue, item) ? item.subarray(0, -1) : undefined
  }

  /** A group's first ready jobs: those with a slot, then by priority, then FIFO. */
  readyJobs(queue: IndexedQueue, name: Uint8Array, most: number): readonly Uint8Array[] {
    const list = this.#key(queue, 'ready', name, END)
    const first = most === 1 ? this.#lists.first(list) : undefined
    if (first !== undefined) return [idAfter(sliceBytes(first, list.length + 1))]
    const ids: Uint8Array[] = []
    this.#lists.visit(list, (key) => ids.push(idAfter(sliceBytes(key, list.length + 1))) < most)
    return ids
  }

  /** The first `most` ready jobs from the position `from` on, group by group. */
  page(
    queue: IndexedQueue,
    from: Uint8Array,
    most: number,
  ): readonly { readonly id: Uint8Array; readonly position: Uint8Array }[] {
    // An empty start would use a cached front, which only each group's own list keeps up to date.
    const positions = this.#lists.page(this.#key(queue, 'ready'), from.length === 0 ? END : from, most)
    return positions.map((position) => {
      const item = idAfter(position.subarray(position.indexOf(0) + 2))
      return { id: this.packedIdOf(queue, item) ?? item, position }
    })
  }

  /**
   * Visits the groups that may be able to start a job under `limits`, list by list, each until `visit` returns false.
   * Returns the time at which the next throttled group may start.
   */
  visitCandidates(
    queue: IndexedQueue,
    { concurrency, rate }: QueueLimits,
    timeMs: number,
    visit: (name: Uint8Array, list: number) => boolean,
  ): number {
    this.#lists.visit(this.#key(queue, 'runnable'), (key) => visit(sliceBytes(key, READY_BYTES + TURN_BYTES), 0))
    const full = this.#key(queue, 'full')
    const stillFull = concurrency === undefined ? listEnd(full) : concatBytes([full, u32(concurrency + 1)])
    if (this.#lists.first(full) !== undefined)
      this.#scan(full, stillFull, (key) => visit(sliceBytes(key, READY_BYTES + COUNT_BYTES), 1))

    const throttled = this.#key(queue, 'throttled')
    if (this.#lists.first(throttled) === undefined) return Infinity
    const nameAt = READY_BYTES + RATE_BYTES + TIME_BYTES
    const current = rate === undefined ? throttled : concatBytes([throttled, rateBytes(rate)])
    // Groups that were throttled under another rate must be judged again.
    this.#scan(rate === undefined ? throttled : listEnd(current), listEnd(throttled), (key) =>
      visit(sliceBytes(key, nameAt), 2),
    )
    if (rate === undefined) return Infinity
    this.#scan(throttled, current, (key) => visit(sliceBytes(key, nameAt), 2))
    let nextMs = Infinity
    this.#lists.visit(current, (key) => {
      const untilMs = readU53(key, READY_BYTES + RATE_BYTES)
      if (untilMs > timeMs) nextMs = untilMs
      return untilMs <= timeMs && visit(sliceBytes(key, nameAt), 3)
    })
    return nextMs
  }

  /** Visits the groups that have a key but no started or ready job, by the time at which that key expires. */
  visitIdle(queue: IndexedQueue, visit: (name: Uint8Array, expiresMs: number) => boolean): void {
    this.#lists.visit(this.#key(queue, 'idle'), (key) =>
      visit(sliceBytes(key, READY_BYTES + TIME_BYTES), readU53(key, READY_BYTES)),
    )
  }

  /** Visits all groups by name, until `visit` returns false. */
  visitGroups(queue: IndexedQueue, visit: (name: Uint8Array, counts: GroupCounts) => boolean): void {
    const list = this.#key(queue, 'summaries')
    const cursor = this.#reader.scan(list, listEnd(list))
    while (cursor.next() && visit(cursor.key.subarray(READY_BYTES), countsIn(cursor.value)));
    cursor.close()
  }

  /** The create revision of the next job of the first group of each list. */
  firstRevisions(queue: IndexedQueue): readonly number[] {
    const names: Uint8Array[] = []
    this.visitCandidates(queue, {}, 0, (name) => (names.push(name), false))
    return names.map((name) => readU53(this.#firstRevision(queue, name), 0))
  }

  /** The name of one of an application's own keys under `groups/`, if it has any. */
  firstForeign(queue: IndexedQueue): Uint8Array | undefined {
    let name: Uint8Array | undefined
    this.#lists.visit(this.#key(queue, 'foreign'), (key) => ((name = sliceBytes(key, READY_BYTES)), false))
    return name
  }

  /** Follows a claim, or a batch of `count` claimed jobs. A count of 0 removes it. */
  followClaims(
    writer: EngineWriter,
    queue: IndexedQueue,
    list: 'claims' | 'batches',
    name: Uint8Array,
    count: number,
  ): void {
    const key = this.#key(queue, list, name)
    const before = this.#reader.get(key)?.[0] ?? 0
    if (before === count) return
    if (count === 0) writer.remove(key)
    else writer.put(key, Uint8Array.of(count))
    this.#addTotals(writer, queue, count - before, 0)
    if (count < before) this.#onJob?.()
  }

  /** Follows the grouped jobs of a batch. `groups` has the escaped name of each one's group. */
  followBatch(writer: EngineWriter, queue: IndexedQueue, name: Uint8Array, groups: readonly string[]): void {
    const key = this.#key(queue, 'groupsOfBatches', name)
    const [stored, record] = [this.#reader.get(key) ?? EMPTY, utf8(groups.join('\0'))]
    if (equalBytes(stored, record)) return
    if (record.length === 0) writer.remove(key)
    else writer.put(key, record)
    const left = namesIn(stored)
    for (const group of namesIn(record)) {
      const at = left.indexOf(group)
      if (at >= 0) left.splice(at, 1)
      else this.#fileGroup(writer, queue, fromLatin1(group), { joined: IN_BATCH })
    }
    for (const group of left) this.#fileGroup(writer, queue, fromLatin1(group), { left: IN_BATCH })
  }

  /** Follows a job that has joined or left a grouped segment. `order` is from `packedOrder`. */
  followPacked(
    writer: EngineWriter,
    queue: IndexedQueue,
    { group, order }: { readonly group: Uint8Array; readonly order: Uint8Array },
    isWaiting: boolean,
  ): void {
    const entry = this.#key(queue, 'ready', group, END, IN_SEGMENT.subarray(0, 1), order, PACKED_MARK)
    if ((this.#reader.get(entry) !== undefined) === isWaiting) return
    if (isWaiting) this.#lists.put(writer, entry, READY_BYTES + group.length + 1)
    else writer.remove(entry)
    this.#fileGroup(writer, queue, group, isWaiting ? { joined: IN_SEGMENT } : { left: IN_SEGMENT })
  }

  /** Follows a change of a job's own key or claim. Returns whether the job is in a group. */
  followJob(writer: EngineWriter, queue: IndexedQueue, id: Uint8Array): boolean {
    const member = this.#reader.get(this.#key(queue, 'members', id))
    if (member === undefined) return false
    const membership = { group: groupOf(member), hasSlot: member[HAS_SLOT_AT] === 1, rank: rankOf(member) }
    this.#fileJob(writer, queue, id, member, this.#memberOf(queue, id, membership))
    return true
  }

  /** Follows a change of `about/ID`. Returns whether the job was in a group before, and is now. */
  followMetadata(
    writer: EngineWriter,
    queue: IndexedQueue,
    id: Uint8Array,
    about: Uint8Array | undefined,
  ): { readonly wasGrouped: boolean; readonly isGrouped: boolean } {
    const before = this.#reader.get(this.#key(queue, 'members', id))
    const found = groupIn(about)
    let now: Uint8Array | undefined
    if (found && escapedLength(queue.prefix) + escapedLength(id) + found.group.length <= MAX_GROUPED_KEY_BYTES) {
      const rank = isGeneratedId(latin1(id)) ? rankInId(id) : rankInMetadata(about, queue.isOrdered)
      now = this.#memberOf(queue, id, { ...found, rank })
    }
    this.#fileJob(writer, queue, id, before, now)
    return { wasGrouped: before !== undefined, isGrouped: now !== undefined }
  }

  /** Follows a change of `groups/NAME`. */
  followGroupKey(writer: EngineWriter, queue: IndexedQueue, name: Uint8Array): void {
    const key = this.keyOf(queue, name)
    const foreign = this.#key(queue, 'foreign', name)
    if (key !== undefined && key.record === undefined) this.#lists.put(writer, foreign, READY_BYTES)
    else if (this.#reader.get(foreign) !== undefined) writer.remove(foreign)
    const isReserved = [QUEUE_RATE, UNGROUPED].includes(latin1(name))
    if (!isReserved && name.length <= 3 * MAX_GROUP_BYTES && !name.includes(0)) this.#fileGroup(writer, queue, name)
  }

  #memberOf(queue: IndexedQueue, id: Uint8Array, { group, hasSlot, rank }: Membership): Uint8Array {
    const stored = this.#live(queue, 'jobs', id)
    const job = stored !== undefined && storedLease(stored) === 0n ? stored : undefined
    let state: number = STATE.gone
    if (job !== undefined) state = this.#live(queue, 'claims', id) === undefined ? STATE.ready : STATE.claimed
    else if (this.#live(queue, 'later', id) !== undefined) state = STATE.delayed
    const tail = isWide(rank) ? concatBytes([u32(rank), group]) : group
    const member = new Uint8Array(GROUP_AT + tail.length)
    // A worker that claims jobs itself writes no `slot`. Metadata that has outlived its job must not block the group.
    const holdsSlot = state === STATE.claimed || (hasSlot && state !== STATE.gone)
    member[0] = holdsSlot ? 0 : 1
    member[1] = isWide(rank) ? WIDE : rank
    if (job !== undefined) member.set(turnOfJob(queue, id, job), 2)
    member[HAS_SLOT_AT] = Number(hasSlot)
    member[STATE_AT] = state
    member.set(tail, GROUP_AT)
    return member
  }

  #fileJob(
    writer: EngineWriter,
    queue: IndexedQueue,
    id: Uint8Array,
    before: Uint8Array | undefined,
    now: Uint8Array | undefined,
  ): void {
    if (equalBytes(before ?? EMPTY, now ?? EMPTY)) return
    const entryOf = (member: Uint8Array): Uint8Array =>
      this.#key(queue, 'ready', groupOf(member), END, placeInGroup(member), id)
    if (before?.[STATE_AT] === STATE.ready) writer.remove(entryOf(before))
    if (now?.[STATE_AT] === STATE.ready) this.#lists.put(writer, entryOf(now), READY_BYTES + groupOf(now).length + 1)
    if (now === undefined) writer.remove(this.#key(queue, 'members', id))
    else writer.put(this.#key(queue, 'members', id), now)

    const [left, joined] = [before, now].map((member) => (member?.[STATE_AT] === STATE.gone ? undefined : member))
    const [from, to] = [left && groupOf(left), joined && groupOf(joined)]
    const isSameGroup = from !== undefined && to !== undefined && equalBytes(from, to)
    if (from !== undefined && !isSameGroup) this.#fileGroup(writer, queue, from, { left })
    if (to !== undefined) this.#fileGroup(writer, queue, to, { left: isSameGroup ? left : undefined, joined })
  }

  /** Updates a group's counts for a member that has left or joined it, and moves it to the list where it belongs. */
  #fileGroup(
    writer: EngineWriter,
    queue: IndexedQueue,
    name: Uint8Array,
    { left, joined }: { readonly left?: Uint8Array | undefined; readonly joined?: Uint8Array | undefined } = {},
  ): void {
    const before = this.#summary(queue, name)
    const [less, more] = [countsOfMember(left), countsOfMember(joined)]
    const summary = new Uint8Array(SUMMARY_BYTES)
    for (const [i, count] of COUNTS.entries())
      writeU32(summary, i * COUNT_BYTES, (before?.counts[count] ?? 0) - less[count] + more[count])
    const counts = countsIn(summary)
    const key = this.keyOf(queue, name)
    const filed = this.#placeOf(queue, name, counts, key)
    if (!equalBytes(before?.filed ?? EMPTY, filed)) {
      if (before !== undefined && before.filed.length > 0) writer.remove(before.filed)
      if (filed.length > 0) this.#lists.put(writer, filed, READY_BYTES)
      if (filed[READY_BYTES - 1] === LIST.throttled) this.#lists.onPut(filed, READY_BYTES + RATE_BYTES)
    }
    if (filed.length > 0) this.#onJob?.()
    const exists = counts.ready + counts.claimed + counts.delayed > 0 || key?.record !== undefined
    if (exists) writer.put(this.#key(queue, 'summaries', name), concatBytes([summary, filed]))
    else if (before !== undefined) writer.remove(this.#key(queue, 'summaries', name))
    if (exists !== (before !== undefined)) this.#addTotals(writer, queue, 0, exists ? 1 : -1)
  }

  /** The group's entry in the list where it belongs. Empty if it belongs in none. */
  #placeOf(queue: IndexedQueue, name: Uint8Array, counts: GroupCounts, key: GroupKey | undefined): Uint8Array {
    if (key === undefined)
      return counts.ready === 0 ? EMPTY : this.#key(queue, 'runnable', this.#firstRevision(queue, name), name)
    const { record, turn } = key
    // The group waits until the application has moved its key: a turn would overwrite it.
    if (record === undefined) return EMPTY
    if (counts.ready === 0) return counts.slots > 0 ? EMPTY : this.#key(queue, 'idle', u53(expiryMs(record)), name)
    const needed = 1 + (counts.readyWithSlot > 0 ? counts.claimed : counts.slots)
    if (needed > (record.concurrency ?? Infinity)) return this.#key(queue, 'full', u32(needed), name)
    const untilMs = nextStartMs(record.rate, record.starts)
    if (record.rate === undefined || untilMs === 0) return this.#key(queue, 'runnable', turn, name)
    return this.#key(queue, 'throttled', rateBytes(record.rate), u53(untilMs), name)
  }

  #firstRevision(queue: IndexedQueue, name: Uint8Array): Uint8Array {
    const list = this.#key(queue, 'ready', name, END)
    const first = this.#lists.first(list)
    return first === undefined ? turnAt(0, 0) : turnIn(sliceBytes(first, list.length + 1))
  }

  #summary(queue: IndexedQueue, name: Uint8Array): Summary | undefined {
    const record = this.#reader.get(this.#key(queue, 'summaries', name))
    return record && { counts: countsIn(record), filed: sliceBytes(record, SUMMARY_BYTES) }
  }

  #addTotals(writer: EngineWriter, queue: IndexedQueue, moreActive: number, moreGroups: number): void {
    const { active, groups } = this.totals(queue)
    writer.put(this.#key(queue, 'totals'), concatBytes([u32(active + moreActive), u32(groups + moreGroups)]))
  }

  #scan(start: Uint8Array, end: Uint8Array, visit: (key: Uint8Array) => boolean): void {
    const cursor = this.#reader.scan(start, end, { keysOnly: true })
    while (cursor.next() && visit(cursor.key));
    cursor.close()
  }

  #live({ prefix }: IndexedQueue, section: Section, id: Uint8Array): Uint8Array | undefined {
    const key = sectionKey(prefix, section, id)
    const stored = keyFits(key) ? this.#reader.get(newestKey(this.#space, key)) : undefined
    return stored === undefined || isTombstone(stored) ? undefined : stored
  }

  #key({ number }: IndexedQueue, list: keyof typeof LIST, ...parts: readonly Uint8Array[]): Uint8Array {
    let sizeBytes = 0
    for (const part of parts) sizeBytes += part.length
    const key = readyKey(this.#space, number, LIST[list], sizeBytes)
    let at = READY_BYTES
    for (const part of parts) {
      key.set(part, at)
      at += part.length
    }
    return key
  }
}

export function turnAt(revision: number, sub: number): Uint8Array {
  const turn = new Uint8Array(TURN_BYTES)
  writeU53(turn, 0, revision)
  writeU32(turn, TIME_BYTES, sub)
  return turn
}

/** Only unpacking backdates a new key. The job keeps the place that it had in its segment. */
function turnOfJob({ seesKinds }: IndexedQueue, id: Uint8Array, job: Uint8Array): Uint8Array {
  const { createRevision, modRevision, version } = storedLayout(job)
  const isUnpacked = seesKinds && version === 1 && createRevision < modRevision
  return isUnpacked ? turnIn(packedOrder(id, createRevision)) : turnAt(createRevision, storedSub(job))
}

const namesIn = (record: Uint8Array): string[] => (record.length === 0 ? [] : latin1(record).split('\0'))

const rankOf = (member: Uint8Array): number => (member[1] === WIDE ? readU32(member, GROUP_AT) : (member[1] as number))
const groupOf = (member: Uint8Array): Uint8Array =>
  sliceBytes(member, GROUP_AT + (member[1] === WIDE ? COUNT_BYTES : 0))

function placeInGroup(member: Uint8Array): Uint8Array {
  if (member[1] !== WIDE) return sliceBytes(member, 0, ORDER_BYTES)
  return concatBytes([sliceBytes(member, 0, 1), orderOf(rankOf(member), sliceBytes(member, 2, ORDER_BYTES))])
}

function countsIn(summary: Uint8Array | undefined): GroupCounts {
  const at = (i: number): number => (summary === undefined ? 0 : readU32(summary, i * COUNT_BYTES))
  return { ready: at(0), readyWithSlot: at(1), claimed: at(2), delayed: at(3), slots: at(4) }
}

function countsOfMember(member: Uint8Array | undefined): GroupCounts {
  const state = member?.[STATE_AT]
  const slots = Number(member?.[0] === 0)
  const ready = Number(state === STATE.ready)
  const [claimed, delayed] = [Number(state === STATE.claimed), Number(state === STATE.delayed)]
  return { ready, readyWithSlot: ready * slots, claimed, delayed, slots }
}

const rateBytes = ({ limit, windowMs }: StartRate): Uint8Array => concatBytes([u32(limit), u53(windowMs), END])

function u32(value: number): Uint8Array {
  const bytes = new Uint8Array(COUNT_BYTES)
  writeU32(bytes, 0, value)
  return bytes
}

function u53(value: number): Uint8Array {
  const bytes = new Uint8Array(TIME_BYTES)
  writeU53(bytes, 0, value)
  return bytes
}
