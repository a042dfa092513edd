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
import type { Cipher, ListRange, Stored, Target } from '../backup/index.ts'
import { sleep } from './waits.ts'

/** A target whose own retries are short, and whose create-if-absent is never emulated. */
export type ArchiveTarget = {
  /** Its name in messages. */
  readonly location: string
  readonly target: Target
  readonly cipher: Cipher | undefined
  /** Whether the target may lack conditional writes, because no two servers use it at once. */
  readonly isSingleWriter: boolean
  /** Whether the server's data directory is ephemeral. */
  readonly isOnlyDisk?: boolean
  /** The hosting platform's name for this application. */
  readonly platformDeployment?: string | undefined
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
/** A hung upload is sent again after this time, which doubles with each attempt. */
const UPLOAD_TIMEOUT = { baseMs: 10_000, bytesPerMs: 100 } as const
const TRANSIENT_FOR_MS = 30_000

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

  /** `isUrgent` repeats the request if it hangs. Use it only for small files. */
  async get(name: string, isUrgent: boolean = false): Promise<Uint8Array | undefined> {
    const stored = await this.getPlain(name, isUrgent)
    if (stored === undefined) return undefined
    const plain = this.of.cipher?.open(name, stored) ?? stored
    // Unlike a Buffer's, a plain array's `slice` copies, which decoders rely on.
    const content = new Uint8Array(plain.buffer, plain.byteOffset, plain.length).subarray(HEADER_BYTES)
    if (plain.length < HEADER_BYTES || readU32(plain, 1) !== this.checksumOf(name, content))
      this.damaged(name, 'fails its checksum')
    if (plain[0] !== FORMAT) refuse('data-newer', `${this.of.location}/${name} has the format ${plain[0]}`)
    return content
  }

  async getExisting(name: string): Promise<Uint8Array> {
    return (await this.get(name)) ?? this.damaged(name, 'is missing')
  }

  /** With `new`, it resolves with false if the name exists, which may be by an earlier attempt of this call. */
  async put(name: string, content: Uint8Array, only?: 'new'): Promise<boolean> {
    const header = Uint8Array.of(FORMAT, 0, 0, 0, 0)
    writeU32(header, 1, this.checksumOf(name, content))
    const plain = concatBytes([header, content])
    return this.putPlain(name, this.of.cipher?.seal(name, plain) ?? plain, only)
  }

  async getPlain(name: string, isUrgent: boolean = false): Promise<Uint8Array | undefined> {
    return this.#request('get', isUrgent ? UPLOAD_TIMEOUT.baseMs : Infinity, async () => {
      const stored = await this.of.target.get(name)
      // A file system without hard links reserves a name with an empty file.
      return stored?.length === 0 ? refuse('contended', `${this.of.location}/${name} is empty`) : stored
    })
  }

  async putPlain(name: string, bytes: Uint8Array, only?: 'new'): Promise<boolean> {
    const { target, isSingleWriter } = this.of
    // This finds a second writer, unless the two race.
    if (only === 'new' && isSingleWriter && (await this.getPlain(name, true)) !== undefined) return false
    const timeoutMs = UPLOAD_TIMEOUT.baseMs + bytes.length / UPLOAD_TIMEOUT.bytesPerMs
    return this.#request('put', timeoutMs, async () => {
      this.counts.sentBytes += bytes.length
      return target.put(name, bytes, isSingleWriter ? undefined : only)
    })
  }

  /** In the order of their names. */
  async list(prefix: string, range: ListRange = {}): Promise<readonly Stored[]> {
    return this.#request('list', Infinity, async () => this.of.target.list(prefix, range))
  }

  async delete(name: string): Promise<void> {
    return this.#request('delete', Infinity, async () => this.of.target.delete(name))
  }

  /** Deletes what a crash has left of files that were being written to a directory. */
  async removeUnfinished(folders: readonly string[]): Promise<void> {
    const { removeUnfinished } = this.of.target
    if (removeUnfinished !== undefined)
      await this.#request('list', Infinity, async () => removeUnfinished(() => true, folders))
  }

  async hasConditionalWrites(): Promise<boolean> {
    return this.#request('put', Infinity, async () => (await this.of.target.hasConditionalWrites?.()) ?? true)
  }

  damaged(name: string, why: string): never {
    const hint =
      '`skein backup list` shows the ranges of the archive, and `skein restore --at` restores an earlier moment.'
    return refuse('backup-damaged', `${this.of.location}/${name} ${why}`, hint)
  }

  async #request<T>(method: Method, timeoutMs: number, send: () => Promise<T>): Promise<T> {
    const { clock, random } = this.world
    let failingSinceMs: number | undefined
    for (let failures = 0, limitMs = timeoutMs; ; failures++) {
      this.throwIfClosed()
      this.counts[method]++
      const outcome = await this.#attempt(limitMs, send)
      this.throwIfClosed()
      if (!(outcome instanceof SkeinError)) {
        this.#policy.onSuccess?.(method)
        return outcome.value
      }
      this.counts.failed++
      failingSinceMs ??= clock.monotonicMs()
      if (!this.#policy.shouldRetry(outcome, clock.monotonicMs() - failingSinceMs, method)) throw outcome
      if (outcome.code === 'timed-out') limitMs *= 2
      await sleep(this.world, jitteredBackoffMs(BACKOFF, failures, random.fraction()))
    }
  }

  /** A target does its own I/O, so its outcome goes through the World, which drops it after a stop or a failure. */
  async #attempt<T>(limitMs: number, send: () => Promise<T>): Promise<{ readonly value: T } | SkeinError> {
    const { world } = this
    return new Promise((resolve) => {
      const onTimeout = (): void =>
        resolve(new SkeinError(failure('timed-out', `${this.of.location} has not answered a request in time`)))
      const timer = limitMs === Infinity ? undefined : world.clock.setTimer(limitMs, onTimeout)
      const finish = (outcome: { readonly value: T } | SkeinError): void =>
        world.endOfTurn(() => {
          timer?.cancel()
          resolve(outcome)
        })
      const asFailure = (error: unknown): SkeinError =>
        error instanceof SkeinError
          ? error
          : new SkeinError(failure('unreachable', `cannot use ${this.of.location}: ${messageOf(error)}`))
      send().then(
        (value) => finish({ value }),
        (error: unknown) => finish(asFailure(error)),
      )
    })
  }
}
