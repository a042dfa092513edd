/**
 * Makes a space's Raft snapshot fit on a follower that has rejected it. The follower stages a snapshot beside its old
 * state, and cannot compact that while it lags, so the leader compacts the history instead. If even the live data does
 * not fit, it keeps the history, and warns.
 */
import type { MemberId } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { holdsOldVersions, HistorySizes, oldestPin } from '../../../replication/replica/index.ts'
import type { OversizedSnapshot, Replica } from '../../../replication/replica/index.ts'
import type { EngineReader } from '../../../storage/engine/index.ts'
import type { CompactableSpace } from './disk-compactor.ts'
import { countStored } from './stored-bytes.ts'
import { createWarnings, mebibytes, type StorageWarnings, type WarningHost } from './warnings.ts'

/** The history's share of the room beside the live data. The rest is for the writes until the next snapshot. */
const HISTORY_FRACTION = 3 / 4

export type SnapshotCompactorHost = {
  readonly name: string
  readonly engine: Pick<EngineReader, 'scan'>
  readonly replica: Pick<Replica, 'oversizedSnapshots' | 'status'>
  /** Undefined if the user has set a retention. */
  readonly compactable: CompactableSpace | undefined
  readonly serverNameOf: (replica: MemberId) => string
  readonly onCompacted: (revision: number) => void
}

/** The oldest revision whose compaction leaves a snapshot within `roomBytes`. Undefined if none does. */
function revisionThatFits(
  { store }: CompactableSpace['replica'],
  sizes: HistorySizes,
  storedBytes: number,
  roomBytes: number,
): number | undefined {
  const through = oldestPin(store)?.revision ?? store.revision
  let revision = store.compactedRevision
  let history = sizes.between(revision, through)
  const spareBytes = roomBytes - (storedBytes - history.sizeBytes)
  if (spareBytes <= 0) return undefined
  while (history.sizeBytes > spareBytes * HISTORY_FRACTION) {
    revision = history.halfway
    history = sizes.between(revision, through)
  }
  return revision
}

export class SnapshotCompactor {
  readonly #world: World
  readonly #host: SnapshotCompactorHost
  readonly #warnings: StorageWarnings
  readonly #handled = new WeakSet<OversizedSnapshot>()
  #cancelScan: (() => void) | undefined

  constructor(server: WarningHost, host: SnapshotCompactorHost) {
    this.#world = server.world
    this.#host = host
    this.#warnings = createWarnings(server)
  }

  /** Call it every few seconds. */
  check(): void {
    const { replica, compactable } = this.#host
    const rejected = replica.oversizedSnapshots()
    if (rejected.length === 0) return this.#warnings.clear('snapshot-too-large')
    // The first attempt may meet a follower that has just started, and has yet to truncate its WAL.
    const snapshot = rejected.find((each) => each.isRepeated && !this.#handled.has(each))
    if (snapshot === undefined || this.#cancelScan !== undefined) return undefined
    // A learner's deploy may yet be undone, and a compaction cannot.
    const isVoter = replica.status().config.voters.includes(snapshot.to)
    if (compactable === undefined || !isVoter) return this.#warn(snapshot)
    const { store, splits } = compactable.replica
    // A scan would count versions that are about to be removed as live data.
    if (holdsOldVersions(splits) || store.oldVersionsRemovedTo() < store.compactedRevision) return undefined
    return this.#scan(compactable, snapshot)
  }

  close(): void {
    this.#cancelScan?.()
  }

  #scan(space: CompactableSpace, snapshot: OversizedSnapshot): void {
    const { store } = space.replica
    const { compactedRevision } = store
    const sizes = new HistorySizes(store)
    const onScanned = (storedBytes: number): void => {
      this.#cancelScan = undefined
      const isCurrent = this.#host.replica.oversizedSnapshots().includes(snapshot)
      if (!isCurrent || store.compactedRevision !== compactedRevision) return undefined
      this.#handled.add(snapshot)
      if (storedBytes <= snapshot.roomBytes) return undefined
      const revision = revisionThatFits(space.replica, sizes, storedBytes, snapshot.roomBytes)
      if (revision === undefined) return this.#warn(snapshot)
      return space.compact(revision, (problem) => {
        if (problem === undefined) return this.#host.onCompacted(revision)
        this.#handled.delete(snapshot)
        const { code, message } = problem
        return this.#world.diagnostics.log('warn', 'history-not-cleared', { to: revision, code, message })
      })
    }
    this.#cancelScan = countStored(this.#world, this.#host.engine, space.space, onScanned, (key, value) =>
      sizes.add(key, value),
    )
  }

  #warn(snapshot: OversizedSnapshot): void {
    const { name, serverNameOf } = this.#host
    this.#handled.add(snapshot)
    const what = `the replica of the space ${name} on ${serverNameOf(snapshot.to)} cannot catch up`
    const why = `its disk has room for only ${mebibytes(snapshot.roomBytes)} of a Raft snapshot`
    this.#warnings.raise('snapshot-too-large', `${what}: ${why}. Enlarge that disk, or delete data and compact.`)
  }
}
