/**
 * The cluster's random identity. The cluster id is only a hash of the token and the servers' names, so a staging
 * cluster, or servers restarted on empty disks, can have the same one with other data. The record is persisted and
 * frozen; a change needs a new version number.
 */
import type { GroupId, Result } from '../../platform/base/index.ts'
import { bigUint64Field, message, type MessageCodec } from '../etcd/index.ts'
import { format, group, record, u64 } from './codec.ts'

export type ClusterIdentity = {
  /** Never 0. */
  readonly id: bigint
  /** The last space number given out before the identity. The ids of later spaces depend on it. */
  readonly lastSpace: GroupId
}

const RECORD = format('the identity of the cluster', 1, record<ClusterIdentity>({ id: u64, lastSpace: group }))

export const encodeClusterIdentity = (identity: ClusterIdentity): Uint8Array => RECORD.encode(identity)
export const decodeClusterIdentity = (bytes: Uint8Array): Result<ClusterIdentity> => RECORD.decode(bytes)

/** Returns the cluster's identity, in any strong space. */
export const IDENTIFY_PATH = '/skein.v1.Server/Identify'

type IdentifyResponse = { readonly identity: bigint }
export const IDENTIFY_RESPONSE: MessageCodec<IdentifyResponse> = message('IdentifyResponse', {
  identity: bigUint64Field(1),
})
