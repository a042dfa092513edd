/**
 * An index's record as replicas store it and hand it to a child shard. Clients and backups get a plain `INDEX_RECORD`, so they
 * never see how its entries are kept. The format is persisted and frozen, and needs the feature `indexSegments`.
 */
import { ok } from '../../platform/base/index.ts'
import { bytes, count, format, optional, record, u32, type Format } from './codec.ts'
import { INDEX_RECORD, latin1Text, type IndexRecord } from './index-service.ts'

export type IndexSizes = {
  readonly entryCount: number
  readonly sizeBytes: number
  readonly oddCount: number
  readonly unreadableCount: number
}

/** The segments have the keys before `nextKey`, in Latin-1, and these sizes. The legacy entries still answer. */
export type IndexConversion = IndexSizes & { readonly nextKey: string }

export type SegmentState = {
  /** Part of the segments' engine keys. It grows whenever the index abandons them. */
  readonly generation: number
  readonly conversion: IndexConversion | undefined
}

export type StoredIndex = IndexRecord & { readonly segments?: SegmentState | undefined }

const SEGMENTED_VERSION = 6
const SEGMENTED = format(
  'an index',
  SEGMENTED_VERSION,
  record<SegmentState & { readonly index: Uint8Array }>({
    index: bytes,
    generation: u32,
    conversion: optional(
      record<IndexConversion>({
        nextKey: latin1Text,
        entryCount: count,
        sizeBytes: count,
        oddCount: count,
        unreadableCount: count,
      }),
    ),
  }),
)

export const STORED_INDEX: Format<StoredIndex> = {
  encode(stored) {
    const index = INDEX_RECORD.encode(stored)
    return stored.segments === undefined ? index : SEGMENTED.encode({ ...stored.segments, index })
  },
  decode(encoded) {
    if (encoded[0] !== SEGMENTED_VERSION) return INDEX_RECORD.decode(encoded)
    const outer = SEGMENTED.decode(encoded)
    if (!outer.ok) return outer
    const { index, generation, conversion } = outer.value
    const inner = INDEX_RECORD.decode(index)
    return inner.ok ? ok({ ...inner.value, segments: { generation, conversion } }) : inner
  },
}
