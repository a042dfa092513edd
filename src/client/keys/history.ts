/** Reads the change history of keys as an async iterator, with timestamps and, if auth is enabled, users. */
import { refuse } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import type { HistoryChange, HistoryRequest, HistoryResponse } from '../../protocol/wire/index.ts'
import { COMPACTION_REASONS, HISTORY_RESPONSE, HISTORY_REQUEST, HISTORY_PATH } from '../../protocol/wire/index.ts'
import { keysOf, type Interval } from '../base/bytes.ts'
import { checkTypes, type Call, type CallOptions } from '../rpc/index.ts'
import type { Keys } from '../base/types.ts'

/** The keys and the period that `history` reads. */
export type HistoryOptions = Keys &
  CallOptions & {
    /** Reads only changes after this time. */
    readonly since?: Date
    /** Reads only changes from the last this many milliseconds, by the servers' clocks. */
    readonly withinMs?: number
    /** Lists the newest change first. */
    readonly newestFirst?: boolean
    /** @internal Reads only the changes of this revision, without scanning any other. */
    readonly atRevision?: number
  }

/** One change in a space's history. */
export type PastChange = {
  /** Whether the key was written or deleted. */
  readonly type: 'put' | 'delete'
  /** The changed key and its value. For a deletion, only the key and `modRevision` (the deleting revision) are set. */
  readonly kv: KeyValue
  /**
   * Unix time of the change by the servers' clocks, to within about a second. Undefined if the cluster did not record
   * times yet.
   */
  readonly timeMs: number | undefined
  /** The user who made the change. Undefined if auth was disabled or a server made the change. */
  readonly user: string | undefined
}

/** How far back a space's history reaches. */
export type HistoryBounds = {
  /** The oldest revision that can be read. */
  readonly oldestRevision: number
  /** The earliest time that `undo` can return to, in Unix milliseconds. Undefined until the leader has logged one. */
  readonly oldestMs: number | undefined
  /** The current revision. */
  readonly newestRevision: number
  /**
   * The limit for which a server has made the last compaction. `snapshot` is the disk of a follower that had to catch up.
   * Absent if there was none, or if it has recorded no limit, as when a client has asked for it.
   */
  readonly limitedBy?: 'retention' | 'quota' | 'disk' | 'snapshot' | 'garbage' | 'changes'
}

/** Yields changes, by default oldest first. `timeoutMs` applies per page. */
export interface History extends AsyncIterable<PastChange> {
  /** Whether compaction has removed the oldest requested changes. Undefined before the first page. */
  readonly isCut: boolean | undefined
}

export function createHistory(call: Call, options: HistoryOptions): History {
  const first = { ...firstRequest(options), ...onlyRevision(options.atRevision) }
  let isCut: boolean | undefined

  async function* changes(): AsyncGenerator<PastChange, void, undefined> {
    let position = { revision: first.revision, sub: first.sub }
    do {
      const page = await readPage(call, { ...first, ...position }, options)
      isCut = isCut === true || page.isCut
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

/**
 * Visits each change after one revision, at least through another or else through the newest. Resolves with a revision
 * through which all changes were visited. Rejects if they are compacted.
 */
export async function visitChanges(
  call: Call,
  keys: Interval,
  { after, through = Number.POSITIVE_INFINITY }: { readonly after: number; readonly through?: number },
  options: CallOptions,
  visit: (change: HistoryChange) => void,
): Promise<number> {
  const first = firstRequest(keys)
  for (let position = { revision: after + 1, sub: 0 }; position.revision <= through;) {
    const page = await readPage(call, { ...first, ...position }, options)
    for (const change of page.changes) visit(change)
    if (page.nextRevision === 0) return page.newestRevision
    position = { revision: page.nextRevision, sub: page.nextSub }
  }
  return through
}

/** Also finds the last revision made by the time in `options`, from the index of timestamps. 0 means too long ago. */
export async function readBounds(
  call: Call,
  options: HistoryOptions,
): Promise<HistoryBounds & { readonly revisionThen: number }> {
  const page = await readPage(call, { ...firstRequest(options), boundsOnly: true }, options)
  const { revisionThen, oldestRevision, oldestMs, newestRevision } = page
  const limitedBy = COMPACTION_REASONS.find((reason) => reason === page.limitedBy)
  return {
    revisionThen,
    oldestRevision,
    oldestMs: oldestMs === 0 ? undefined : oldestMs,
    newestRevision,
    ...(limitedBy && { limitedBy }),
  }
}

/** The last revision made by a time. 0 means too long ago. */
export async function revisionAt(call: Call, timeMs: number, keys: Interval): Promise<number> {
  return (await readBounds(call, { ...keys, since: new Date(timeMs) })).revisionThen
}

/** Asks for the space's size after `addedBytes` of writes. `quotaBytes` is 0 if there is no quota, or no answer. */
export async function forecastQuota(
  call: Call,
  options: HistoryOptions,
  request: Required<Pick<HistoryRequest, 'addedBytes' | 'pinnedRevision'>> & Pick<HistoryRequest, 'compacts'>,
): Promise<{ readonly neededBytes: number; readonly quotaBytes: number; readonly isAfterCompaction: boolean }> {
  const page = await readPage(
    call,
    { ...firstRequest(options), ...request, boundsOnly: true, keepsJobOptions: true },
    options,
  )
  return {
    neededBytes: page.neededBytes ?? 0,
    quotaBytes: page.quotaBytes ?? 0,
    isAfterCompaction: page.isAfterCompaction === true,
  }
}

/** A reverse page reads at least the revision at which it resumes, and no older one if `afterMs` excludes them all. */
function onlyRevision(revision: number | undefined): Partial<HistoryRequest> {
  return revision === undefined ? {} : { revision, sub: 2 ** 31, newestFirst: true, afterMs: Number.MAX_SAFE_INTEGER }
}

function firstRequest(options: HistoryOptions): HistoryRequest {
  checkTypes(options)
  const { since, withinMs = 0 } = options
  const afterMs = since?.getTime() ?? 0
  if (!(afterMs >= 0 && withinMs >= 0))
    refuse('invalid-request', 'since must be a time after 1970, and withinMs at least 0')
  const isAll = options.key === undefined && options.prefix === undefined
  return {
    ...keysOf(isAll ? { prefix: '' } : options),
    revision: 0,
    sub: 0,
    afterMs: Math.floor(afterMs),
    withinMs: Math.ceil(withinMs),
    newestFirst: options.newestFirst === true,
    boundsOnly: false,
  }
}

async function readPage(call: Call, request: HistoryRequest, options: CallOptions): Promise<HistoryResponse> {
  const message = HISTORY_REQUEST.encode(request)
  return call({ path: HISTORY_PATH, message, writes: false, decode: HISTORY_RESPONSE.decodeOwned }, options)
}

function pastChange({ kv, isDeletion, timeMs, user }: HistoryChange): PastChange {
  return {
    type: isDeletion ? 'delete' : 'put',
    kv,
    timeMs: timeMs === 0 ? undefined : timeMs,
    user: user === '' ? undefined : user,
  }
}
