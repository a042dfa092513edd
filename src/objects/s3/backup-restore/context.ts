/** The context shared by the backup and restore RPCs. */
import type { NoteBackupRequest } from '../../../protocol/wire/index.ts'
import type { Blobs } from '../../../storage/blobs/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { S3Users } from '../authorization.ts'
import type { HandlersContext } from '../admin-handlers.ts'
import type { Store } from '../store.ts'

export type BackupRpcContext = Pick<HandlersContext, 'prepare' | 'hasStorage'> & {
  /** Called once this server has recorded a full backup. */
  readonly onBackup?: (backup: NoteBackupRequest) => void
  readonly world: World
  readonly store: Store
  readonly blobs: Blobs
  readonly users: S3Users
  /** The length of a day for lifecycle rules. */
  readonly dayMs: number
}
