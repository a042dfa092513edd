/** The client's side of a backup session (protocol/wire/backup-session.ts): one strong space's part in an instant. */
import { failure, refuse, SkeinError } from '../platform/base/index.ts'
import type { Clock, Timer } from '../platform/world/index.ts'
import { BACKUP_SESSION_REQUEST, BACKUP_STEP } from '../protocol/wire/index.ts'
import type { InstantSource } from './base/instant.ts'
import type { CallOptions } from './rpc/index.ts'

/** A snapshot stream on which the client can send further requests. */
export type SessionStream = AsyncIterator<{ readonly bytes: Uint8Array; readonly remainingBytes: number }> & {
  send(message: Uint8Array): void
}

/** A third of the time after which the server closes a silent session. */
const KEEP_ALIVE_MS = 10_000
const STEP_TIMEOUT_MS = 5_000

const requestOf = (step: keyof typeof BACKUP_STEP): Uint8Array =>
  BACKUP_SESSION_REQUEST.encode({ step: BACKUP_STEP[step] })

/** After a failure, the next `read` opens another stream. */
export class BackupSession implements InstantSource {
  /** The revision that the latest `read` has captured. */
  revision = 0
  readonly #clock: Clock
  readonly #open: (firstRequest: Uint8Array) => SessionStream
  #stream: SessionStream | undefined
  #keepAlive: Timer | undefined

  constructor(clock: Clock, open: (firstRequest: Uint8Array) => SessionStream) {
    this.#clock = clock
    this.#open = open
  }

  async read(options: CallOptions): Promise<number> {
    if (this.#stream === undefined) this.#start()
    else this.#stream.send(requestOf('capture'))
    this.revision = await this.#response(options)
    return this.revision
  }

  async hold(options: CallOptions): Promise<() => Promise<void>> {
    const stream = this.#stream
    stream?.send(requestOf('hold'))
    await this.#response(options)
    return async () => Promise.resolve(stream?.send(requestOf('release')))
  }

  /** Streams the backup that the latest `read` has captured, and closes the session. */
  async *chunks(): AsyncGenerator<Uint8Array> {
    const stream = this.#current()
    this.#keepAlive?.cancel()
    stream.send(requestOf('send'))
    try {
      for (let next = await stream.next(); next.done !== true; next = await stream.next()) yield next.value.bytes
    } finally {
      this.close()
    }
  }

  close(): void {
    this.#keepAlive?.cancel()
    void this.#stream?.return?.()
    this.#stream = undefined
  }

  #current(): SessionStream {
    return this.#stream ?? refuse('connection-lost', 'the backup session is closed')
  }

  #start(): void {
    const stream = this.#open(requestOf('capture'))
    const keepAlive = (): void => {
      this.#keepAlive = this.#clock.setTimer(KEEP_ALIVE_MS, () => {
        stream.send(requestOf('keepAlive'))
        keepAlive()
      })
    }
    this.#stream = stream
    keepAlive()
  }

  async #response({ timeoutMs = STEP_TIMEOUT_MS }: CallOptions): Promise<number> {
    let timer: Timer | undefined
    const timeout = new Promise<never>((_resolve, reject) => {
      const late = failure('timed-out', `the space did not confirm its revision within ${Math.round(timeoutMs)} ms`)
      timer = this.#clock.setTimer(timeoutMs, () => reject(new SkeinError(late)))
    })
    try {
      const next = await Promise.race([this.#current().next(), timeout])
      if (next.done === true || next.value.bytes.length > 0)
        refuse('protocol-error', 'the server has not confirmed the revision of a backup session')
      return next.value.remainingBytes
    } catch (error) {
      this.close()
      throw error
    } finally {
      timer?.cancel()
    }
  }
}
