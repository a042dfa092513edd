/** The body of a compaction that a server proposes by itself. The format is persisted and frozen. */
import { message, optional, stringField, uint64Field, type MessageCodec } from '../etcd/index.ts'

export const COMPACTION_REASONS = ['retention', 'quota', 'disk', 'snapshot', 'garbage', 'changes'] as const
/** The limit that has made a server compact. */
export type CompactionReason = (typeof COMPACTION_REASONS)[number]

/** etcd's request with one more field. Replicas store `reason`, so it needs the feature `fullStores`. */
export const AUTO_COMPACTION: MessageCodec<{ readonly revision: number; readonly reason?: string }> = message(
  'CompactionRequest',
  { revision: uint64Field(1), reason: optional(stringField(100)) },
)
