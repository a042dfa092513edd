/**
 * The session handshake that makes writes safe to retry. The client calls `DESCRIBE_PATH` on each new connection: etcd
 * returns `unimplemented`, Skein its cluster id and applied index. A session starts with its first write, and its id
 * embeds that index, so a cluster that has evicted old sessions can tell them from new ones.
 */
import { latin1 } from '../../platform/base/index.ts'
import {
  bigUint64Field,
  boolField,
  message,
  optional,
  stringField,
  uint64Field,
  type MessageCodec,
} from '../etcd/index.ts'

export const DESCRIBE_PATH = '/skein.v1.Server/Describe'

/** Results kept per session for deduplication. A client's in-flight sequence numbers must span less than this. */
export const RESULTS_PER_SESSION = 16

export type DescribeResponse = {
  readonly clusterId: bigint
  readonly memberId: bigint
  /** The server's applied log index. Every later write has a higher one. */
  readonly appliedIndex: number
  /**
   * Whether the called server has a serving replica of the space. Omitted for forwarded calls, for `default`, and by
   * older versions.
   */
  readonly isHere?: boolean
  /** Whether the responding replica is the leader. */
  readonly leads?: boolean
  /** The time of day in Unix milliseconds. Older versions omit it. */
  readonly wallMs?: number
  /** Whether `wallMs` is the median of the voters' clocks, and not the server's own. */
  readonly isMedian?: boolean
  /** Whether the server exchanges clocks, but knows too few for a median. */
  readonly lacksMedian?: boolean
  /** The space's cluster time. Omitted by a server without a replica. */
  readonly clusterMs?: number
  /** A random id of the responding process. Older versions omit it. */
  readonly processId?: bigint
  /** The responding server's address, if the call was forwarded to it and the caller is authenticated. */
  readonly address?: string
  /** 32 bits of the cluster's identity, if no space was named and the server knows it. */
  readonly identity?: bigint
}

export const DESCRIBE_RESPONSE: MessageCodec<DescribeResponse> = message('DescribeResponse', {
  clusterId: bigUint64Field(1),
  memberId: bigUint64Field(2),
  appliedIndex: uint64Field(3),
  isHere: optional(boolField(4)),
  leads: optional(boolField(5)),
  wallMs: optional(uint64Field(6)),
  processId: optional(bigUint64Field(15)),
  address: optional(stringField(16)),
  isMedian: optional(boolField(17)),
  clusterMs: optional(uint64Field(18)),
  lacksMedian: optional(boolField(19)),
  identity: optional(bigUint64Field(20)),
})

/**
 * Builds the `skein-session` id `after-<position>-<generation>-<random>`. `position` is a log index. `generation` is
 * the cluster id in the space's responses, which changes if it is recreated. `random` has at most 12 bytes.
 */
export function sessionIdAfter(position: number, generation: bigint, random: Uint8Array): string {
  const hex = Array.from(random, (byte) => byte.toString(16).padStart(2, '0')).join('')
  return `after-${position}-${generation.toString(16).padStart(16, '0')}-${hex}`
}

/** The log index in a session id, or undefined if the client chose an id of another form. */
export function positionInSessionId(id: Uint8Array): number | undefined {
  const found = /^after-(\d{1,15})-/.exec(latin1(id.subarray(0, 32)))
  return found === null ? undefined : Number(found[1])
}

/** The space generation in a session id. Undefined if it has none, as with older clients. */
export function generationInSessionId(id: Uint8Array): bigint | undefined {
  const found = /^after-\d{1,15}-([0-9a-f]{16})-/.exec(latin1(id))
  return found === null ? undefined : BigInt(`0x${found[1]}`)
}
