/**
 * The cluster's metadata: members, catalogue and users, replicated by the home group. Code that needs only these depends
 * on this interface, and so does not require a local replica of that group.
 */
import type { Replica, ReplicaStatus } from '../../../replication/replica/index.ts'

export type MetadataStatus = Pick<
  ReplicaStatus,
  'role' | 'leader' | 'term' | 'config' | 'membership' | 'appliedIndex' | 'revision'
>

export interface Metadata extends Pick<
  Replica,
  'spaces' | 'drained' | 'rootOf' | 'isReserved' | 'rightsIn' | 'userNumbers' | 'auth' | 'linearizable' | 'propose'
> {
  status(): MetadataStatus
}
