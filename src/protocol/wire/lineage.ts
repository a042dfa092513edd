/** The lineage of a data directory, as stored and exchanged. `cluster/member/members/lineage.ts` has its rules. */
import type { MemberId } from '../../platform/base/index.ts'
import { checked, count, format, list, member, optional, ownBytes, record, text, u64 } from './codec.ts'
import type { Codec, Format } from './codec.ts'

/** A durable point in the history of a data directory. */
export type LineageMark = {
  readonly instance: Uint8Array
  readonly incarnation: bigint
  /** Random, because two starts from copies of one directory have the same incarnation. */
  readonly processId: bigint
  /** Counts the marks of one process. */
  readonly sequence: number
}

export type Lineage = {
  /** The last mark of each recent process, oldest first. */
  readonly marks: readonly LineageMark[]
  /** Nothing is known about earlier incarnations. */
  readonly knownFrom: bigint
}

type PeerMark = { readonly peer: MemberId; readonly mark: LineageMark }

export type StoredLineage = Lineage & {
  readonly instance: Uint8Array
  /** The last mark that each peer has announced. */
  readonly peers: readonly PeerMark[]
  /** The evidence that this directory is outdated, once there is any. */
  readonly outdated: string | undefined
}

const instance = checked(ownBytes, ({ length }) => length === 16, 'an instance id has 16 bytes')

export const lineageMark: Codec<LineageMark> = record({ instance, incarnation: u64, processId: u64, sequence: count })

export const LINEAGE_MARK_BYTES = 44
export const LINEAGE_MARK: Format<LineageMark> = format('lineage mark', undefined, lineageMark)

export const STORED_LINEAGE: Format<StoredLineage> = format(
  'lineage',
  1,
  record<StoredLineage>({
    instance,
    marks: list(lineageMark),
    knownFrom: u64,
    peers: list(record<PeerMark>({ peer: member, mark: lineageMark })),
    outdated: optional(text()),
  }),
)
