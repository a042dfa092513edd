/**
 * Lets a client's transactions take turns on a hot key, and pass on its latest value. Otherwise, all but one of the
 * concurrent commits would fail.
 *
 * These are FIFO read-write locks in the client's memory. A transaction queues for all of its keys at once, so they
 * cannot deadlock. They are only an optimisation: the compares of the commit decide, so a lock may be released at any time.
 *
 * On a key that no other client has lately changed, commits are pipelined: a transaction releases its locks as soon as it
 * has sent its commit (early lock release). The next one runs on the uncommitted value, and its commit compares that value.
 */
import { invariant } from '../../../platform/base/index.ts'
import type { Clock, Timer } from '../../../platform/world/index.ts'
import type { KeyValue } from '../../../protocol/etcd/index.ts'
import { breakStreak, extendStreak, newStreak, type Streak } from '../streaks.ts'

/** A key as it was at `revision`. A missing key has no value, and the mod revision 0. */
export type KeyState = {
  readonly key: Uint8Array
  readonly value: Uint8Array | undefined
  readonly modRevision: number
  /** Also true if that is unknown. */
  readonly hasLease: boolean
  readonly revision: number
  /** Set if a transaction function of this client has written it. */
  readonly lineage?: Lineage
}

/**
 * A value follows from the state at `baseRevision` by this client's transactions alone, and none of them has begun on a
 * later state. That holds only within one `epoch` of the locks.
 */
export type Lineage = { readonly baseRevision: number; readonly epoch: number }

/** The mod revision of a value whose commit is in flight. */
export const UNCOMMITTED = -1

export function keyStateOf(
  key: Uint8Array,
  found: Pick<KeyValue, 'value' | 'modRevision' | 'lease'> | undefined,
  revision: number,
): KeyState {
  const { value, modRevision = 0, lease = 0n } = found ?? {}
  return { key, value, modRevision, hasLease: lease !== 0n, revision }
}

type KeyLock = {
  users: number
  commits: number
  readonly streak: Streak
  latest: KeyState | undefined
  /** The pipelined commits in flight, and what the last of them writes. */
  readonly pipeline: Set<Promise<unknown>>
  uncommitted: KeyState | undefined
  /** The end of the queue: its last writer, and the readers behind that. Each resolves when it has released the lock. */
  writer: Promise<void> | undefined
  readers: Set<Promise<void>> | undefined
  /** Runs while it has no users. */
  removal: Timer | undefined
}

/** A pipeline's transactions often end together. Their successors must continue its streak and await its rest. */
const STREAK_KEPT_MS = 2

/** By key in Latin-1. A lock exists only while a transaction uses its key, or briefly longer during a streak. */
export class KeyLocks extends Map<string, KeyLock> {
  /** Grows whenever the locks may have lost some of the writes that a known value follows from. */
  epoch = 0
}

/** One transaction's use of the locks. It must be closed. */
export class LockHolder {
  readonly #all: KeyLocks
  readonly #clock: Clock
  readonly #used = new Map<string, KeyLock>()
  #unlock: (() => void) | undefined
  #restMs = 0

  constructor(all: KeyLocks, clock: Clock) {
    this.#all = all
    this.#clock = clock
  }

  /** Whether it has acquired its locks, or waits for them. */
  isHolding(): boolean {
    return this.#unlock !== undefined
  }

  /** Keeps what other transactions learn about this key from now on. */
  track(name: string): void {
    this.#lockOf(name)
  }

  /** The newest state of the key that this client knows. Another may have changed it. */
  latest(name: string): KeyState | undefined {
    return this.#used.get(name)?.latest
  }

  uncommitted(name: string): KeyState | undefined {
    return this.#used.get(name)?.uncommitted
  }

  /** Whether a commit of these keys should release its locks early. The one that ends a streak must not, so the key rests. */
  shouldPipeline(names: Iterable<string>, commitsPerRest: number): boolean {
    const locks = Array.from(names, (name) => this.#lockOf(name))
    const hasRoom = ({ streak, pipeline }: KeyLock): boolean =>
      streak.limit > commitsPerRest && streak.length + pipeline.size + 1 < commitsPerRest
    return locks.some(({ users, commits }) => users > 1 && commits > 0) && locks.every(hasRoom)
  }

  /** Shows a sent commit's writes to the next transactions, until `settled` resolves, and releases the locks. */
  pipeline(written: ReadonlyMap<string, KeyState>, settled: Promise<unknown>): void {
    for (const [name, state] of written) {
      const lock = this.#lockOf(name)
      const ended: Promise<unknown> = settled.then(() => {
        if (lock.uncommitted === state) lock.uncommitted = undefined
        return lock.pipeline.delete(ended)
      })
      lock.pipeline.add(ended)
      lock.uncommitted = state
    }
    this.release()
  }

  /** Resolves when the pipelined commits on its keys have ended. Undefined if there are none. */
  drained(): Promise<unknown> | undefined {
    const commits: Promise<unknown>[] = []
    for (const { pipeline } of this.#used.values()) commits.push(...pipeline)
    return commits.length === 0 ? undefined : Promise.all(commits)
  }

  /** Grows with each of this client's commits to the key. */
  commitsOf(name: string): number {
    return this.#lockOf(name).commits
  }

  learn(name: string, state: KeyState): void {
    const lock = this.#lockOf(name)
    const { latest } = lock
    if (state.revision < (latest?.revision ?? 0)) return
    const lineage = state.modRevision > 0 && state.modRevision === latest?.modRevision ? latest.lineage : undefined
    lock.latest = lineage === undefined ? state : { ...state, lineage }
  }

  /** A snapshot at this revision or later, with the writes that the locks know, has everything that led to `state`. */
  baseRevisionOf(name: string, state: KeyState): number {
    const latest = this.latest(name)
    const isLatest = state.modRevision > 0 && state.modRevision === latest?.modRevision
    const { lineage } = isLatest ? latest : state
    if (lineage?.epoch === this.#all.epoch) return lineage.baseRevision
    if (state.revision === UNCOMMITTED) return Infinity
    // A missing key may have been deleted just before it was read.
    return state.modRevision === 0 ? state.revision : state.modRevision
  }

  lineageFrom(baseRevision: number): Lineage {
    return { baseRevision, epoch: this.#all.epoch }
  }

  /** After a pipelined commit has failed, on whose values others may have run. */
  endLineages(): void {
    this.#all.epoch++
  }

  /** After a conflict, which does not say what is stale. */
  forget(): void {
    this.endLineages()
    for (const lock of this.#used.values()) {
      lock.latest = undefined
      lock.uncommitted = undefined
      breakStreak(lock.streak)
    }
  }

  /** A key for which other transactions wait rests after at most `commitsPerRest` commits. */
  onCommitted(name: string, latencyMs: number, commitsPerRest: number): void {
    const lock = this.#lockOf(name)
    lock.commits++
    // Its response may overtake those of the pipeline before it.
    if (this.isHolding()) lock.uncommitted = undefined
    const restMs = extendStreak(lock.streak, latencyMs, commitsPerRest, Math.max(1, lock.pipeline.size))
    if (restMs > 0 && lock.users > 1) this.#restMs = restMs
  }

  /** Queues for the locks. Returns undefined if they were free. */
  acquire(shared: Iterable<string>, exclusive: ReadonlySet<string>): Promise<unknown> | undefined {
    // A second request would queue behind the first, which could no longer be released.
    invariant(!this.isHolding(), 'key-locks-requested-once')
    const written = Array.from(exclusive, (name) => this.#lockOf(name))
    const read = [...shared].filter((name) => !exclusive.has(name)).map((name) => this.#lockOf(name))
    const locks = [...written, ...read]
    const ahead = [
      ...locks.flatMap(({ writer }) => writer ?? []),
      ...written.flatMap(({ readers }) => [...(readers ?? [])]),
    ]
    const acquired = ahead.length === 0 ? undefined : Promise.all(ahead)
    const released: Promise<void> = new Promise<unknown>((resolve) => {
      // One that gives up in the queue must not let its successors overtake the holder.
      this.#unlock = () => resolve(acquired)
    }).then(() => {
      for (const lock of locks) {
        if (lock.writer === released) lock.writer = undefined
        lock.readers?.delete(released)
      }
    })
    for (const lock of written) Object.assign(lock, { writer: released, readers: undefined })
    for (const lock of read) (lock.readers ??= new Set()).add(released)
    return acquired
  }

  release(): void {
    const unlock = this.#unlock
    this.#unlock = undefined
    if (unlock !== undefined && this.#restMs > 0) this.#clock.setTimer(this.#restMs, unlock)
    else unlock?.()
  }

  close(): void {
    this.release()
    for (const [name, lock] of this.#used) if (--lock.users === 0) this.#retire(name, lock)
    this.#used.clear()
  }

  #retire(name: string, lock: KeyLock): void {
    const remove = (): void => void this.#all.delete(name)
    if (lock.commits < 2) return remove()
    lock.latest = undefined
    lock.uncommitted = undefined
    lock.removal = this.#clock.setTimer(this.#restMs + STREAK_KEPT_MS, remove)
  }

  #lockOf(name: string): KeyLock {
    const used = this.#used.get(name)
    if (used !== undefined) return used
    const lock = this.#all.get(name) ?? {
      users: 0,
      commits: 0,
      streak: newStreak(),
      latest: undefined,
      pipeline: new Set(),
      uncommitted: undefined,
      writer: undefined,
      readers: undefined,
      removal: undefined,
    }
    lock.removal?.cancel()
    lock.removal = undefined
    lock.users++
    this.#all.set(name, lock)
    this.#used.set(name, lock)
    return lock
  }
}
