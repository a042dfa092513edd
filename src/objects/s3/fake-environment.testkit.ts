/** In-memory dependencies of the S3 service, with fault injection: metadata space, disks, clock and users. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { concatBytes, crc32, EMPTY, err, failure, latin1, ok } from '../../platform/base/index.ts'
import type { Failure, Result } from '../../platform/base/index.ts'
import type { Blobs, WrittenBlob } from '../../storage/blobs/index.ts'
import { putOp } from '../metadata/index.ts'
import type { TxnRequest } from '../../protocol/etcd/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { S3Users } from './authorization.ts'
import { type Fate, MemorySpace } from './memory-space.testkit.ts'
import type { Store } from './store.ts'

export const DAY_MS = 86_400_000
/** Tests begin at noon of Thursday, 1 January 2026. */
export const NOON_MS: number = Date.UTC(2026, 0, 1, 12)
const MAX_OPERATIONS = 128
const MAX_READ_LIMIT = 1_100
const MAX_WAIT_MS = 15_000

export class FakeEnvironment {
  readonly space: MemorySpace
  readonly world: World
  readonly store: Store
  readonly blobs: Blobs
  readonly fileUsers: S3Users
  /** The monotonic time, and the wall clock's offset from it. */
  nowMs = 0
  offsetMs: number = NOON_MS
  /** User names, numbered from 1. Undefined if auth is disabled. */
  users: (string | undefined)[] | undefined
  /** The users that this server has after a read barrier, if it lags. */
  leadersUsers: FakeEnvironment['users']
  /** Injected failures for creating the space, user lookups, and feature level checks. */
  readonly failures: Partial<Record<'prepare' | 'learn' | 'number', Failure>> = {}
  /** The lowest revision that a read may use without missing an acknowledged write. */
  leastRevision = 0
  /** The injected disk fault. */
  disks: 'well' | 'unreadable' | 'full' | 'gone' = 'well'
  /** Called before each metadata request. Decides whether the request or its response is lost. */
  onRequest: () => Fate | void = () => {}
  /** Called with the key of each record that a read returns. */
  onRecord: (key: string) => void = () => {}
  readonly #contents: Map<string, Uint8Array>
  readonly #turns: (() => void)[] = []
  readonly #timers = new Set<{ readonly atMs: number; readonly run: () => void }>()
  readonly #readings = new Set<object>()
  readonly #writings = new Set<object>()
  readonly #drawn: { count: number }

  constructor(from?: FakeEnvironment, space: MemorySpace = from?.space.copy() ?? new MemorySpace()) {
    this.space = space
    this.#contents = from === undefined ? new Map() : space === from.space ? from.#contents : new Map(from.#contents)
    this.#drawn = from === undefined ? { count: 0 } : from.#drawn
    this.nowMs = from?.nowMs ?? 0
    this.users = from?.users?.slice()
    this.world = this.#world()
    this.store = this.#store()
    this.blobs = this.#blobs()
    this.fileUsers = this.#users()
  }

  /** The number of pending timers. */
  get timers(): number {
    return this.#timers.size
  }

  /** The number of blob writes still open. */
  get unfinished(): number {
    return this.#writings.size
  }

  get readings(): number {
    return this.#readings.size
  }

  settle(): void {
    for (this.space.settle(); this.#turns.length > 0; this.space.settle()) this.#turns.shift()?.()
  }

  /** Advances the clock and fires due timers. */
  pass(ms: number): void {
    const endMs = this.nowMs + ms
    for (this.settle(); ; this.settle()) {
      const [next] = [...this.#timers].filter(({ atMs }) => atMs <= endMs).sort((a, b) => a.atMs - b.atMs)
      if (next === undefined) break
      this.#timers.delete(next)
      this.nowMs = Math.max(this.nowMs, next.atMs)
      next.run()
    }
    this.nowMs = Math.max(this.nowMs, endMs)
  }

  /** Writes a raw record, to simulate corruption or another release. */
  plant(key: Uint8Array, value: Uint8Array): void {
    this.space.store.commit({ compare: [], success: [putOp(key, value)], failure: [] }, { untilMs: 0 }, () => {})
    this.space.settle()
  }

  readonly later = (run: () => void): void => void this.#turns.push(run)

  unless(what: keyof FakeEnvironment['failures']): Result<void> {
    const trouble = this.failures[what]
    return trouble === undefined ? ok() : err(trouble)
  }

  #world(): World {
    const setTimer = (ms: number, run: () => void) => {
      const timer = { atMs: this.nowMs + ms, run }
      this.#timers.add(timer)
      return { cancel: () => void this.#timers.delete(timer) }
    }
    const draw = (length: number): Uint8Array =>
      Uint8Array.from(
        createHash('sha256')
          .update(`${this.#drawn.count++}`)
          .digest()
          .subarray(0, length),
      )
    return {
      clock: { monotonicMs: () => this.nowMs, wallMs: () => this.offsetMs + this.nowMs, setTimer },
      random: { bytes: draw, fraction: () => 0.5 },
      endOfTurn: this.later,
      diagnostics: { log() {} },
      checksum: crc32,
      hasher: (name: string) => createHash(name),
    } as unknown as World
  }

  #store(): Store {
    const { space } = this
    const put = (untilMs: number, count: number, question: () => void): void => {
      assert.ok(untilMs > this.nowMs && untilMs <= this.nowMs + MAX_WAIT_MS, `a question waits until ${untilMs}`)
      assert.ok(count <= MAX_OPERATIONS, `a transaction has ${count} operations`)
      this.later(() => {
        const fate = this.onRequest() ?? 'answered'
        question()
        space.step(0, fate)
      })
    }
    return {
      revision: space.store.revision,
      read: (ranges, untilMs, done) =>
        put(untilMs, ranges.length, () =>
          space.store.read(ranges, untilMs, (read) => {
            for (const { revision, limit } of ranges)
              assert.ok(
                (revision === 0 || revision >= this.leastRevision) && limit <= MAX_READ_LIMIT,
                `${limit} at ${revision}`,
              )
            for (const { kvs } of read.ok ? read.value : []) for (const { key } of kvs) this.onRecord(latin1(key))
            done(read)
          }),
        ),
      commit: (request, options, done) =>
        put(options.untilMs, sizeOf(request), () => space.store.commit(request, options, done)),
    }
  }

  /** The fake disks apply backpressure: they accept one write per turn. */
  #blobs(): Blobs {
    const { space } = this
    const keep = (blob: WrittenBlob, bytes: Uint8Array): WrittenBlob => (this.#contents.set(blob.id, bytes), blob)
    return {
      abandon: space.blobs.abandon,
      ensureReplicated: (blob, done) =>
        space.blobs.ensureReplicated(blob, (again) => done(again && keep(again, this.#contents.get(blob.id) ?? EMPTY))),
      begin: ({ onRoom, onFailure }) => {
        const pieces: Uint8Array[] = []
        let written: WrittenBlob | undefined
        const refusal = { full: FULL, gone: GONE, well: undefined, unreadable: undefined }[this.disks]
        if (refusal !== undefined) this.later(() => onFailure(refusal))
        else this.#writings.add(pieces)
        return {
          waitingBytes: 0,
          write: (bytes) => {
            pieces.push(bytes)
            if (refusal === undefined) this.later(onRoom)
            return false
          },
          finish: (done) => {
            const bytes = concatBytes(pieces)
            this.#writings.delete(pieces)
            if (refusal === undefined) this.later(() => done((written = keep(space.blob(bytes.length), bytes))))
          },
          drop: () => {
            this.#writings.delete(pieces)
            // In a real cluster, an uncommitted blob expires with its lease some minutes later.
            if (written !== undefined) space.blobs.abandon(written)
          },
        }
      },
      read: ({ id }, from, to) => {
        let left = this.#contents.get(id)?.subarray(from, to) ?? assert.fail('the blob does not exist')
        const pieceBytes = Math.ceil(left.length / 2)
        const close = (): void => void this.#readings.delete(reading)
        const reading: ReturnType<Blobs['read']> = {
          close,
          next: (done) => {
            const piece = left.subarray(0, pieceBytes)
            left = left.subarray(pieceBytes)
            if (piece.length === 0 || this.disks === 'unreadable') close()
            this.later(() => done(this.disks === 'unreadable' ? err(GONE) : ok(piece)))
          },
        }
        this.#readings.add(reading)
        return reading
      },
    }
  }

  /** The caller is the `user` metadata entry. `root` and `admin` have all permissions. */
  #users(): S3Users {
    const isRoot = (name: string | undefined): boolean => name === 'root' || name === 'admin'
    const nameOf = (number: number): string | undefined => this.users?.[number - 1]
    const numberOf = (name: string): number | undefined => (this.users?.indexOf(name) ?? -1) + 1 || undefined
    return {
      learn: (_untilMs, done) => done(this.unless('learn')),
      catchUp: (_untilMs, done) => {
        this.users = this.leadersUsers ?? this.users
        done(this.unless('learn'))
      },
      isAuthEnabled: () => this.users !== undefined,
      callerOf: ({ metadata }) => {
        const name = metadata.get('user') ?? 'root'
        return this.users && { name, isRoot: isRoot(name) }
      },
      statusOf: (number) => {
        if (number > (this.users?.length ?? 0)) return 'later'
        return nameOf(number) === undefined ? 'gone' : isRoot(nameOf(number)) ? 'root' : 'user'
      },
      nameOf,
      numberOf,
      identity: () => undefined,
      number: (name, _untilMs, done) => {
        const [number, reason] = [numberOf(name), this.failures.number]
        done(number === undefined || reason !== undefined ? err(reason ?? NO_USER) : ok(number))
      },
    }
  }
}

const FULL = failure('disk-full', 'the disk is full')
const GONE = failure('unreachable', 'the disk is gone')
const NO_USER = failure('invalid-request', 'there is no such user')

/** Returns a transaction's operation count. Like the real space, rejects one that writes a key twice. */
function sizeOf({ compare, success, failure: otherwise }: TxnRequest): number {
  const written = success.flatMap((one) => (one.type === 'put' ? [latin1(one.put.key)] : []))
  const deleted = success.flatMap((one) => (one.type === 'deleteRange' ? [latin1(one.deleteRange.key)] : []))
  for (const [at, key] of written.entries()) assert.ok(written.indexOf(key) === at && !deleted.includes(key), key)
  return Math.max(compare.length, success.length, otherwise.length)
}
