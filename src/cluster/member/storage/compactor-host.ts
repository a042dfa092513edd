/** Connects a space's `Compactor` to its replica, and derives its rules from the server's options. */
import { COMPACTION_REQUEST } from '../../../protocol/etcd/index.ts'
import { AUTO_COMPACTION, OBJECT_METADATA_SPACE } from '../../../protocol/wire/index.ts'
import { bytesOf, HistorySizes, holdsOldVersions, oldestPin } from '../../../replication/replica/index.ts'
import type { MemberState } from '../member.ts'
import type { ServedSpace } from '../served-space.ts'
import type { AutoCompaction, CompactorHost, HistoryRules } from './compactor.ts'
import { quotaOf, quotaOptionOf } from './quota.ts'
import { countStored } from './stored-bytes.ts'
import { createWarnings, mebibytes } from './warnings.ts'

/**
 * Puts and deletes kept in the history of the object metadata space, which has the content of deleted small objects. The
 * first list page after a restart reads every tombstone under its prefix, which takes about 200 ms with this many.
 */
const MAX_OBJECT_METADATA_CHANGES = 50_000
/** Only requests in progress read old revisions of object metadata. */
const MIN_OBJECT_METADATA_RETENTION_MS = 60_000

/** As in etcd, a retention of 0 keeps all history. */
export function keepsAll(options: AutoCompaction): boolean {
  return (options.mode === 'periodic' ? options.retentionMs : options.revisions) === 0
}

function rulesOf({ options }: MemberState, { name, hasFullPartitionKey }: ServedSpace): HistoryRules {
  const { autoCompaction } = options
  const retention = autoCompaction === undefined || keepsAll(autoCompaction) ? undefined : autoCompaction
  const quotaBytes = quotaOf(quotaOptionOf(options, name))
  const isShard = hasFullPartitionKey !== undefined
  if (name !== OBJECT_METADATA_SPACE)
    return { retention, limits: autoCompaction === undefined ? { quotaBytes } : undefined, isShard }
  // A retention only shortens the history of object metadata, which holds the content of small objects.
  const limits = { quotaBytes, maxChanges: MAX_OBJECT_METADATA_CHANGES }
  if (retention?.mode !== 'periodic') return { retention: undefined, limits, isShard }
  const retentionMs = Math.max(retention.retentionMs, MIN_OBJECT_METADATA_RETENTION_MS)
  return { retention: { mode: 'periodic', retentionMs }, limits, isShard }
}

export function compactorHostOf(member: MemberState, served: ServedSpace, usedBytes: () => number): CompactorHost {
  const { world, settings, storage, storageGuard, self } = member
  const { name, space, replica, serverOf } = served
  const rules = rulesOf(member, served)
  const warnings = createWarnings(member)
  return {
    rules,
    uptime: replica.uptime,
    store: () => replica.store,
    leads: () => replica.status().role === 'leader',
    pin: () => oldestPin(replica.store),
    usedBytes,
    liveBytes: () =>
      replica.bounds === undefined
        ? usedBytes()
        : bytesOf(replica.store.sample(replica.bounds, () => world.random.fraction())),
    isRemovalHeld: () => holdsOldVersions(replica.splits),
    countsForDisk: () =>
      replica.status().config.voters.some((voter) => serverOf(voter) === self) && !replica.lacksRoomForSnapshot(),
    oversizedSnapshots: () => replica.oversizedSnapshots(),
    isVoter: (snapshot) => replica.status().config.voters.includes(snapshot.to),
    scan(done) {
      const sizes = new HistorySizes(replica.store)
      const onCounted = (storedBytes: number): void => done({ storedBytes, sizes })
      return countStored(world, storage.engine, space, onCounted, (key, value) => sizes.add(key, value))
    },
    compact({ revision, reason }, done) {
      const deadlineMs = world.clock.monotonicMs() + settings.requestTimeoutMs
      const overridesPin = rules.isShard && revision > (oldestPin(replica.store)?.revision ?? revision)
      const kind = overridesPin ? 'compact' : 'autoCompact'
      const bytes =
        kind === 'autoCompact'
          ? AUTO_COMPACTION.encode({ revision, reason })
          : COMPACTION_REQUEST.encode({ revision, physical: false })
      replica.propose({ kind, bytes, session: undefined, deadlineMs }, (result) =>
        done(result.ok || result.error.code === 'compacted' ? undefined : result.error),
      )
    },
    whenRemoved: (revision, callback) => replica.whenOldVersionsRemoved(revision, callback),
    onShortened: (revision) => storageGuard.onCompacted(name, revision),
    onSnapshotTooLarge(snapshot) {
      if (snapshot === undefined) return warnings.clear('snapshot-too-large')
      const server = member.directory.nameOf(serverOf(snapshot.to) ?? snapshot.to)
      const what = `the replica of the space ${name} on ${server} cannot catch up`
      const why = `its disk has room for only ${mebibytes(snapshot.roomBytes)} of a Raft snapshot`
      return warnings.raise('snapshot-too-large', `${what}: ${why}. Enlarge that disk, or delete data and compact.`)
    },
    onScanned: () => void storageGuard.compactForDisk(),
  }
}
