/** The context shared by the backup and restore RPCs. */
import type { Blobs } from '../../../storage/blobs/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { S3Users } from '../authorization.ts'
import type { HandlersContext } from '../admin-handlers.ts'
import type { Store } from '../store.ts'

export type BackupRpcContext = Pick<HandlersContext, 'prepare' | 'hasStorage'> & {
  readonly world: World
  readonly store: Store
  readonly blobs: Blobs
  readonly users: S3Users
  /** The length of a day for lifecycle rules. */
  readonly dayMs: number
}
