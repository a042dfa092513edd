/**
 * Client sessions for exactly-once writes. A request repeated with the same `skein-session` and `skein-seq` gets the
 * first attempt's result instead of running again. Sessions are replicated state, behind `session-cache.ts`.
 *
 * A session starts with its first request. Its id may name the log position at which it was opened
 * (`after-POSITION-…`). If such a session is unknown and one last used after that position has been evicted, the
 * request is rejected, because it may have taken effect. Other unknown sessions count as new.
 *
 * Each result stores a checksum of its request, and a different request with the same number is rejected. Otherwise two
 * clients sharing a session by accident (a cloned VM, a bug) could get acknowledgements for writes that never ran. This
 * is no defence against forgery: session ids are random and secret.
 *
 * Limits: `MAX_SESSIONS`, evicted LRU by log position so that replicas agree; `RESULTS_PER_SESSION` results each.
 * Bodies above `MAX_RESULT_BYTES` are not kept; those above `INLINE_BYTES` get their own record, because every request
 * rewrites the session's. Source: Raft dissertation, section 6.3.
 */
import type { LogIndex, Result, SpaceId } from '../../../platform/base/index.ts'
import {
  concatBytes,
  crc32,
  EMPTY,
  err,
  failure,
  invariant,
  logIndex,
  memoizeRecent,
  ok,
  utf8,
} from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import type { ClientSession, Command, CommandKind, DropResponses } from '../../../protocol/wire/index.ts'
import { isDoKind, SHARD_STEP, positionInSessionId, RESULTS_PER_SESSION } from '../../../protocol/wire/index.ts'
import { numberKey, readU64, recordEnd, recordKey, recordKeySuffix, u64 } from '../metadata-records.ts'
import { allResults, findResult, lastSequenceOf, lastUseOf, withResult, type SessionResult } from './session-record.ts'
import type { Answer } from '../types.ts'

export const MAX_SESSIONS = 10_000
export const MAX_RESULT_BYTES = 16_384

const INLINE_BYTES = 256
/** A response this short has no key or value, and stays as long as its session. */
const TRIVIAL_BYTES = 12
const SESSIONS_PER_PAGE = 100

/**
 * Command kinds to which servers add data, so that a retry through another server has different bytes. Their bodies are
 * excluded from the request checksum.
 */
const SERVER_AMENDED: ReadonlySet<CommandKind> = new Set(['leaseGrant', 'member', 'space', 'auth'])

const seedOf = memoizeRecent(100, (name: CommandKind) => crc32(utf8(name)))

/** A request's fingerprint, to detect a different request reusing a session's sequence number. */
export function fingerprintOf(
  { checksum }: Pick<World, 'checksum'>,
  { kind, body }: Pick<Command, 'kind' | 'body'>,
): number {
  // The feature level picks between these kinds, and it may rise between a request and its retry.
  const name = isDoKind(kind) ? 'do' : kind
  const sent = kind === 'crossShard' ? stepAsSent(body) : body
  return checksum(SERVER_AMENDED.has(kind) ? EMPTY : sent, seedOf(name))
}

/** The feature level also picks the form in which a `prepare` is logged. */
function stepAsSent(body: Uint8Array): Uint8Array {
  const step = SHARD_STEP.decode(body)
  return step.ok && step.value.type === 'preparePartitions'
    ? SHARD_STEP.encode({ ...step.value, type: 'prepare' })
    : body
}

/** The cached result of an earlier attempt, a failure if that result was evicted, or undefined for a new request. */
export function earlierResult(
  reader: EngineReader,
  space: SpaceId,
  session: ClientSession,
  fingerprint: number,
): Result<Answer> | undefined {
  const bytes = reader.get(recordKey(space, 'session', session.id))
  if (bytes === undefined) return checkEvicted(reader, space, session)
  const cached = findResult(bytes, session.sequence)
  if (cached === undefined) return undefined
  if (cached.sequence !== session.sequence) {
    return err(
      failure(
        'session-stale',
        `request ${session.sequence} is older than the ${RESULTS_PER_SESSION} last ones of its session, which begin at ${cached.sequence}`,
      ),
    )
  }
  if (cached.fingerprint !== fingerprint) {
    const message = `request ${session.sequence} of this session differs from its first attempt: another client uses the session`
    return err(failure('session-stale', message))
  }
  const body = cached.body === 'apart' ? reader.get(bodyKey(space, session.id, cached.sequence)) : cached.body
  invariant(cached.body === undefined || body !== undefined, 'session-body', `request ${cached.sequence}`)
  if (body !== undefined) return ok({ body, revision: cached.revision })
  return err(
    failure(
      'session-stale',
      `request ${session.sequence} of this session took effect at revision ${cached.revision}; its response was too large to keep, or too old`,
    ),
  )
}

function checkEvicted(reader: EngineReader, space: SpaceId, session: ClientSession): Result<Answer> | undefined {
  const after = positionInSessionId(session.id)
  const stored = reader.get(recordKey(space, 'sessionForgotten', NOTHING))
  if (after === undefined || stored === undefined) return undefined
  const evictedUpTo = Number(readU64(stored, 0))
  if (evictedUpTo <= after) return undefined
  return err(
    failure(
      'session-stale',
      `this session is unknown, and sessions used up to position ${evictedUpTo} of the log have been forgotten: open a new one`,
    ),
  )
}

const NOTHING = new Uint8Array(0)

/** The first execution of a write in a client session, whose result is cached for retries. */
export type Attempt = {
  readonly session: ClientSession
  /** Fingerprint of the request, to detect reuse of its sequence number. */
  readonly fingerprint: number
  readonly index: LogIndex
  readonly applied: Answer
}

/** Caches a session's result. Beyond `MAX_SESSIONS` it evicts the least recently used session, and returns its id. */
export function cacheResult(
  reader: EngineReader,
  writer: EngineWriter,
  space: SpaceId,
  { session, fingerprint, index, applied }: Attempt,
): Uint8Array | undefined {
  const key = recordKey(space, 'session', session.id)
  const before = reader.get(key)
  const { sequence } = session
  const { revision, body } = applied
  const isStoredSeparately = body.length > INLINE_BYTES && body.length <= MAX_RESULT_BYTES
  const storedBody: SessionResult['body'] = isStoredSeparately
    ? 'apart'
    : body.length <= INLINE_BYTES
      ? body
      : undefined
  if (isStoredSeparately) writer.put(bodyKey(space, session.id, sequence), body)
  const { record, dropped } = withResult(before, index, { sequence, fingerprint, revision, body: storedBody })
  if (dropped !== undefined) removeBody(writer, space, session.id, dropped)
  writer.put(key, record)
  // Update the LRU index. A log entry uses one session, so a log index is a unique key.
  if (before !== undefined) writer.remove(numberKey(space, 'sessionByUse', lastUseOf(before)))
  writer.put(numberKey(space, 'sessionByUse', index), session.id)
  return before === undefined ? evictBeyondLimit(reader, writer, space) : undefined
}

/** The highest sequence number of a session's results, or -1 if it has no record. */
export function highestSequence(reader: EngineReader, space: SpaceId, id: Uint8Array): number {
  const record = reader.get(recordKey(space, 'session', id))
  return record === undefined ? -1 : lastSequenceOf(record)
}

export function countSessions(reader: EngineReader, space: SpaceId): number {
  const stored = reader.get(recordKey(space, 'sessionCount', NOTHING))
  return stored === undefined ? 0 : Number(readU64(stored, 0))
}

/** The result of a membership change has the revision 0, which says nothing about its age. */
function isOldResponse({ body, revision }: SessionResult, beforeRevision: number): boolean {
  const hasData = body === 'apart' || (body !== undefined && body.length > TRIVIAL_BYTES)
  return hasData && revision > 0 && revision < beforeRevision
}

/** Searches one page of sessions for those with responses from before a revision. `next` begins the next page. */
export function findOldResponses(
  reader: EngineReader,
  space: SpaceId,
  beforeRevision: number,
  from: Uint8Array,
): { readonly found: readonly Uint8Array[]; readonly next: Uint8Array | undefined } {
  const found: Uint8Array[] = []
  const cursor = reader.scan(recordKey(space, 'session', from), recordEnd(space, 'session'))
  let isMore = cursor.next()
  for (let count = 0; isMore && count < SESSIONS_PER_PAGE; count++, isMore = cursor.next())
    if (allResults(cursor.value).some((result) => isOldResponse(result, beforeRevision)))
      found.push(recordKeySuffix(cursor.key))
  const next = isMore ? recordKeySuffix(cursor.key) : undefined
  cursor.close()
  return { found, next }
}

/** Drops only the bodies, which may hold deleted values. A retry is still recognised, and never runs again. */
export function dropResponses(
  reader: EngineReader,
  writer: EngineWriter,
  space: SpaceId,
  { beforeRevision, sessions }: DropResponses,
): void {
  for (const id of sessions) {
    const key = recordKey(space, 'session', id)
    const before = reader.get(key)
    if (before === undefined) continue
    let after: Uint8Array | undefined
    for (const result of allResults(before)) {
      const isOld = isOldResponse(result, beforeRevision)
      if (isOld) removeBody(writer, space, id, result)
      after = withResult(after, logIndex(lastUseOf(before)), isOld ? { ...result, body: undefined } : result).record
    }
    writer.remove(key)
    writer.put(key, after ?? before)
  }
}

function bodyKey(space: SpaceId, id: Uint8Array, sequence: number): Uint8Array {
  return recordKey(space, 'sessionBody', concatBytes([id, u64(BigInt(sequence))]))
}

function removeBody(writer: EngineWriter, space: SpaceId, id: Uint8Array, { body, sequence }: SessionResult): void {
  if (body === 'apart') writer.remove(bodyKey(space, id, sequence))
}

function evictBeyondLimit(reader: EngineReader, writer: EngineWriter, space: SpaceId): Uint8Array | undefined {
  const countKey = recordKey(space, 'sessionCount', new Uint8Array(0))
  const stored = reader.get(countKey)
  const count = (stored === undefined ? 0 : Number(readU64(stored, 0))) + 1
  if (count <= MAX_SESSIONS) {
    writer.put(countKey, u64(BigInt(count)))
    return undefined
  }
  const cursor = reader.scan(recordKey(space, 'sessionByUse', new Uint8Array(0)), recordEnd(space, 'sessionByUse'))
  const found = cursor.next()
  invariant(found, 'session-by-use', `${count} sessions are counted and none is listed`)
  const useKey = cursor.key
  const id = cursor.value
  cursor.close()
  const prefix = recordKey(space, 'sessionByUse', NOTHING)
  writer.put(recordKey(space, 'sessionForgotten', NOTHING), useKey.slice(prefix.length))
  writer.remove(useKey)
  const key = recordKey(space, 'session', id)
  const record = reader.get(key)
  invariant(record !== undefined, 'session-by-use', 'a session is listed that has no record')
  for (const result of allResults(record)) removeBody(writer, space, id, result)
  writer.remove(key)
  return id
}
