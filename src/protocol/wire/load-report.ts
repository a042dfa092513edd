/**
 * What a server measures of its own load. The unit is one fully busy thread. The loads of its replicas, `relayLoad` and
 * `otherLoad` add up to `load`.
 */
import type { GroupId } from '../../platform/base/index.ts'
import { flag, group, list, oneOf, optional, ownBytes, record, u32, type Codec } from './codec.ts'

export type LoadReport = {
  readonly busyShare: number
  /** Mean event loop delay. */
  readonly waitMs: number
  /** The busy share, raised by up to three times while requests wait. */
  readonly load: number
  readonly isMachineFull: boolean
  /** Calls forwarded to other servers. */
  readonly relayLoad: number
  /** What requests do not explain, such as object transfers, watches or an embedding application. */
  readonly otherLoad: number
  /** Replicas without load are left out. */
  readonly replicas: readonly ReplicaLoad[]
}

export type ReplicaLoad = {
  readonly space: GroupId
  readonly weight: number
  /** Only for a heavy shard, once enough keys have been sampled. */
  readonly keys: KeyLoad | undefined
}

export type KeyLoad =
  /** A split at this key divides the load. */
  | { readonly type: 'divisible'; readonly key: Uint8Array }
  /** No split helps, because this partition key has `share` of the load. */
  | { readonly type: 'partition-key'; readonly key: Uint8Array; readonly share: number }
  /** No split helps, because the hot spot moves, as with keys that begin with a time. */
  | { readonly type: 'moving' }

const thousandths: Codec<number> = {
  put: (writer, value) => u32.put(writer, Math.round(value * 1_000)),
  get: (reader) => u32.get(reader) / 1_000,
  leastBytes: u32.leastBytes,
}

const KEY_LOAD = oneOf<KeyLoad>('kind of key load', {
  divisible: [1, { key: ownBytes }],
  'partition-key': [2, { key: ownBytes, share: thousandths }],
  moving: [3, {}],
})

export const LOAD_REPORT: Codec<LoadReport> = record<LoadReport>({
  busyShare: thousandths,
  waitMs: thousandths,
  load: thousandths,
  isMachineFull: flag,
  relayLoad: thousandths,
  otherLoad: thousandths,
  replicas: list(record<ReplicaLoad>({ space: group, weight: thousandths, keys: optional(KEY_LOAD) })),
})
