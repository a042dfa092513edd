/**
 * Restores a backup into the data directory of one server of a new cluster. Engine and WAL start at the backup's index,
 * as after installing a Raft snapshot. All servers restore from the same file, and the new cluster id keeps them from
 * mixing with old members.
 *
 * The whole file is verified first. The identity file is reserved first and written last, so no server starts from an
 * interrupted restore. Source: etcd 3.4 `clientv3/snapshot/v3_snapshot.go`.
 */
import type { Failure, Result } from '../../../platform/base/index.ts'
import { err, failure, groupId, logIndex, ok, spaceId, term } from '../../../platform/base/index.ts'
import { openEngine, type Engine, type EngineRestore } from '../../../storage/engine/index.ts'
import { openLog } from '../../../storage/wal/index.ts'
import { encodeConfig, type Config } from '../../../raft/index.ts'
import { clusterLevelIn, createRestored, restoredInterval } from '../../../replication/replica/index.ts'
import type { BackupTrailer, BackupHeader, BackupPair } from '../../../protocol/wire/index.ts'
import { createBackupDecoder } from '../../../protocol/wire/index.ts'
import { GITIGNORE, LOST_AND_FOUND, type DirectoryLock, type Timer, type World } from '../../../platform/world/index.ts'
import { HOME_GROUP, HOME_SPACE } from '../groups/home-group.ts'
import type { BootstrapMember, Identity } from '../members/identity.ts'
import { clusterIdOf, memberIdOf, reserveIdentity, saveIdentity } from '../members/identity.ts'
import { LIMITS } from '../limits.ts'

const READ_BYTES = 1024 * 1024
/** How often to check whether the engine's disk is full. */
const POLL_MS = 1_000

export type BackupSummary = BackupHeader & BackupTrailer

/** A sharded space's backup carries the home group's number, so this checks the space id too. */
export const isBackupOfDefault = ({ group, space }: BackupHeader): boolean =>
  group === HOME_GROUP && space === HOME_SPACE

export type RestoreOptions = {
  /** A file that `skein backup` has written. */
  readonly file: string
  /** The new data directory. It must be empty, or not exist. */
  readonly dataDirectory: string
  readonly name: string
  readonly cluster: readonly BootstrapMember[]
  readonly clusterToken?: string
  readonly engine?: 'lmdb' | 'memory'
  /**
   * Raises the store's revision by this amount and marks all earlier ones compacted, so existing clients never see a
   * revision reused.
   */
  readonly bumpRevision?: number
  /** Whether the new cluster mirrors the etcd that this snapshot came from, rejecting clients until cutover. */
  readonly follows?: boolean
}

type Reader = {
  readonly onHeader?: (header: BackupHeader) => void
  /** Receives the backup's next batch of records. It must call `room` when ready for more. */
  readonly onPairs?: (pairs: readonly BackupPair[], onReady: () => void) => void
}

/** Reads and verifies a whole backup. Errors: backup-damaged, data-newer, and those of the disk. */
export function readBackup(
  world: World,
  path: string,
  reader: Reader,
  done: (result: Result<BackupSummary>) => void,
): void {
  let header: BackupHeader | undefined
  let pending: BackupPair[] = []
  const decoder = createBackupDecoder(world, {
    onHeader(found) {
      header = found
      reader.onHeader?.(found)
    },
    onPairs: (pairs) => pending.push(...pairs),
  })
  const withPath = (error: ReturnType<typeof failure>): ReturnType<typeof failure> => ({
    ...error,
    message: `${path}: ${error.message}`,
  })
  world.disk.open(path, { create: false }, (opened) => {
    if (!opened.ok) return done(opened)
    const file = opened.value
    const finishWith = (result: Result<BackupSummary>): void => file.close(() => done(result))
    const step = (offset: number): void =>
      file.read(offset, READ_BYTES, (read) => {
        if (!read.ok) return finishWith(read)
        if (read.value.length === 0) {
          const trailer = decoder.finish()
          if (!trailer.ok) return finishWith(err(withPath(trailer.error)))
          return finishWith(ok({ ...(header as BackupHeader), ...trailer.value }))
        }
        const problem = decoder.push(read.value)
        if (problem !== undefined) return finishWith(err(withPath(problem)))
        const next = (): void => step(offset + read.value.length)
        const pairs = pending
        pending = []
        if (reader.onPairs === undefined || pairs.length === 0) return next()
        return reader.onPairs(pairs, next)
      })
    return step(0)
  })
}

/**
 * Restores a backup into a new data directory, which is unusable if this fails. Errors: those of `readBackup`,
 * invalid-request, already-exists.
 */
export function restoreServer(
  world: World,
  options: RestoreOptions,
  done: (result: Result<BackupSummary>) => void,
): void {
  const cluster = clusterIdOf(options.clusterToken ?? '', options.cluster)
  const self = memberIdOf(cluster, options.name)
  checkServerRestore(world, options, (checked) =>
    checked.ok ? writeDataDirectory(world, options, checked.value, { cluster, self }, done) : done(checked),
  )
}

/** Finds every reason for which `restoreServer` would refuse, and writes nothing. */
export function checkServerRestore(
  world: World,
  options: RestoreOptions,
  done: (result: Result<BackupSummary>) => void,
): void {
  const { dataDirectory: directory, name, cluster: members } = options
  const cluster = clusterIdOf(options.clusterToken ?? '', members)
  if (members.every((member) => member.name !== name))
    return done(
      err(failure('invalid-request', `cannot restore: the cluster list does not name ${JSON.stringify(name)}`)),
    )
  requireEmpty(world, directory, (empty) => {
    if (!empty.ok) return done(empty)
    let clusterLevel = 0
    const onPairs: Reader['onPairs'] = (pairs, onReady) => {
      for (const pair of pairs) clusterLevel = clusterLevelIn(HOME_SPACE, pair) ?? clusterLevel
      onReady()
    }
    return readBackup(world, options.file, { onPairs }, (checked) => {
      if (!checked.ok) return done(checked)
      if (!isBackupOfDefault(checked.value)) {
        const text = `${options.file} is the backup of a single space, and a data directory can be restored only from one of default`
        const hint = 'Restore it into a cluster that runs: skein restore FILE --space NAME'
        return done(err({ ...failure('invalid-request', text), hint }))
      }
      if (checked.value.clusterId === cluster) {
        const text = 'the new cluster would have the id of the one that was backed up: give it another --cluster-token'
        return done(err(failure('invalid-request', text)))
      }
      const level = Math.max(checked.value.level, clusterLevel)
      return done(ok({ ...checked.value, level }))
    })
  })
}

/** Fails if there is anything in the directory. It need not exist. */
function requireEmpty(world: World, directory: string, done: (result: Result<void>) => void): void {
  world.disk.list(directory, (names) => {
    if (!names.ok) return done(names.error.code === 'not-found' ? ok() : names)
    const first = names.value.find((name) => name !== LOST_AND_FOUND && name !== GITIGNORE)
    if (first === undefined) return done(ok())
    return done(err(failure('already-exists', `cannot restore: ${directory} is not empty: it has ${first}`)))
  })
}

function writeDataDirectory(
  world: World,
  options: RestoreOptions,
  backup: BackupSummary,
  { cluster, self }: { readonly cluster: ReturnType<typeof clusterIdOf>; readonly self: ReturnType<typeof memberIdOf> },
  onDone: (result: Result<BackupSummary>) => void,
): void {
  let lock: DirectoryLock | undefined
  const done = (result: Result<BackupSummary>): void => {
    lock?.release()
    onDone(result)
  }
  const { dataDirectory: directory } = options
  const group = groupId(backup.group)
  const index = logIndex(backup.index)
  const members = options.cluster.map((member) => ({ ...member, id: memberIdOf(cluster, member.name) }))
  const config: Config = {
    voters: members.map(({ id }) => id).sort((a, b) => (a < b ? -1 : 1)),
    votersOutgoing: [],
    learners: [],
    learnersNext: [],
    autoLeave: false,
    ...(backup.level > 0 && { level: backup.level }),
  }
  const bump = options.bumpRevision ?? 0
  const compactedAt = bump > 0 ? backup.revision + bump : undefined
  const revision = compactedAt ?? backup.revision

  const finish = (result: Result<unknown>): void => {
    if (!result.ok) return done(result)
    const identity: Identity = {
      cluster,
      member: self,
      token: options.clusterToken ?? '',
      joined: false,
      name: options.name,
      instance: world.random.bytes(16),
      // The server increments its incarnation when it starts.
      incarnation: 0n,
      founded: true,
      address: members.find(({ id }) => id === self)?.address ?? '',
      hasMoved: false,
      removed: false,
      lostDisk: false,
      level: backup.level,
      bootstrap: members,
      peers: new Map(),
      peerLevels: new Map(),
    }
    return saveIdentity(world, directory, identity, (saved) =>
      done(saved.ok ? ok({ ...backup, revision, compactedRevision: compactedAt ?? backup.compactedRevision }) : saved),
    )
  }

  const createLog = (): void => {
    const limits = {
      segmentBytes: LIMITS.segmentBytes,
      markerDelayMs: LIMITS.markerDelayMs,
      fullRetryMs: LIMITS.fullRetryMs,
    }
    let onFull = noop
    openLog(world, { directory: `${directory}/log`, ...limits, onFull: () => onFull() }, (log) => {
      if (!log.ok) return done(log)
      const base = { index, term: term(backup.term), config: encodeConfig(config) }
      const hardState = { term: base.term, vote: undefined, commit: index }
      const text = `there is no space left for ${directory}/log`
      onFull = () => world.endOfTurn(() => log.value.close(() => done(err(failure('disk-full', text)))))
      return log.value.append([{ group, base, hardState }], () => log.value.close(() => finish(ok())))
    })
  }

  const { checkpointBytes, checkpointDelayMs, maxOverlayBytes } = LIMITS
  const noop = (): void => undefined
  const hooks = { onPressure: noop, onDurable: noop }
  const createEngine = (): void => {
    const engineOptions = {
      directory: `${directory}/engine`,
      checkpointBytes,
      checkpointDelayMs,
      maxOverlayBytes,
      ...hooks,
    }
    return openEngine(options.engine ?? 'lmdb', world, engineOptions, (opened) => {
      if (!opened.ok) return done(opened)
      const engine = opened.value
      const interval = restoredInterval(spaceId(backup.space))
      const staged: EngineRestore = engine.openRestore(group, interval.start, interval.end)
      let hasRoom = true
      let refusal: Failure | undefined
      const source = { space: spaceId(backup.space), revision: backup.revision, term: term(backup.term) }
      const target = { ...source, config, members, compactedAt, follows: options.follows === true }
      const restored = createRestored(target, ({ key, value }) => {
        // The storage engine retains the key and value, so copy them rather than keep the whole read buffer alive.
        hasRoom = staged.add(key.slice(), value.slice())
      })
      const readInto = (take: (pair: BackupPair) => void, then: () => void): void => {
        const onPairs: Reader['onPairs'] = (pairs, onReady) => {
          // After a storage engine error, the backup's remaining records are read but discarded.
          if (refusal === undefined) for (const pair of pairs) take(pair)
          if (hasRoom || refusal !== undefined) return onReady()
          return unlessFull(
            world,
            engine,
            (onSettled) => staged.onDrain(() => onSettled(undefined)),
            (why) => {
              refusal = why
              hasRoom = true
              onReady()
            },
          )
        }
        readBackup(world, options.file, { onPairs }, (read) => {
          const problem = read.ok ? refusal : read.error
          if (problem === undefined) return then()
          staged.abort()
          return engine.close(() => done(err(problem)))
        })
      }
      const commit = (): void =>
        unlessFull(
          world,
          engine,
          (onSettled) => staged.commit(index, (committed) => onSettled(committed.ok ? undefined : committed.error)),
          (why) =>
            engine.close((closed) => {
              if (why !== undefined) return done(err(why))
              return closed.ok ? createLog() : done(closed)
            }),
        )
      return readInto(restored.take, () => {
        restored.finish()
        if (restored.hasLater) readInto(restored.takeLater, commit)
        else commit()
      })
    })
  }
  world.disk.makeDirectory(directory, (created) => {
    if (!created.ok) return done(created)
    return world.disk.lock(directory, (locked) => {
      if (!locked.ok) return done(locked)
      lock = locked.value
      // Check again, under the lock, that the data directory is empty: another restore or a server may have started
      // while the backup was verified.
      return requireEmpty(world, directory, (empty) => {
        if (!empty.ok) return done(empty)
        return reserveIdentity(world, directory, (reserved) => (reserved.ok ? createEngine() : done(reserved)))
      })
    })
  })
}

/**
 * Waits for a storage engine operation, but fails if the disk is full: the engine would wait for space and hang the
 * restore.
 */
function unlessFull(
  world: World,
  engine: Engine,
  wait: (onSettled: (refusal: Failure | undefined) => void) => void,
  then: (refusal: Failure | undefined) => void,
): void {
  let isFinished = false
  let timer: Timer | undefined
  const finishWith = (refusal: Failure | undefined): void => {
    if (isFinished) return
    isFinished = true
    timer?.cancel()
    then(refusal)
  }
  const pollDisk = (): void => {
    timer = world.clock.setTimer(POLL_MS, () =>
      engine.checkpoint((result) => {
        if (!result.ok) finishWith(result.error)
        else if (!isFinished) pollDisk()
      }),
    )
  }
  pollDisk()
  wait(finishWith)
}
