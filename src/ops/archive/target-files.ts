/** The requests of an archive to its target, with checksums, encryption, retries and counters. */
import {
  concatBytes,
  failure,
  jitteredBackoffMs,
  messageOf,
  readU32,
  refuse,
  SkeinError,
  utf8,
  writeU32,
} from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { TargetAttempt, Cipher, ListRange, Stored, Target } from '../backup/index.ts'
import { sleep, Wakeup } from './waits.ts'

/** A target that leaves retries to its caller, and whose create-if-absent is never emulated. */
export type ArchiveTarget = {
  /** Its name in messages. */
  readonly location: string
  readonly target: Target
  readonly cipher: Cipher | undefined
  /** Whether the target may lack conditional writes, because no two servers use it at once. */
  readonly isSingleWriter: boolean
  /** Whether the server's data directory is ephemeral. */
  readonly isOnlyDisk?: boolean
  /** The hosting platform's globally unique name for this application. */
  readonly platformDeployment?: string | undefined
  /** For a command that writes the archive in the place of its deployment. */
  readonly keepsReservation?: boolean
}

export type Method = 'get' | 'put' | 'list' | 'delete'

export type RetryPolicy = {
  /** Whether to repeat a request that has been failing for so long. */
  readonly shouldRetry: (error: SkeinError, failingMs: number, method: Method) => boolean
  readonly onSuccess?: (method: Method) => void
}

export type RequestCounts = Record<Method | 'failed' | 'sentBytes', number>

/** A file starts with its format, and the CRC-32 of its name and content. */
const FORMAT = 1
const HEADER_BYTES = 5
/** A writer that pauses for longer would be taken for dead, although the target works again. */
const BACKOFF = { firstMs: 100, longestMs: 2_000 } as const
/**
 * A request without progress is sent again after this time, which doubles with each attempt. The first repetition fits
 * into a lease, and into the wait of a stop. A hung mount resumes its calls by itself, so repeating them gains little.
 */
const STALL_MS = { bucket: 2_000, directory: 10_000 } as const
const MAX_DOUBLINGS = 3
/** Socket buffers hide an upload's progress, so it also gets the time of a slow link. */
const UPLOAD_BYTES_PER_MS = 100
const TRANSIENT_FOR_MS = 30_000
const READS_OF_DAMAGE = 8

/** For a command or a start, which fail if the target stays down. */
export const RETRY_TRANSIENT: RetryPolicy = {
  shouldRetry: ({ retryable, code }, failingMs) => (retryable || code === 'timed-out') && failingMs < TRANSIENT_FOR_MS,
}

export class TargetFiles {
  readonly counts: RequestCounts = { get: 0, put: 0, list: 0, delete: 0, failed: 0, sentBytes: 0 }
  readonly world: World
  readonly of: ArchiveTarget
  readonly #policy: RetryPolicy
  #isClosed = false

  constructor(world: World, target: ArchiveTarget, policy: RetryPolicy = RETRY_TRANSIENT) {
    this.world = world
    this.of = target
    this.#policy = policy
  }

  /** No request starts afterwards, and those in flight reject. */
  close(): void {
    this.#isClosed = true
  }

  throwIfClosed(): void {
    if (this.#isClosed) refuse('stopping', 'the archive is closed')
  }

  checksumOf(name: string, content: Uint8Array): number {
    return this.world.checksum(content, this.world.checksum(utf8(name)))
  }

  get isDirectory(): boolean {
    return this.of.target.device !== undefined
  }

  async get(name: string): Promise<Uint8Array | undefined> {
    const stored = await this.getPlain(name)
    if (stored === undefined) return undefined
    const plain = this.of.cipher?.open(name, stored) ?? stored
    // Unlike a Buffer's, a plain array's `slice` copies, which decoders rely on.
    const content = new Uint8Array(plain.buffer, plain.byteOffset, plain.length).subarray(HEADER_BYTES)
    if (plain.length < HEADER_BYTES || readU32(plain, 1) !== this.checksumOf(name, content))
      this.damaged(name, 'fails its checksum')
    if (plain[0] !== FORMAT) refuse('data-newer', `${this.of.location}/${name} has the format ${plain[0]}`)
    return content
  }

  /** Only a listing proves that a file is lost: a cache may remember a 404 from before its upload. */
  async getExisting(name: string): Promise<Uint8Array> {
    const { clock, random } = this.world
    const startMs = clock.monotonicMs()
    for (let failures = 0; ; failures++) {
      const content = await this.get(name)
      if (content !== undefined) return content
      if (!(await this.isListed(name))) this.damaged(name, 'is missing')
      const stale = new SkeinError(failure('unreachable', `${this.of.location}/${name} is listed, but not found`))
      if (!this.#policy.shouldRetry(stale, clock.monotonicMs() - startMs, 'get')) throw stale
      await sleep(this.world, jitteredBackoffMs(BACKOFF, failures, random.fraction()))
    }
  }

  async isListed(name: string): Promise<boolean> {
    const justBefore = `${name.slice(0, -1)}${String.fromCharCode(name.charCodeAt(name.length - 1) - 1)}~`
    const [first] = await this.list(name.slice(0, name.lastIndexOf('/') + 1), { after: justBefore, limit: 1 })
    return first?.name === name
  }

  /** With `new`, it resolves with false if the name exists, which may be by an earlier attempt of this call. */
  async put(name: string, content: Uint8Array, only?: 'new'): Promise<boolean> {
    const header = Uint8Array.of(FORMAT, 0, 0, 0, 0)
    writeU32(header, 1, this.checksumOf(name, content))
    const plain = concatBytes([header, content])
    return this.putPlain(name, this.of.cipher?.seal(name, plain) ?? plain, only)
  }

  /**
   * An I/O error or an empty file is damage only if it stays: a soft NFS mount reports a timeout as EIO, and a file
   * system without hard links reserves a name with an empty file.
   */
  async getPlain(name: string): Promise<Uint8Array | undefined> {
    for (let failures = 0; ; failures++) {
      const isLast = failures === READS_OF_DAMAGE - 1
      try {
        const stored = await this.#request('get', 0, async (attempt) => this.of.target.get(name, attempt))
        if (stored?.length !== 0 || isLast) return stored
      } catch (error) {
        if (!(error instanceof SkeinError) || error.code !== 'backup-damaged' || isLast) throw error
      }
      await sleep(this.world, jitteredBackoffMs(BACKOFF, failures, this.world.random.fraction()))
    }
  }

  async putPlain(name: string, bytes: Uint8Array, only?: 'new'): Promise<boolean> {
    const { target, isSingleWriter } = this.of
    // This finds a second writer, unless the two race.
    if (only === 'new' && isSingleWriter && (await this.getPlain(name)) !== undefined) return false
    return this.#request('put', bytes.length / UPLOAD_BYTES_PER_MS, async (attempt) => {
      this.counts.sentBytes += bytes.length
      return target.put(name, bytes, isSingleWriter ? undefined : only, attempt)
    })
  }

  /** In the order of their names. */
  async list(prefix: string, range: ListRange = {}): Promise<readonly Stored[]> {
    return this.#request('list', 0, async (attempt) => this.of.target.list(prefix, range, attempt))
  }

  async delete(name: string): Promise<void> {
    return this.#request('delete', 0, async (attempt) => this.of.target.delete(name, attempt))
  }

  /** Deletes what a crash has left of files that were being written to a directory. */
  async removeUnfinished(folders: readonly string[]): Promise<void> {
    const { removeUnfinished } = this.of.target
    if (removeUnfinished !== undefined)
      await this.#request('list', Infinity, async () => removeUnfinished(() => true, folders))
  }

  async hasConditionalWrites(): Promise<boolean> {
    return this.#request('put', 0, async (attempt) => (await this.of.target.hasConditionalWrites?.(attempt)) ?? true)
  }

  /** Undefined for a bucket. */
  async device(): Promise<number | undefined> {
    const { device } = this.of.target
    return device && this.#request('get', 0, device)
  }

  damaged(name: string, why: string): never {
    const hint =
      '`skein backup list` shows the ranges of the archive, and `skein restore --at` restores an earlier moment.'
    return refuse('backup-damaged', `${this.of.location}/${name} ${why}`, hint)
  }

  /**
   * The only place that retries. `extraMs` is added to the time that an attempt may stall. The first stalled attempt
   * stays in the race (a hedged request), because the target may only be slow.
   */
  async #request<T>(method: Method, extraMs: number, send: (attempt: TargetAttempt) => Promise<T>): Promise<T> {
    const { clock, random } = this.world
    const firstMs = this.isDirectory ? STALL_MS.directory : STALL_MS.bucket
    const changes = new Wakeup(this.world)
    let failingSinceMs: number | undefined
    let [current, slow]: (Flight<T> | undefined)[] = []
    const success = (): Success<T> | undefined => slow?.success ?? current?.success
    try {
      for (let failures = 0, stalls = 0; success() === undefined; failures++) {
        this.throwIfClosed()
        this.counts[method]++
        const flight = (current = this.#launch(send, stalls > 0, changes))
        const limitMs = (firstMs + extraMs) * 2 ** Math.min(stalls, MAX_DOUBLINGS)
        const leftMs = (): number => flight.progressMs + limitMs - clock.monotonicMs()
        while (success() === undefined && flight.error === undefined && leftMs() > 0) await changes.wait(leftMs())
        this.throwIfClosed()
        if (success() !== undefined) break
        if (flight.error === undefined) {
          stalls++
          if (slow === undefined || slow.error !== undefined) slow = flight
          else flight.abort()
        }
        const error =
          flight.error ?? new SkeinError(failure('timed-out', `${this.of.location} has not answered a request in time`))
        this.counts.failed++
        failingSinceMs ??= clock.monotonicMs()
        if (!this.#policy.shouldRetry(error, clock.monotonicMs() - failingSinceMs, method)) throw error
        await changes.until(() => success() !== undefined, jitteredBackoffMs(BACKOFF, failures, random.fraction()))
      }
    } finally {
      current?.abort()
      slow?.abort()
    }
    this.throwIfClosed()
    this.#policy.onSuccess?.(method)
    return (success() as Success<T>).value
  }

  /** A target does its own I/O, so its outcome goes through the World, which drops it after a stop or a failure. */
  #launch<T>(send: (attempt: TargetAttempt) => Promise<T>, followsStall: boolean, changes: Wakeup): Flight<T> {
    const { world } = this
    const giveUp = new AbortController()
    const flight: Flight<T> = {
      progressMs: world.clock.monotonicMs(),
      abort: () => (flight.success ?? flight.error) === undefined && giveUp.abort(),
    }
    const finish = (outcome: Pick<Flight<T>, 'success' | 'error'>): void =>
      world.endOfTurn(() => {
        Object.assign(flight, outcome)
        changes.notify()
      })
    const asFailure = (error: unknown): SkeinError =>
      error instanceof SkeinError
        ? error
        : new SkeinError(failure('unreachable', `cannot use ${this.of.location}: ${messageOf(error)}`))
    const onProgress = (): void => void (flight.progressMs = world.clock.monotonicMs())
    send({ signal: giveUp.signal, onProgress, followsStall }).then(
      (value) => finish({ success: { value } }),
      (error: unknown) => finish({ error: asFailure(error) }),
    )
    return flight
  }
}

type Success<T> = { readonly value: T }
/** One attempt of a request. */
type Flight<T> = { progressMs: number; success?: Success<T>; error?: SkeinError; readonly abort: () => unknown }
