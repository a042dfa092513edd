/**
 * The replica's records that nearly every log entry changes: deduplication windows, session results and cluster time.
 * Their newest state is in memory, and the engine has it written about once for each checkpoint (`EngineWriter.defer`).
 */
import { EMPTY, type Result, type SpaceId } from '../../../platform/base/index.ts'
import type { ClientSession } from '../../../protocol/wire/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import { readTime, readU64, recordEnd, recordKey, u64, writeTime } from '../metadata-records.ts'
import { createDedupWindows, type DedupWindows } from '../proposals/dedup-window.ts'
import { SessionCache } from '../proposals/session-cache.ts'
import type { Attempt } from '../proposals/sessions.ts'
import type { Answer } from '../types.ts'

export class Bookkeeping {
  /** Which proposals of each server have taken effect. Call `onChanged` in the batch that changes them. */
  readonly windows: DedupWindows = createDedupWindows()
  readonly #space: SpaceId
  readonly #firstWindowKey: Uint8Array
  readonly #sessions: SessionCache
  #timeMs: number
  #savedTimeMs: number

  constructor(reader: EngineReader, space: SpaceId) {
    this.#space = space
    this.#firstWindowKey = recordKey(space, 'window', EMPTY)
    this.#sessions = new SessionCache(reader, space)
    this.#timeMs = this.#savedTimeMs = readTime(reader, space)
    const cursor = reader.scan(this.#firstWindowKey, recordEnd(space, 'window'))
    while (cursor.next()) this.windows.load(readU64(cursor.key, this.#firstWindowKey.length), cursor.value)
    cursor.close()
  }

  /** The highest applied cluster time, or 0 if there is none. */
  get timeMs(): number {
    return this.#timeMs
  }

  setTime(writer: EngineWriter, timeMs: number): void {
    this.#timeMs = timeMs
    this.onChanged(writer)
  }

  /** The cached result of an earlier attempt, a failure if that result was evicted, or undefined for a new request. */
  earlierResult(session: ClientSession, fingerprint: number): Result<Answer> | undefined {
    return this.#sessions.earlierResult(session, fingerprint)
  }

  cacheResult(writer: EngineWriter, attempt: Attempt): void {
    this.#sessions.add(writer, attempt)
    this.onChanged(writer)
  }

  onChanged(writer: EngineWriter): void {
    writer.defer(this.#firstWindowKey, this.#save)
  }

  readonly #save = (writer: EngineWriter): void => {
    for (const { server, bytes } of this.windows.takeChanged())
      writer.put(recordKey(this.#space, 'window', u64(server)), bytes)
    this.#sessions.save(writer)
    if (this.#timeMs !== this.#savedTimeMs) writeTime(writer, this.#space, this.#timeMs)
    this.#savedTimeMs = this.#timeMs
  }
}
