/** Helpers for all etcd handlers: session parsing, response headers and errors. */
import { EMPTY, err, failure, memoizeRecent, ok, utf8, type Failure, type Result } from '../../platform/base/index.ts'
import type { Call } from '../listener/index.ts'
import type { Requests } from '../../cluster/member/index.ts'
import type { ClientSession } from '../../protocol/wire/index.ts'
import { encodeHeaderField } from '../../protocol/etcd/index.ts'
import { toStatus } from './errors.ts'

const MAX_SESSION_ID_BYTES = 64

/** A session's requests share one array, by which `session-check.ts` recognises the id. */
const sessionIdBytes = memoizeRecent(1_024, utf8)

/** Parses the metadata `skein-session` (1 to 64 bytes) and `skein-seq` (decimal, below 2^53). */
export function sessionOf(call: Call): Result<ClientSession | undefined> {
  const id = call.metadata.get('skein-session')
  const sequence = call.metadata.get('skein-seq')
  if (id === undefined && sequence === undefined) return NO_SESSION
  const bytes = id === undefined || id.length > MAX_SESSION_ID_BYTES ? EMPTY : sessionIdBytes(id)
  const number = Number(sequence)
  if (
    bytes.length === 0 ||
    bytes.length > MAX_SESSION_ID_BYTES ||
    !/^\d{1,16}$/.test(sequence ?? '') ||
    !Number.isSafeInteger(number)
  ) {
    return err(
      failure(
        'invalid-request',
        `metadata skein-session must have 1 to ${MAX_SESSION_ID_BYTES} bytes and skein-seq be a decimal number; got ${JSON.stringify(id)} and ${JSON.stringify(sequence)}`,
      ),
    )
  }
  return ok({ id: bytes, sequence: number })
}

const NO_SESSION: Result<undefined> = { ok: true, value: undefined }

/** Sends the header and an encoded body, or the error as etcd's gRPC status. */
export function respondWith(
  requests: Requests,
  call: Call,
  result: Result<{ readonly body: Uint8Array; readonly revision: number }>,
): void {
  if (!result.ok) {
    call.fail(toStatus(result.error))
    return
  }
  call.respond([header(requests, result.value.revision), result.value.body])
}

/** Encodes the ResponseHeader, field 1 of every response. */
export function header(requests: Requests, revision: number): Uint8Array {
  return encodeHeaderField({
    clusterId: requests.clusterId,
    memberId: requests.memberId,
    revision,
    raftTerm: requests.term(),
  })
}

export function rejectCall(call: Call, error: Failure): void {
  call.fail(toStatus(error))
}
