/**
 * Client sessions. A client that numbers its requests (`skein-session`, `skein-seq`) gets the first attempt's answer if
 * it repeats one, and the request does not take effect twice. Sessions are replicated state, and only the engine stores
 * them.
 *
 * A session begins with its first request. Its id may tell the position of the log at which it was opened
 * (`after-POSITION-…`). If such a session is unknown, and a session that was last used after that position has been
 * forgotten, the request is refused: the forgotten session may be this one, and the request may have taken effect.
 * Unknown sessions with other ids count as new.
 *
 * A number stands for one request. A checksum of the request is stored with the result, and another request with the
 * same number is refused. Otherwise two clients that use the same session by mistake (a copied virtual machine, a
 * faulty client) could get writes acknowledged that never took effect. The checksum does not protect against forgery:
 * session ids are random and secret.
 *
 * Limits: there are at most MAX_SESSIONS sessions, and the one that was unused for longest is forgotten first (by log
 * position, so that all replicas agree). Each keeps RESULTS_PER_SESSION results. If a result is larger than
 * MAX_RESULT_BYTES, only the fact is remembered, without its body. A session's record is rewritten with each of its
 * requests, so bodies above INLINE_BYTES have records of their own.
 * Source: Raft dissertation, section 6.3.
 */
import type { LogIndex, Result, SpaceId } from '../../../platform/base/index.ts'
import { concatBytes, crc32, EMPTY, err, failure, invariant, ok, utf8 } from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import type { ClientSession, Command, CommandKind } from '../../../protocol/wire/index.ts'
import { positionInSessionId, RESULTS_PER_SESSION } from '../../../protocol/wire/index.ts'
import { numberKey, readU64, recordEnd, recordKey, u64 } from '../records.ts'
import type { Remembered } from './session-record.ts'
import { allResults, findResult, lastUseOf, withResult } from './session-record.ts'
import type { Answer } from '../types.ts'

export const MAX_SESSIONS = 10_000
export const MAX_RESULT_BYTES = 16_384

const INLINE_BYTES = 256

/**
 * Servers add something of their own to these requests, so the bytes differ if a request is repeated through another
 * server. Their bodies are not part of the checksum.
 */
const COMPLETED: ReadonlySet<CommandKind> = new Set(['leaseGrant', 'member', 'space', 'auth'])

/** Returns a checksum by which a request is told from another one with the same number. */
export function printOf({ kind, body }: Pick<Command, 'kind' | 'body'>): number {
  return crc32(COMPLETED.has(kind) ? EMPTY : body, crc32(utf8(kind)))
}

/**
 * Returns the answer of an earlier attempt, or a failure if that answer is not known any more. Returns undefined if the
 * request is new.
 */
export function earlierResult(
  reader: EngineReader,
  space: SpaceId,
  session: ClientSession,
  print: number,
): Result<Answer> | undefined {
  const bytes = reader.get(recordKey(space, 'session', session.id))
  if (bytes === undefined) return mayBeForgotten(reader, space, session)
  const known = findResult(bytes, session.sequence)
  if (known === undefined) return undefined
  if (known.sequence !== session.sequence) {
    return err(
      failure(
        'session-stale',
        `request ${session.sequence} is older than the ${RESULTS_PER_SESSION} last ones of its session, which begin at ${known.sequence}`,
      ),
    )
  }
  if (known.print !== print) {
    const message = `request ${session.sequence} of this session was another one: somebody else uses the session`
    return err(failure('session-stale', message))
  }
  const body = known.body === 'apart' ? reader.get(bodyKey(space, session.id, known.sequence)) : known.body
  invariant(known.body === undefined || body !== undefined, 'session-body', `request ${known.sequence}`)
  if (body !== undefined) return ok({ body, revision: known.revision })
  return err(
    failure(
      'session-stale',
      `request ${session.sequence} of this session took effect at revision ${known.revision}; its answer was too large to keep`,
    ),
  )
}

function mayBeForgotten(reader: EngineReader, space: SpaceId, session: ClientSession): Result<Answer> | undefined {
  const after = positionInSessionId(session.id)
  const stored = reader.get(recordKey(space, 'sessionForgotten', NOTHING))
  if (after === undefined || stored === undefined) return undefined
  const forgotten = Number(readU64(stored, 0))
  if (forgotten <= after) return undefined
  return err(
    failure(
      'session-stale',
      `this session is unknown, and sessions used up to position ${forgotten} of the log have been forgotten: open a new one`,
    ),
  )
}

const NOTHING = new Uint8Array(0)

/** The first attempt of a session's write. */
export type Attempt = {
  readonly session: ClientSession
  /** The checksum that tells this write from another one with the same number. */
  readonly print: number
  readonly index: LogIndex
  readonly applied: Answer
}

/** Stores a result. If there are too many sessions, the one that was unused for longest is forgotten. */
export function remember(
  reader: EngineReader,
  writer: EngineWriter,
  space: SpaceId,
  { session, print, index, applied }: Attempt,
): void {
  const key = recordKey(space, 'session', session.id)
  const before = reader.get(key)
  const { sequence } = session
  const { revision, body } = applied
  const isApart = body.length > INLINE_BYTES && body.length <= MAX_RESULT_BYTES
  const kept: Remembered['body'] = isApart ? 'apart' : body.length <= INLINE_BYTES ? body : undefined
  if (isApart) writer.put(bodyKey(space, session.id, sequence), body)
  const { record, dropped } = withResult(before, index, { sequence, print, revision, body: kept })
  if (dropped !== undefined) removeBody(writer, space, session.id, dropped)
  writer.put(key, record)
  // An entry uses one session, so each log position belongs to at most one.
  if (before !== undefined) writer.remove(numberKey(space, 'sessionByUse', lastUseOf(before)))
  writer.put(numberKey(space, 'sessionByUse', index), session.id)
  if (before === undefined) forgetBeyondLimit(reader, writer, space)
}

function bodyKey(space: SpaceId, id: Uint8Array, sequence: number): Uint8Array {
  return recordKey(space, 'sessionBody', concatBytes([id, u64(BigInt(sequence))]))
}

function removeBody(writer: EngineWriter, space: SpaceId, id: Uint8Array, { body, sequence }: Remembered): void {
  if (body === 'apart') writer.remove(bodyKey(space, id, sequence))
}

function forgetBeyondLimit(reader: EngineReader, writer: EngineWriter, space: SpaceId): void {
  const countKey = recordKey(space, 'sessionCount', new Uint8Array(0))
  const stored = reader.get(countKey)
  const count = (stored === undefined ? 0 : Number(readU64(stored, 0))) + 1
  if (count <= MAX_SESSIONS) {
    writer.put(countKey, u64(BigInt(count)))
    return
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
}
