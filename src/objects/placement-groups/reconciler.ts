/**
 * Reconciles the local chunks with the blob records. It runs anti-entropy at startup, on replica set changes, after a
 * watch gap and daily, and applies watch events in between.
 *
 * A joining replica becomes a full one after an anti-entropy pass that finds nothing missing. A leaving replica is
 * removed once enough remaining ones have completed another such pass. Blobs lost on all servers block neither step.
 */
import { invariant, labChecksEnabled, latin1 } from '../../platform/base/index.ts'
import { createSemaphore, type ChunkStore, type BlobName } from '../../storage/blobs/index.ts'
import type { Tasks } from '../../platform/tasks/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import { EMPTY_GROUP, type AntiEntropyContext } from './anti-entropy.ts'
import { createAntiEntropyScheduler } from './anti-entropy-scheduler.ts'
import { createCatchUp } from './catch-up.ts'
import { createDeletions } from './deletions.ts'
import { MAX_CONCURRENT_FETCHES, missingOf, type SizedBlob } from './fetch-chunks.ts'
import type { BlobState } from './lost-blobs.ts'
import { repairBlob } from './repair.ts'
import type { PlacementGroup, PlacementGroupRecord } from './records.ts'
import { needsAntiEntropy, fingerprintOf, afterVerified } from './records.ts'
import { verifyBlob, type BlobVerdict } from './scrubber.ts'
import type { PlacementMap } from './placement-map.ts'
import { readBlobState } from './group-scan.ts'
import { createGroupStats, sizeOf, type GroupStatsTable } from './group-stats.ts'
import { decodeBlobRecord, BLOB_RECORDS, type WatchChange } from '../metadata/index.ts'

/**
 * Watch events for blob records are batched for this long, so that a slightly slow upload can arrive before its blob is
 * fetched from peers.
 */
const COLLECT_MS = 5_000
/** Bounds the reserved ids whose commit or deletion the watch has missed. */
const MAX_RESERVED = 10_000

/** Counts of corrupt chunks found and repaired. */
export type Damage = { readonly found: number; readonly repaired: number }

export interface Reconciler {
  readonly tallies: Pick<GroupStatsTable, 'get'>
  readonly damage: Damage
  /** Handles a watch event for a blob record. */
  onBlob(change: WatchChange): void
  /** Called when a blob or one of its chunks has been written locally. */
  onWritten(blob: BlobName): void
  /** Called for a newly created placement group. */
  begin(group: number): void
  /** Called when a placement group's replica set changes. */
  onShard(group: PlacementGroup, before: PlacementGroupRecord): void
  /** Runs anti-entropy on one placement group, because watch events may have been missed. */
  compare(group: number): void
  /** Runs anti-entropy on all placement groups, because watch events may have been missed. */
  compareAll(): void
  /** Verifies a local blob that is suspected to be corrupt, and repairs its bad chunks. */
  check(blob: BlobName): void
  /** The same for a scrub, which has read the blob's records. */
  readonly verify: (state: BlobState, done: (verdict: BlobVerdict) => void) => void
  /** Schedules anti-entropy after a peer failed to find a blob on this server. */
  miss(blob: BlobName): void
  close(): void
}

export type ReconcilerContext = Omit<AntiEntropyContext, 'fetchSlots'> & {
  readonly tasks: Tasks
  readonly map: PlacementMap
  readonly chunks: ChunkStore
}

export function createReconciler(options: ReconcilerContext): Reconciler {
  const context = { ...options, fetchSlots: createSemaphore(MAX_CONCURRENT_FETCHES) }
  const { world, self, map, chunks } = context
  const stats = createGroupStats()
  const damage = { found: 0, repaired: 0 }
  let written = new Map<string, SizedBlob>()
  /** The blobs that were still being written at the last collection, each with the end of its count as incomplete. */
  let slowWrites: SlowWrites = new Map()
  const deletions = createDeletions(chunks)
  /** Placement groups for which a blob record's watch event arrived before the placement map knew the group. */
  const early = new Set<number>()
  /** The ids of blobs being verified or repaired. */
  const checking = new Set<string>()
  /** For each placement group, the replica set under which the local replica was last found complete. */
  const verifiedFingerprints = new Map<number, string>()
  /** The ids of uncommitted blobs that were reserved since this server started, so no crash has left chunks of them. */
  const reserved = new Set<string>()
  let isClosed = false
  let collecting: Timer | undefined

  const isLocal = (group: PlacementGroupRecord | undefined): boolean =>
    group?.copies.some(({ server }) => server === self) === true

  /**
   * Records in the placement group that the local replica has all blobs, if a replica move is waiting for that. Returns
   * false if it is not known to have them.
   */
  const reportComplete = (number: number): boolean => {
    const group = map.get(number)
    if (group === undefined || !isLocal(group) || verifiedFingerprints.get(number) !== fingerprintOf(group))
      return false
    const replicas = afterVerified(group, self)
    if (replicas !== undefined)
      map.change(group, replicas, (onReported) => {
        if (!onReported.ok) antiEntropy.beginLater(number)
      })
    return true
  }

  const antiEntropy = createAntiEntropyScheduler({
    ...context,
    all: () => map.all().map(({ number }) => number),
    isElsewhere: (number) => map.get(number) !== undefined && !isLocal(map.get(number)),
    deletions: deletions.countOf,
    onBegin: stats.begin,
    onUnreadable: (number) => stats.set(number, undefined),
    onCompared(number, compared) {
      // If this server became a replica during the anti-entropy pass, that pass checked nothing, so discard its counts.
      stats.set(number, isLocal(compared) && isLocal(map.get(number)) ? compared : undefined)
      verifiedFingerprints.delete(number)
      if (compared.late > 0) return
      damage.found += compared.damaged
      if (compared.lost === 0) damage.repaired += compared.damaged
      verifiedFingerprints.set(number, fingerprintOf(compared))
      reportComplete(number)
    },
  })
  const compare = antiEntropy.begin

  const fetchMissing = createCatchUp({ ...options, stats, antiEntropy, deletions: deletions.countOf })

  const collect = (): void => {
    collecting ??= world.clock.setTimer(COLLECT_MS, () => {
      collecting = undefined
      const late = Array.from(written.values())
      written = new Map()
      for (const lateBlob of late)
        if (chunks.stateOf(lateBlob.blob) === 'coming') written.set(lateBlob.blob.id, lateBlob)
      slowWrites = countSlowWrites(stats, slowWrites, written)
      if (written.size > 0) collect()
      const missing = late.flatMap((lateBlob) =>
        chunks.stateOf(lateBlob.blob) === undefined ? missingOf(lateBlob, chunks, undefined) : [],
      )
      fetchMissing(missing)
      deletions.flush(compare)
    })
  }

  const repair = (state: BlobState, done: (verdict: BlobVerdict) => void): void => {
    const { blob, note } = state
    if (checking.has(blob.id) || isClosed) return done('busy')
    checking.add(blob.id)
    return verifyBlob(world, chunks, { blob, sizeBytes: note.sizeBytes }, (missing, damaged) => {
      if (missing.length === 0) {
        checking.delete(blob.id)
        return done('intact')
      }
      return repairBlob(context, chunks, { asked: state, missing }, (outcome) => {
        checking.delete(blob.id)
        // Do not count corruption that cannot be repaired yet: it will be found again.
        if (outcome !== 'late') damage.found += damaged
        else if (damaged > 0) {
          antiEntropy.markCorrupt(blob)
          stats.defer(blob.group, 1)
        }
        if (outcome === 'whole') damage.repaired += damaged
        if (damaged > 0) world.diagnostics.log('warn', 'files-damaged', { part: blob.id, chunks: damaged, outcome })
        compare(blob.group)
        done(outcome === 'whole' ? 'repaired' : 'unrepaired')
      })
    })
  }

  return {
    tallies: stats,
    damage,
    verify: repair,
    onBlob({ stored, isDeleted, before }) {
      const blob = blobOfKey(stored.key)
      const { id } = blob
      if (id !== '' && map.get(blob.group) === undefined) early.add(blob.group)
      if (id === '' || !isLocal(map.get(blob.group))) return
      stats.change(blob.group, { id, revision: stored.modRevision, before, after: isDeleted ? undefined : stored })
      const wasReserved = reserved.delete(id)
      if (isDeleted) {
        written.delete(id)
        // An aborted write removes its own chunks. Most such ids were never used at all.
        if (wasReserved && before?.version === 1 && chunks.stateOf(blob) === undefined) return deletions.remember(blob)
        deletions.record(blob, sizeOf(before))
        return collect()
      }
      // Chunks are deleted some time after their record, which is safe only if it never returns.
      if (labChecksEnabled()) invariant(!deletions.has(blob), 'blob-record-not-recreated', id)
      const record = decodeBlobRecord(stored.value)
      if (!record.ok) return
      if (record.value.sizeBytes === 0) return addReserved(reserved, id)
      written.set(id, { blob, sizeBytes: record.value.sizeBytes })
      return collect()
    },
    onWritten(blob) {
      // A blob that was deleted, or whose placement group moved away, while being written leaves orphaned chunks.
      // Anti-entropy removes them.
      const now = map.get(blob.group)
      if (deletions.has(blob)) compare(blob.group)
      // Delay removing the orphaned blob: the uploading server may still copy it from here to another placement group.
      else if (now !== undefined && !isLocal(now)) antiEntropy.beginLater(blob.group)
    },
    begin(group) {
      if (early.has(group)) compare(group)
      else if (isLocal(map.get(group))) stats.set(group, EMPTY_GROUP)
    },
    onShard(group, before) {
      // Skip anti-entropy if the replica set change needs nothing from this server, or its replica is already known to
      // be complete.
      if (needsAntiEntropy(group, before, self) && !reportComplete(group.number)) compare(group.number)
    },
    compare,
    compareAll() {
      for (const { number } of map.all()) compare(number)
    },
    check: (blob) =>
      readBlobState(context, blob, (state) => {
        // Skip blobs marked lost: peers that ask each other for one would keep rediscovering its corruption.
        if (state !== undefined && state.note.lost === undefined) repair(state, () => {})
      }),
    miss(blob) {
      // Anti-entropy asks peers for lost blobs. If each miss triggered the peer's own anti-entropy, the servers would
      // loop forever.
      const isLost = (stats.get(blob.group)?.lost ?? 0) > 0
      // Ignore a miss on a blob that is still arriving: clients often read while the slowest replica is being written.
      if (isLost || chunks.stateOf(blob) === 'coming') return
      // Delay anti-entropy, since the blob may just have been deleted. It is debounced, so repeated misses add no work.
      if (isLocal(map.get(blob.group))) antiEntropy.beginLater(blob.group)
    },
    close() {
      isClosed = true
      antiEntropy.close()
    },
  }
}

type SlowWrites = ReadonlyMap<string, (() => void) | undefined>

/** A write that spans two collections is on a slow or stalled disk. A shorter one is normal for the last replica. */
function countSlowWrites(stats: GroupStatsTable, before: SlowWrites, written: Map<string, SizedBlob>): SlowWrites {
  for (const endCount of before.values()) endCount?.()
  return new Map(
    Array.from(written, ([id, { blob }]) => [id, before.has(id) ? stats.pending(blob.group, 1) : undefined]),
  )
}

/** The id is empty if the key is no blob's. */
function blobOfKey(key: Uint8Array): { readonly group: number; readonly id: string } {
  const [, name = '', id = ''] = /^([0-9a-f]{2})\/([0-9a-f]{32})$/.exec(latin1(key).slice(BLOB_RECORDS.length)) ?? []
  return { group: Number.parseInt(name, 16), id }
}

function addReserved(reserved: Set<string>, id: string): void {
  reserved.add(id)
  const [oldest] = reserved
  if (reserved.size > MAX_RESERVED && oldest !== undefined) reserved.delete(oldest)
}
