/**
 * `skein.v1.Store/History`: a paginated list of past key changes, with their times and users. Field numbers never
 * change; fields may be added.
 */
import { EMPTY } from '../../platform/base/index.ts'
import type { KeyValue, MessageCodec } from '../etcd/index.ts'
import {
  boolField,
  bytesField,
  KEY_VALUE,
  message,
  optional,
  messageField,
  repeatedField,
  stringField,
  uint64Field,
} from '../etcd/index.ts'

export const HISTORY_PATH = '/skein.v1.Store/History'

export type HistoryRequest = {
  readonly key: Uint8Array
  readonly rangeEnd: Uint8Array
  /**
   * Pagination: the revision at which the previous page of changes ended. If 0, `afterMs` and `withinMs` set the start.
   */
  readonly revision: number
  readonly sub: number
  /** Only changes after this time, in Unix milliseconds. 0 means no limit. */
  readonly afterMs: number
  /** Only changes in this many most recent milliseconds, by the servers' clocks. 0 means no limit. */
  readonly withinMs: number
  /** Lists the changes in reverse. */
  readonly newestFirst: boolean
  /** Lists no changes, and only reports the revisions and the time. */
  readonly boundsOnly: boolean
  /** Asks for the space's size if this many bytes are written while `pinnedRevision` is pinned. */
  readonly addedBytes?: number
  readonly pinnedRevision?: number
  /** With `addedBytes`: whether the undo that asks keeps the options of packed jobs. */
  readonly keepsJobOptions?: boolean
  /** With `addedBytes`: the caller will compact at `pinnedRevision` itself, whatever the retention. */
  readonly compacts?: boolean
}

export type HistoryChange = {
  /** The key after the change. For a deletion, only the key and, as `modRevision`, the revision that deleted it. */
  readonly kv: KeyValue
  readonly isDeletion: boolean
  /** The time of the change, in Unix milliseconds. 0 if it was made before the cluster timestamped revisions. */
  readonly timeMs: number
  /** The user who made the change. Empty if anonymous or unknown. */
  readonly user: string
}

export type HistoryResponse = {
  readonly changes: readonly HistoryChange[]
  /** The start of the next page. `nextRevision` is 0 on the last page. */
  readonly nextRevision: number
  readonly nextSub: number
  /** Whether some requested changes are missing because of compaction. */
  readonly isCut: boolean
  /** The last revision made by the requested time. 0 if that time is before `oldestMs`. */
  readonly revisionThen: number
  /** The oldest revision that can be read. */
  readonly oldestRevision: number
  /** The earliest time whose revision is known and can be read, in Unix milliseconds. 0 if there is none yet. */
  readonly oldestMs: number
  /** The space's current revision. */
  readonly newestRevision: number
  /** The answer to `addedBytes`, and the quota. Absent or 0 if there is no quota. */
  readonly neededBytes?: number
  readonly quotaBytes?: number
  /** Whether `neededBytes` allows for all that the caller's compaction removes. */
  readonly isAfterCompaction?: boolean
  /** With `boundsOnly`: the `CompactionReason` of the last compaction, if a server has made it. */
  readonly limitedBy?: string
}

export const HISTORY_REQUEST: MessageCodec<HistoryRequest> = message('HistoryRequest', {
  key: bytesField(1),
  rangeEnd: bytesField(2),
  revision: uint64Field(3),
  sub: uint64Field(4),
  afterMs: uint64Field(5),
  withinMs: uint64Field(6),
  newestFirst: boolField(7),
  boundsOnly: boolField(8),
  addedBytes: optional(uint64Field(9)),
  pinnedRevision: optional(uint64Field(10)),
  keepsJobOptions: optional(boolField(11)),
  compacts: optional(boolField(12)),
})

/** Returns a fresh empty KeyValue each time, because the protobuf decoder fills it in place. */
const keyValue = (): KeyValue => ({
  key: EMPTY,
  value: EMPTY,
  createRevision: 0,
  modRevision: 0,
  version: 0,
  lease: 0n,
})

const CHANGE: MessageCodec<HistoryChange> = message(
  'HistoryChange',
  {
    // Unlike other message fields, `kv` is never missing: `empty` supplies it.
    kv: { ...messageField(1, KEY_VALUE), shape: 'scalar' },
    isDeletion: boolField(2),
    timeMs: uint64Field(3),
    user: stringField(4),
  },
  { empty: () => ({ kv: keyValue(), isDeletion: false, timeMs: 0, user: '' }) },
)

type Forecast = Pick<HistoryResponse, 'neededBytes' | 'quotaBytes' | 'isAfterCompaction'>

const FORECAST_FIELDS = {
  neededBytes: optional(uint64Field(10)),
  quotaBytes: optional(uint64Field(11)),
  isAfterCompaction: optional(boolField(12)),
} as const
/** The fields that a server appends to the store's response. */
export const QUOTA_FORECAST: MessageCodec<Forecast> = message('HistoryResponse', FORECAST_FIELDS)

const LIMIT_FIELDS = { limitedBy: optional(stringField(13)) } as const
export const HISTORY_LIMIT: MessageCodec<Pick<HistoryResponse, 'limitedBy'>> = message('HistoryResponse', LIMIT_FIELDS)

/** Field 1 is etcd's response header, which the server prepends. */
export const HISTORY_RESPONSE: MessageCodec<HistoryResponse> = message('HistoryResponse', {
  changes: repeatedField(2, CHANGE),
  nextRevision: uint64Field(3),
  nextSub: uint64Field(4),
  isCut: boolField(5),
  revisionThen: uint64Field(6),
  oldestRevision: uint64Field(7),
  oldestMs: uint64Field(8),
  newestRevision: uint64Field(9),
  ...FORECAST_FIELDS,
  ...LIMIT_FIELDS,
})
