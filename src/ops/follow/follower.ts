/**
 * Replicates a running etcd's changes into the Skein cluster that will replace it. This follower process is stateless:
 * Skein stores the replication position, so it can be restarted at any time, and running two is safe.
 */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { Client, Watch } from '../../client/index.ts'
import type {
  FollowedChange,
  FollowedLease,
  FollowedRevision,
  FollowEntry,
  FollowState,
} from '../../protocol/wire/index.ts'
import { MAX_WRITE_BLOCK_MS, retry, transition, unblockWrites, type MigrationClusters } from './phases.ts'

export type Follower = MigrationClusters & {
  /** Called with the replication position after each poll of the etcd. */
  readonly onProgress?: (progress: Progress) => void
}

/** The revision that Skein has replicated, and the source etcd's revision at the last poll. */
export type Progress = { readonly revision: number; readonly etcd: number }

/**
 * The size limit of one batch of etcd changes sent to Skein, below the 2 MiB request limit. A revision is never split.
 */
const ENTRY_BYTES = 1_000_000
const MAX_BATCH_REVISIONS = 2_000
const MAX_BUFFERED_BYTES = 8_000_000
/** The most batches of changes sent to Skein between two polls of the source etcd's revision and leases. */
const ENTRIES_PER_POLL = 20
const LEASE_CONCURRENCY = 50
const POLL_MS = 200
/** After this many polls of etcd without a change, the follower sends Skein an empty batch as a heartbeat. */
const HEARTBEAT_POLLS = 10
const BUSY_MS = 1_000
const IDLE_MS = 5
/**
 * If expected watch events have not arrived after this many `IDLE_MS` pauses, check whether etcd has compacted them.
 */
const STALLED_PAUSES = 1_000
const CHANGE_BYTES = 32

type Waiting = { readonly main: number; readonly changes: FollowedChange[]; sizeBytes: number }

/**
 * Starts or resumes replicating etcd, and returns the migration state. Throws if Skein was not restored from this etcd.
 *
 * Waits for a `skein follow finish` that runs elsewhere. If that was interrupted, re-enables etcd's writes.
 */
export async function startFollowing(clusters: MigrationClusters): Promise<FollowState> {
  const { etcd, skein, pause, onRetrying } = clusters
  for (;;) {
    const state = await skein.maintenance.follow({ type: 'look' })
    if (state.phase === 'open') refuse('the cluster already serves clients, and no longer follows an etcd')
    const { header } = await etcd.range({ key: 'x', countOnly: true })
    const { clusterId = 0n, revision = 0 } = header ?? {}
    if (revision < state.revision)
      refuse(
        `the etcd is at revision ${revision}, and the cluster at ${state.revision}: the snapshot was not one of this etcd`,
      )
    const isFinishing = state.phase === 'equal' || state.alarm !== 0n
    if (!isFinishing) {
      const isInProgress = state.phase === 'following' && state.etcd === clusterId
      return isInProgress ? state : transition(clusters, state, { phase: 'following', etcd: clusterId })
    }
    if (state.nowMs - state.heardMs > MAX_WRITE_BLOCK_MS) await unblockWrites(clusters)
    else {
      onRetrying?.('skein follow finish is under way, or was just interrupted')
      await pause(BUSY_MS)
    }
  }
}

/** Replicates etcd's changes into Skein until `isEnough`, which is called after each poll of etcd, returns true. */
export async function follow(follower: Follower, isEnough: (progress: Progress) => boolean): Promise<Progress> {
  const readState = async (): Promise<FollowState> =>
    retry(follower, async () => follower.skein.maintenance.follow({ type: 'look' }))
  let state = await readState()
  for (;;) {
    try {
      return await followFrom(state, follower, isEnough)
    } catch (error) {
      if (!isCompacted(error)) throw error
      // Another follower, such as `skein follow finish`, may have replicated what this one's watch has missed.
      const current = await readState()
      if (current.revision <= state.revision) throw error
      state = current
    }
  }
}

async function followFrom(
  state: FollowState,
  follower: Follower,
  isEnough: (progress: Progress) => boolean,
): Promise<Progress> {
  const { etcd, skein, pause, onProgress } = follower
  const withRetry = <T>(request: () => Promise<T>): Promise<T> => retry(follower, request)
  let quietPolls = 0
  const leases = new Set(state.leases.map(({ id }) => id))
  let { revision } = state
  let seen = revision
  const buffer = bufferWatch(etcd.watch({ prefix: '', startRevision: revision + 1 }), pause)
  const propose = async (entry: Omit<Extract<FollowEntry, { type: 'news' }>, 'type'>): Promise<void> => {
    ;({ revision } = await withRetry(async () => skein.maintenance.follow({ type: 'news', ...entry })))
    quietPolls = 0
  }
  try {
    for (;;) {
      const { header } = await withRetry(async () => etcd.range({ key: 'x', countOnly: true }))
      if (header?.clusterId !== state.etcd)
        refuse('the etcd’s cluster id has changed: a different etcd now responds at its address')
      const etcdRevision = header.revision
      // An etcd that was restored, or started on empty disks, keeps its cluster id.
      if (etcdRevision < seen)
        refuse(`the etcd was at revision ${seen}, and is now at ${etcdRevision}: it was restored or recreated`)
      seen = etcdRevision
      const isBehind = (): boolean => revision < etcdRevision
      for (let entries = 0, idle = 0; isBehind() && entries < ENTRIES_PER_POLL;) {
        if (buffer.problem !== undefined) throw explained(buffer.problem)
        const revisions = buffer.take()
        const [first] = revisions
        // etcd 3.4 accepts a watch from its compacted revision, but skips the deletions of that revision.
        const mayHaveSkipped = first === undefined ? ++idle % STALLED_PAUSES === 0 : first.main > revision + 1
        if (mayHaveSkipped) await throwIfCompacted(follower, revision)
        if (first === undefined) await pause(IDLE_MS)
        else {
          idle = 0
          await propose({ seen: etcdRevision, revisions, granted: [], gone: [] })
          entries++
        }
      }
      const changed = await withRetry(async () => changedLeases(etcd, leases))
      if (changed.granted.length + changed.gone.length > 0 || ++quietPolls >= HEARTBEAT_POLLS) {
        await propose({ seen: etcdRevision, revisions: [], ...changed })
        for (const { id } of changed.granted) leases.add(id)
        for (const id of changed.gone) leases.delete(id)
      }
      onProgress?.({ revision, etcd: etcdRevision })
      if (isEnough({ revision, etcd: etcdRevision })) return { revision, etcd: etcdRevision }
      if (revision >= etcdRevision) await pause(POLL_MS)
    }
  } finally {
    buffer.close()
  }
}

type WatchBuffer = {
  /** The error that closed the watch on etcd, if any. */
  readonly problem: unknown
  /** Removes and returns the oldest buffered revisions that fit into one batch for Skein. */
  take(): readonly FollowedRevision[]
  close(): void
}

/** Buffers the events of the watch on etcd, so that revisions can be sent to Skein in batches. */
function bufferWatch(watch: Watch, pause: Follower['pause']): WatchBuffer {
  let waiting: Waiting[] = []
  let waitingBytes = 0
  let problem: unknown
  let isClosed = false
  const isFull = (): boolean => !isClosed && waitingBytes > MAX_BUFFERED_BYTES
  const read = async (): Promise<void> => {
    for await (const { events } of watch) {
      for (const { type, kv } of events) {
        const { key, value, lease, modRevision: main } = kv
        const change: FollowedChange = { key, value: type === 'put' ? value : undefined, lease }
        const sizeBytes = key.length + value.length + CHANGE_BYTES
        const last = waiting.at(-1)
        // Group events by revision, so that a batch never ends within one.
        if (last?.main === main) {
          last.changes.push(change)
          last.sizeBytes += sizeBytes
        } else waiting.push({ main, changes: [change], sizeBytes })
        waitingBytes += sizeBytes
      }
      while (isFull()) await pause(IDLE_MS)
    }
  }
  read().catch((error: unknown) => (problem = error))
  return {
    get problem() {
      return problem
    },
    take() {
      let [count, sizeBytes] = [0, 0]
      for (const entry of waiting) {
        if (count > 0 && (count >= MAX_BATCH_REVISIONS || sizeBytes + entry.sizeBytes > ENTRY_BYTES)) break
        count++
        sizeBytes += entry.sizeBytes
      }
      const taken = waiting.slice(0, count)
      waiting = waiting.slice(count)
      waitingBytes -= sizeBytes
      return taken
    },
    close() {
      isClosed = true
      watch.close()
    },
  }
}

/**
 * Finds the leases granted and removed in etcd by polling, as it has no lease watch. One that comes and goes between
 * polls shows only as key deletions.
 */
async function changedLeases(
  etcd: Client,
  knownIds: ReadonlySet<bigint>,
): Promise<{ readonly granted: readonly FollowedLease[]; readonly gone: readonly bigint[] }> {
  const current = new Set(await etcd.leases())
  const granted = await leaseTimes(
    etcd,
    [...current].filter((id) => !knownIds.has(id)),
  )
  return { granted, gone: [...knownIds].filter((id) => !current.has(id)) }
}

/** Returns the granted TTL of each lease that still exists. While its writes are blocked, an etcd revokes none. */
export async function leaseTimes(etcd: Client, ids: readonly bigint[]): Promise<readonly FollowedLease[]> {
  const leases: FollowedLease[] = []
  for (let offset = 0; offset < ids.length; offset += LEASE_CONCURRENCY) {
    const batch = ids.slice(offset, offset + LEASE_CONCURRENCY)
    const times = await Promise.all(batch.map(async (id) => etcd.leaseTimeToLive(id, { includeExpired: true })))
    for (const [i, id] of batch.entries()) {
      const time = times[i]
      if (time !== undefined) leases.push({ id, ttl: time.grantedSeconds })
    }
  }
  return leases
}

/** Throws if the etcd has compacted changes that came after `revision`. */
async function throwIfCompacted(clusters: MigrationClusters, revision: number): Promise<void> {
  await retry(clusters, async () => clusters.etcd.range({ key: 'x', countOnly: true, revision })).catch(
    (error: unknown) => {
      throw explained(error)
    },
  )
}

const isCompacted = (error: unknown): boolean => error instanceof SkeinError && error.code === 'compacted'

function explained(error: unknown): unknown {
  if (!isCompacted(error)) return error
  const hint =
    'Create a new cluster from a new snapshot. Let the etcd keep its history for longer meanwhile: --auto-compaction-retention.'
  return new SkeinError({
    ...failure('compacted', 'the etcd has compacted changes that the cluster still needs'),
    hint,
  })
}

function refuse(message: string): never {
  throw new SkeinError(failure('wrong-cluster', message))
}
