/**
 * A write-back cache over the session records of `sessions.ts`, for the usual request: the next one of a known session.
 * `save` leaves the same records as storing each result at once, so replicas need not save at the same index.
 *
 * The engine must call `save` before any access to those records. Every other case relies on that, and uses them directly.
 */
import type { Result, SpaceId } from '../../../platform/base/index.ts'
import { invariant, labChecksEnabled, latin1 } from '../../../platform/base/index.ts'
import { RESULTS_PER_SESSION, type ClientSession } from '../../../protocol/wire/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import type { Answer } from '../types.ts'
import { cacheResult, earlierResult, highestSequence, type Attempt } from './sessions.ts'

/** With `RESULTS_PER_SESSION`, these bound the unsaved bodies to 4 MiB. */
const MAX_CACHED_SESSIONS = 256
const MAX_UNSAVED_BODY_BYTES = 1_024

type CachedSession = {
  readonly id: Uint8Array
  /** No result has a higher sequence number, saved or not. */
  highest: number
  /** In ascending order. */
  readonly unsaved: Attempt[]
}

export class SessionCache {
  readonly #reader: EngineReader
  readonly #space: SpaceId
  /** Only sessions that have a record. The least recently stored comes first. */
  readonly #sessions = new Map<string, CachedSession>()
  readonly #dirty = new Set<CachedSession>()

  constructor(reader: EngineReader, space: SpaceId) {
    this.#reader = reader
    this.#space = space
  }

  earlierResult(session: ClientSession, fingerprint: number): Result<Answer> | undefined {
    const cached = this.#sessions.get(latin1(session.id))
    const isNext = cached !== undefined && session.sequence > cached.highest
    return isNext ? undefined : earlierResult(this.#reader, this.#space, session, fingerprint)
  }

  add(writer: EngineWriter, attempt: Attempt): void {
    const { id, sequence } = attempt.session
    const cached = this.#sessions.get(latin1(id))
    const isSmall = attempt.applied.body.length <= MAX_UNSAVED_BODY_BYTES
    if (cached === undefined || sequence <= cached.highest || !isSmall) return this.#store(writer, attempt)
    cached.highest = sequence
    cached.unsaved.push({ ...attempt, session: { id: cached.id, sequence } })
    // Storing the others will evict this result anyway.
    if (cached.unsaved.length > RESULTS_PER_SESSION) cached.unsaved.shift()
    this.#dirty.add(cached)
    return undefined
  }

  save(writer: EngineWriter): void {
    for (const cached of this.#dirty) {
      this.#dirty.delete(cached)
      // Lab check: a session without a record would count as a new one, and replicas would evict at different times.
      if (labChecksEnabled()) invariant(this.#highestSaved(cached) >= 0, 'cached-session-has-record')
      for (const attempt of cached.unsaved.splice(0)) cacheResult(this.#reader, writer, this.#space, attempt)
      if (labChecksEnabled()) invariant(this.#highestSaved(cached) === cached.highest, 'session-cache-current')
    }
  }

  #store(writer: EngineWriter, attempt: Attempt): void {
    const { id } = attempt.session
    const evicted = cacheResult(this.#reader, writer, this.#space, attempt)
    invariant(this.#dirty.size === 0, 'sessions-saved-before-access')
    if (evicted !== undefined) this.#sessions.delete(latin1(evicted))
    this.#sessions.delete(latin1(id))
    if (this.#sessions.size >= MAX_CACHED_SESSIONS) this.#sessions.delete(this.#sessions.keys().next().value ?? '')
    // A copy, because a view would retain the whole log entry.
    this.#sessions.set(latin1(id), { id: Uint8Array.from(id), highest: this.#highestSaved({ id }), unsaved: [] })
  }

  #highestSaved({ id }: Pick<CachedSession, 'id'>): number {
    return highestSequence(this.#reader, this.#space, id)
  }
}
