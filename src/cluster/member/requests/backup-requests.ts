/** Opens backups of a replica, and holds its space's writes for them. */
import { err, failure, ok, type Result } from '../../../platform/base/index.ts'
import {
  OBJECT_METADATA_SPACE,
  permissionToNumber,
  PROTECTED_SPACE,
  SHARD_STEP,
  STEP_RESPONSE,
  type BackupFormat,
  type ShardStep,
  type SpaceUserView,
} from '../../../protocol/wire/index.ts'
import {
  openBackup,
  openEtcdSnapshot,
  settingsOf,
  type Answer,
  type Backup,
} from '../../../replication/replica/index.ts'
import type { WholeState } from '../../../replication/replica/index.ts'
import type { MemberState } from '../member.ts'
import type { Requests } from '../requests.ts'
import type { ServedSpace } from '../served-space.ts'

const UNFINISHED_RESTORE = failure('invalid-request', 'the cluster cannot be backed up until its restore is complete')
const NO_HOLDS = failure('unimplemented', 'the cluster’s feature level has no holds')

export function createBackupRequests(
  { world, settings, self, metadata }: MemberState,
  { name, clusterId, space: number, replica }: ServedSpace,
): Pick<Requests, 'backup' | 'captureBackup' | 'holdWrites'> {
  const deadlineMs = (): number => world.clock.monotonicMs() + settings.requestTimeoutMs

  const sharedUsers = (): readonly SpaceUserView[] => {
    const home = metadata()
    const permissions = home?.permissionsIn(replica.group) ?? []
    const users = Array.from(permissions, ([user, right]) => ({ name: user, right: permissionToNumber(right) }))
    return home?.auth.isEnabled === true && !replica.auth.isEnabled ? [PROTECTED_SPACE, ...users] : users
  }

  /** `whole` has no partly applied write, which the backup would restore half done. */
  const open = (format: BackupFormat, whole: WholeState): Result<Backup> => {
    // Reject a backup while the space is being restored: the partial data would look like a complete backup.
    const refusal = replica.refusalOfClients()
    if (refusal?.code === 'restoring') return err(refusal)
    const { done: stepsDone = 0, steps = 0 } = replica.clusterRestore() ?? {}
    if (stepsDone < steps) return err(UNFINISHED_RESTORE)
    if (format === 'etcd') return openEtcdSnapshot(world, whole, number, self)
    const listed = metadata()
      ?.spaces()
      .find((space) => space.number === replica.group)
    // Objects are restored one by one, so their history, which has the content of packed ones, is of no use.
    const options = { group: replica.group, space: number, self, isLiveOnly: name === OBJECT_METADATA_SPACE }
    const isStrong = listed !== undefined && listed.part === undefined && name !== OBJECT_METADATA_SPACE
    return openBackup(world, whole, options, clusterId, {
      settings: listed && settingsOf(listed),
      users: isStrong ? sharedUsers() : [],
    })
  }

  const propose = (step: ShardStep, done: (result: Result<Answer>) => void): void => {
    const bytes = SHARD_STEP.encode(step)
    replica.propose({ kind: 'crossShard', bytes, session: undefined, deadlineMs: deadlineMs() }, done)
  }

  return {
    backup(format, done) {
      // Try a linearizable barrier, so that the backup has all acknowledged writes. Proceed even if it fails: after
      // permanent quorum loss, this replica may be all that is left.
      replica.linearizable(deadlineMs(), () => replica.whenWhole((whole) => done(open(format, whole))))
    },
    captureBackup(done) {
      replica.linearizable(deadlineMs(), (barrier) => {
        if (!barrier.ok) return done(barrier)
        return replica.whenWhole(({ store, openSnapshot }) => {
          const opened = open('skein', { store, openSnapshot: () => openSnapshot('session') })
          done(opened.ok ? ok({ backup: opened.value, revision: store.revision }) : opened)
        })
      })
    },
    holdWrites(done) {
      return propose({ type: 'hold' }, (result) => {
        const response = result.ok ? STEP_RESPONSE.decode(result.value.body) : result
        if (!response.ok) return done(response)
        const { outcome } = response.value
        if (outcome.type !== 'locked') return done(err(NO_HOLDS))
        return done(ok(() => propose({ type: 'release', hold: outcome.id.index }, () => undefined)))
      })
    },
  }
}
