/** Reads the change history of keys as an async iterator, with timestamps and, if auth is enabled, users. */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import type { HistoryChange, HistoryRequest, HistoryResponse } from '../../protocol/wire/index.ts'
import { decodeHistoryResponse, encodeHistoryRequest, HISTORY_PATH } from '../../protocol/wire/index.ts'
import { keysOf } from '../bytes.ts'
import type { Call } from '../rpc/calls.ts'
import { checkTypes } from '../option-type-checks.ts'
import type { CallOptions, Keys } from '../types.ts'

export type HistoryOptions = Keys &
  CallOptions & {
    /** Reads only changes after this time. */
    readonly since?: Date
    /** Reads only changes from the last this many milliseconds, by the servers' clocks. */
    readonly withinMs?: number
  }

export type PastChange = {
  readonly type: 'put' | 'delete'
  /** The changed key and its value. For a deletion, only the key and `modRevision` (the deleting revision) are set. */
  readonly kv: KeyValue
  /**
   * Unix time of the change by the servers' clocks, up to about a second late. Undefined if the cluster did not record
   * times yet.
   */
  readonly timeMs: number | undefined
  /** The user who made the change. Undefined if auth was disabled or a server made the change. */
  readonly user: string | undefined
}

/** Yields changes, oldest first. `timeoutMs` applies per page. */
export interface History extends AsyncIterable<PastChange> {
  /** Whether compaction has removed the oldest requested changes. Undefined before the first page. */
  readonly isCut: boolean | undefined
}

export function createHistory(call: Call, options: HistoryOptions): History {
  checkTypes(options)
  const { since, withinMs = 0 } = options
  const afterMs = since?.getTime() ?? 0
  if (!(afterMs >= 0 && withinMs >= 0))
    throw new SkeinError(failure('invalid-request', 'since must be a time after 1970, and withinMs at least 0'))
  const isAll = options.key === undefined && options.prefix === undefined
  const keys = keysOf(isAll ? { prefix: '' } : options)
  let isCut: boolean | undefined

  const ask = (request: HistoryRequest): Promise<HistoryResponse> =>
    call(
      { path: HISTORY_PATH, message: encodeHistoryRequest(request), writes: false, decode: decodeHistoryResponse },
      options,
    )

  async function* changes(): AsyncGenerator<PastChange, void, undefined> {
    const about = { ...keys, afterMs: Math.floor(afterMs), withinMs: Math.ceil(withinMs) }
    let position = { revision: 0, sub: 0 }
    do {
      const page = await ask({ ...about, ...position })
      isCut ??= page.isCut
      yield* page.changes.map(pastChange)
      position = { revision: page.nextRevision, sub: page.nextSub }
    } while (position.revision > 0)
  }

  return {
    get isCut() {
      return isCut
    },
    [Symbol.asyncIterator]: changes,
  }
}

function pastChange({ kv, isDeletion, timeMs, user }: HistoryChange): PastChange {
  return {
    type: isDeletion ? 'delete' : 'put',
    kv,
    timeMs: timeMs === 0 ? undefined : timeMs,
    user: user === '' ? undefined : user,
  }
}
