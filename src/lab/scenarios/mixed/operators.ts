/** The operators that `mixed` draws from. */
import { AUTH } from './operator-auth.ts'
import { BACKUP, PRUNE } from './operator-backup.ts'
import { COMPACT, QUOTA } from './operator-compaction.ts'
import { DOCTOR } from './operator-doctor.ts'
import { FLOOR } from './operator-floor.ts'
import { DRAIN, REMOVE, REPLACE, RESIZE } from './operator-members.ts'
import { RESTORE_BUCKET } from './operator-restore-bucket.ts'
import { RESTORE_CLUSTER } from './operator-restore-cluster.ts'
import { RESTORE } from './operator-restore.ts'
import { ROTATE_KEY } from './operator-rotate-key.ts'
import { SCALE } from './operator-scaling.ts'
import { UNDO } from './operator-undo.ts'
import { UPGRADE } from './operator-upgrade.ts'
import { LEAD } from './operator-zones.ts'
import type { MixedOperator } from './operator.ts'

export const OPERATORS: readonly MixedOperator[] = [
  UNDO,
  COMPACT,
  QUOTA,
  DRAIN,
  REPLACE,
  REMOVE,
  RESIZE,
  SCALE,
  AUTH,
  UPGRADE,
  BACKUP,
  PRUNE,
  RESTORE,
  RESTORE_BUCKET,
  RESTORE_CLUSTER,
  DOCTOR,
  ROTATE_KEY,
  LEAD,
  FLOOR,
]
