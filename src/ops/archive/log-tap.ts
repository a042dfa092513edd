/**
 * Stands between the replicas and the WAL. It notes which entries are worth a request, and defers compactions until the
 * archive has their entries. So the archive buffers nothing, and the replicas need not know of it.
 */
import type { Done, GroupId } from '../../platform/base/index.ts'
import { isTimekeeping } from '../../protocol/wire/index.ts'
import type { LogBase, LogWrite, WriteAheadLog } from '../../storage/wal/index.ts'

/** A group has at most this many deferred compactions. */
const MAX_DEFERRED = 16
/** A new group starts with up to this many committed entries. */
const MAX_FOUNDING_ENTRIES = 3

export type TapEvents = {
  /** There is something to archive, or will be once it is applied. */
  readonly onWork: () => void
  /** A group's log no longer continues its earlier entries. */
  readonly onReset: () => void
  readonly onDeferred: () => void
  /** Entries are about to be erased from the disk. */
  readonly beforePurge: (proceed: () => void) => void
  /** Calls `done` of a durable append with so many entries that are worth a request. It may delay the calls, in order. */
  readonly acknowledge: (entries: number, done: () => void) => void
}

type LogProgress = { appended: number; durable: number; acknowledged: number }

export class LogTap {
  /** The WAL that the replicas use. */
  readonly log: WriteAheadLog
  /** For each group, the last entry that is more than timekeeping. */
  readonly wanted: Map<GroupId, number> = new Map()
  /** For each group, the last entry that was appended, the last that is durable, and the last that was acknowledged. */
  readonly ends: Map<GroupId, LogProgress> = new Map()
  appendedBytes: number = 0
  readonly #inner: WriteAheadLog
  readonly #events: TapEvents
  /** For each group that the WAL has had in this process, how many entries it was founded with. */
  readonly #founded = new Map<GroupId, number>()
  readonly #removed = new Set<GroupId>()
  readonly #deferred = new Map<GroupId, LogBase[]>()
  /** The archive needs the entries after this index. At first it is unknown how far it is. */
  #archivedIndex: (group: GroupId) => number = () => 0

  constructor(inner: WriteAheadLog, events: TapEvents) {
    this.#inner = inner
    this.#events = events
    for (const { group, hardState, lastIndex } of inner.recovered) {
      this.#founded.set(group, Math.min(MAX_FOUNDING_ENTRIES, hardState.commit))
      this.wanted.set(group, lastIndex)
      this.ends.set(group, { appended: lastIndex, durable: 0, acknowledged: 0 })
    }
    this.log = {
      recovered: inner.recovered,
      append: (writes, done) => this.#append(writes, done),
      compact: (group, base) => this.#compact(group, base),
      purge: (done) => this.#purge(done),
      removeGroup: (group, done) => this.#removeGroup(group, done),
      read: (...call) => inner.read(...call),
      budgetBytes: () => inner.budgetBytes(),
      sizeBytes: () => inner.sizeBytes(),
      stats: () => inner.stats(),
      close: (done) => inner.close(done),
    }
  }

  /**
   * A replica that has applied fewer entries is left out of a cut, and is founded again after a restore. That of an
   * available space has no founding entries, and a full sync gives it data at index 0.
   */
  firstCompleteIndex(group: GroupId): number {
    return this.#founded.get(group) ?? 1
  }

  isRemoved(group: GroupId): boolean {
    return this.#removed.has(group)
  }

  /** Retains the entries after these indexes, and compacts what waited for them. */
  retainAfter(archivedIndex: (group: GroupId) => number): void {
    this.#archivedIndex = archivedIndex
    this.#compactUpTo(archivedIndex)
  }

  /** Runs all deferred compactions. The archive then needs an image. */
  release(): void {
    this.#compactUpTo(() => Infinity)
  }

  #compactUpTo(limit: (group: GroupId) => number): void {
    for (const [group, bases] of this.#deferred) {
      const due = bases.splice(0, bases.findLastIndex(({ index }) => index <= limit(group)) + 1).at(-1)
      if (bases.length === 0) this.#deferred.delete(group)
      if (due !== undefined) this.#inner.compact(group, due)
    }
  }

  #append(writes: readonly LogWrite[], done: () => void): void {
    let wanted = 0
    const ends: (readonly [LogProgress, number])[] = []
    for (const write of writes) {
      wanted += this.#note(write)
      const last = write.entries?.at(-1)?.index ?? write.base?.index
      if (last === undefined) continue
      const progress = this.ends.get(write.group) ?? { appended: 0, durable: 0, acknowledged: 0 }
      this.ends.set(write.group, progress)
      progress.appended = last
      ends.push([progress, last])
    }
    this.#inner.append(writes, () => {
      for (const [progress, last] of ends) progress.durable = last
      this.#events.acknowledge(wanted, () => {
        for (const [progress, last] of ends) progress.acknowledged = last
        done()
      })
    })
  }

  /** Returns how many entries the archive must have. A group's founding entries are written again after a restore. */
  #note({ group, base, entries = [], hardState }: LogWrite): number {
    if (base !== undefined) {
      const isReset = base.index > 0 || this.#founded.has(group)
      this.#founded.set(group, base.index === 0 ? (hardState?.commit ?? 0) : 0)
      this.#forget(group)
      this.#removed.delete(group)
      if (isReset) this.#events.onReset()
    }
    let [wanted, count] = [0, 0]
    for (const { index, data } of entries) {
      this.appendedBytes += data.length
      if (isTimekeeping(group, data)) continue
      wanted = index
      count++
    }
    const last = entries.at(-1)?.index
    // A new leader may have replaced the wanted entry with a shorter log.
    if (last !== undefined && last < (this.wanted.get(group) ?? 0)) wanted = last
    if (wanted === 0) return 0
    this.wanted.set(group, wanted)
    this.#events.onWork()
    return base === undefined ? count : 0
  }

  #compact(group: GroupId, base: LogBase): void {
    if (base.index <= this.#archivedIndex(group)) return this.#inner.compact(group, base)
    const bases = this.#deferred.get(group) ?? []
    if (bases.length >= MAX_DEFERRED) bases.pop()
    this.#deferred.set(group, [...bases, base])
    // Timekeeping entries alone would stay in the WAL for ever.
    this.wanted.set(group, Math.max(base.index, this.wanted.get(group) ?? 0))
    this.#events.onWork()
    return this.#events.onDeferred()
  }

  #purge(done: Done<void>): void {
    this.#events.beforePurge(() => {
      this.release()
      this.#inner.purge(done)
    })
  }

  #removeGroup(group: GroupId, done: () => void): void {
    this.#forget(group)
    this.#removed.add(group)
    this.#inner.removeGroup(group, done)
    this.#events.onWork()
  }

  #forget(group: GroupId): void {
    this.#deferred.delete(group)
    this.wanted.delete(group)
    this.ends.delete(group)
  }
}
