/**
 * Compacts history that exceeds its share of this server's disk (`disk-budget.ts`), long before it reaches the quota.
 * Any replica proposes that, so the smallest disk decides. Each step removes the older half of the largest history.
 *
 * A compaction cannot be undone, so it follows a scan that has measured what it frees, never an estimate.
 */
import type { SpaceId } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { holdsOldVersions, HistorySizes, oldestPin, type Replica } from '../../../replication/replica/index.ts'
import type { EngineReader } from '../../../storage/engine/index.ts'
import type { CompactorHost } from './compactor.ts'
import { countStored } from './stored-bytes.ts'

/** A deletion supersedes one version, and adds a tombstone that is at most as large. */
const HISTORY_PER_SUPERSEDED_BYTE = 2
/** The next scan waits until the history may have grown by this fraction of the budget. */
const RESCAN_FRACTION = 1 / 8

export type CompactableSpace = {
  readonly name: string
  readonly space: SpaceId
  readonly replica: Pick<Replica, 'store' | 'splits' | 'whenOldVersionsRemoved'>
  readonly compact: CompactorHost['compact']
}

export type DiskCompactorHost = {
  readonly engine: Pick<EngineReader, 'scan'>
  readonly spaces: () => readonly CompactableSpace[]
  /** Infinity while even the whole database is within the budget. */
  readonly budgetBytes: () => number
  readonly onCompacted: (name: string, revision: number) => void
}

type SpaceHistory = {
  readonly space: CompactableSpace
  readonly measuredBytes: number
  /** An upper bound on what has been added since the scan. */
  readonly unmeasuredBytes: number
  /** The revision at which a compaction removes half of the measured bytes. */
  readonly halfway: number
}
type Scan = { readonly sizes: HistorySizes; readonly supersededBytes: number }
type State =
  | { readonly type: 'idle' | 'compacting' | 'closed' }
  | { readonly type: 'scanning'; readonly cancel: () => void }

export class DiskCompactor {
  readonly #world: Pick<World, 'clock' | 'diagnostics'>
  readonly #host: DiskCompactorHost
  /** By MVCC store, which a snapshot or a restore replaces. */
  readonly #scans = new WeakMap<object, Scan>()
  #state: State = { type: 'idle' }

  constructor(world: Pick<World, 'clock' | 'diagnostics'>, host: DiskCompactorHost) {
    this.#world = world
    this.#host = host
  }

  /** Starts a scan or a compaction if one is due. Returns whether one is running. */
  makeRoom(): boolean {
    if (this.#state.type === 'idle') this.#startIfDue()
    return this.#state.type === 'scanning' || this.#state.type === 'compacting'
  }

  close(): void {
    if (this.#state.type === 'scanning') this.#state.cancel()
    this.#state = { type: 'closed' }
  }

  #startIfDue(): void {
    const budgetBytes = this.#host.budgetBytes()
    if (budgetBytes === Number.POSITIVE_INFINITY) return
    const spaces = this.#host.spaces().filter(({ replica }) => !holdsOldVersions(replica.splits))
    // The budget is too low until the last compaction has freed its pages.
    const collecting = spaces.find(({ replica: { store } }) => store.oldVersionsRemovedTo() < store.compactedRevision)
    if (collecting !== undefined) return this.#awaitRemoval(collecting)
    const histories = spaces.map((space) => this.#historyOf(space))
    const measuredBytes = histories.reduce((sum, history) => sum + history.measuredBytes, 0)
    const unmeasuredBytes = histories.reduce((sum, history) => sum + history.unmeasuredBytes, 0)
    if (measuredBytes >= budgetBytes) {
      const largest = histories.reduce((a, b) => (b.measuredBytes > a.measuredBytes ? b : a))
      this.#compact(largest.space, largest.halfway)
    } else if (measuredBytes + unmeasuredBytes >= budgetBytes && unmeasuredBytes >= budgetBytes * RESCAN_FRACTION)
      this.#scan(histories.reduce((a, b) => (b.unmeasuredBytes > a.unmeasuredBytes ? b : a)).space)
  }

  /** The history that no pin protects. */
  #historyOf(space: CompactableSpace): SpaceHistory {
    const { store } = space.replica
    const scan = this.#scans.get(store)
    if (scan === undefined) return { space, measuredBytes: 0, unmeasuredBytes: Number.POSITIVE_INFINITY, halfway: 0 }
    const through = oldestPin(store)?.revision ?? store.revision
    const { sizeBytes, halfway } = scan.sizes.between(store.compactedRevision, through)
    const unmeasuredBytes = (store.supersededBytes() - scan.supersededBytes) * HISTORY_PER_SUPERSEDED_BYTE
    return { space, measuredBytes: sizeBytes, unmeasuredBytes, halfway }
  }

  #scan({ space, replica: { store } }: CompactableSpace): void {
    const scan = { sizes: new HistorySizes(store), supersededBytes: store.supersededBytes() }
    const onScanned = (): void => {
      this.#scans.set(store, scan)
      this.#continue()
    }
    const cancel = countStored(this.#world, this.#host.engine, space, onScanned, (key, value) =>
      scan.sizes.add(key, value),
    )
    this.#state = { type: 'scanning', cancel }
  }

  #compact({ name, compact }: CompactableSpace, revision: number): void {
    this.#state = { type: 'compacting' }
    compact(revision, (problem) => {
      if (this.#state.type === 'closed') return
      if (problem === undefined) {
        this.#host.onCompacted(name, revision)
        return this.#continue()
      }
      this.#state = { type: 'idle' }
      this.#world.diagnostics.log('warn', 'history-not-cleared', {
        to: revision,
        code: problem.code,
        message: problem.message,
      })
    })
  }

  #awaitRemoval({ replica }: CompactableSpace): void {
    this.#state = { type: 'compacting' }
    replica.whenOldVersionsRemoved(replica.store.compactedRevision, () => {
      if (this.#state.type !== 'closed') this.#state = { type: 'idle' }
    })
  }

  #continue(): void {
    this.#state = { type: 'idle' }
    this.#startIfDue()
  }
}
