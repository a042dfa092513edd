/** What a server's logs hold beyond its applied state. A rescue backup asks each survivor. */
import { boolField, message, repeatedField, stringField, uint64Field, type MessageCodec } from '../etcd/index.ts'

/** The request is empty. It needs no quorum. */
export const LOG_TAILS_PATH = '/skein.v1.Server/LogTails'

export type LogTail = {
  /** The space or shard. */
  readonly space: string
  readonly appliedIndex: number
  /** The last unapplied entry that may be a client's write, or 0. */
  readonly lastWriteIndex: number
  /** Whether the replica is still opening, or applying entries that it knows to be committed. */
  readonly isRecovering: boolean
  readonly hasLeader: boolean
}

const LOG_TAIL: MessageCodec<LogTail> = message('LogTail', {
  space: stringField(1),
  appliedIndex: uint64Field(2),
  lastWriteIndex: uint64Field(3),
  isRecovering: boolField(4),
  hasLeader: boolField(5),
})

export const LOG_TAILS_RESPONSE: MessageCodec<{ readonly tails: readonly LogTail[] }> = message('LogTailsResponse', {
  tails: repeatedField(1, LOG_TAIL),
})
