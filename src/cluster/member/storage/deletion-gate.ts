/**
 * Admits deletes to a nearly full disk. A delete adds to the database until its history is compacted, and no compaction
 * can overtake it in the log. One that ran out of room could be neither finished nor cancelled, and would stop all reads.
 */
import { failure, fullFailure, PHRASE, type Failure } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { oldestPin, type Replica } from '../../../replication/replica/index.ts'
import { measureDeletion, type DeletionCost, type DeletionTarget, type ScanHost } from './deletion-cost.ts'
import { deleteRoomBytes, growthRoomBytes } from './disk-budget.ts'
import { createWaitingWrites, type WaitingHost, type WaitingWrites } from './quota-wait-queue.ts'
import type { Storage } from './storage.ts'
import { mebibytes } from './warnings.ts'

/** No delete costs more than this many times the database, beside its working room. */
const MAX_COST_FACTOR = 4
const MAX_WORKING_BYTES = 8 * 2 ** 20
/** A delete this small may use the WAL's room, or a disk that other programs have filled could never be emptied. */
const SMALL_BYTES = 256 * 2 ** 10
/** That ends at this much history which only its owner may compact. */
const MAX_KEPT_BYTES = 2 ** 20
/** The advised batch leaves a margin for the writes until it arrives. */
const ADVISED_FRACTION = 7 / 8

const INTERRUPTED = failure('too-many-requests', 'the replica was replaced or closed while a delete was measured')

export type DeletingSpace = ScanHost & {
  /** The history that a retention or a pin keeps the server from compacting. */
  readonly keptHistoryBytes: () => number
}

/** A store counts only what has been replaced or deleted since it was opened. */
export function keptHistoryBytes(store: Replica['store'] | undefined, hasRetention: boolean): number {
  const isKept = store !== undefined && (hasRetention || oldestPin(store) !== undefined)
  return isKept ? store.supersededBytes() - store.removedBytes().atLeast : 0
}

/** An admitted delete counts against the room until `release` is called. */
export type DeletionVerdict = { readonly refusal: Failure } | { readonly release: () => void }

export type DeletionGateHost = Pick<WaitingHost, 'makeRoom' | 'flush'> & {
  readonly storage: Pick<Storage, 'diskUsage' | 'engine'>
  /** The cost of the other writes that are admitted and not applied. */
  readonly inFlightBytes: () => number
}

export class DeletionGate {
  readonly #host: DeletionGateHost
  /** A large delete that waits in vain must not hold up the small ones, which make room for it. */
  readonly #waiting: Readonly<Record<'small' | 'large', WaitingWrites>>
  #inFlightBytes = 0

  constructor(world: Pick<World, 'clock'>, host: DeletionGateHost) {
    this.#host = host
    const createQueue = (): WaitingWrites =>
      createWaitingWrites(world, {
        checkFit: (costBytes, done) => done(costBytes <= this.#roomBytes() ? 'well' : 'full'),
        makeRoom: (isFull) => this.#inFlightBytes > 0 || host.makeRoom(isFull),
        flush: host.flush,
        refuse: (_costBytes, done) => done(undefined),
        maxWaitingBytes: Number.POSITIVE_INFINITY,
      })
    this.#waiting = { small: createQueue(), large: createQueue() }
  }

  get inFlightBytes(): number {
    return this.#inFlightBytes
  }

  /** Whether even a delete of everything fits, so that none needs to be measured. */
  isAmple(): boolean {
    return this.#roomBytes() >= MAX_COST_FACTOR * this.#host.storage.engine.sizeBytes() + MAX_WORKING_BYTES
  }

  /** May wait for a compaction or a checkpoint. `isClaimed`: the delete finishes jobs, and a worker cannot split it. */
  admit(
    space: DeletingSpace,
    targets: readonly DeletionTarget[],
    done: (verdict: DeletionVerdict) => void,
    isClaimed: boolean = false,
  ): void {
    const arePagesPinned = this.#host.storage.diskUsage()?.arePagesPinned === true
    measureDeletion(space, targets, arePagesPinned, (cost) => {
      if (cost === undefined) return done({ refusal: INTERRUPTED })
      const decide = (): DeletionVerdict =>
        isClaimed || cost.growthBytes <= this.#growthRoomBytes(cost)
          ? this.#admitted(cost)
          : {
              refusal: tooLarge(
                { ...cost, costBytes: cost.growthBytes },
                this.#growthRoomBytes(cost),
                this.#keysThatMayGrow(cost),
              ),
            }
      if (cost.keyCount === 0 || cost.costBytes <= this.#roomBytes()) return done(decide())
      const isSmall = cost.keyCount === 1 || cost.costBytes <= SMALL_BYTES
      return this.#waiting[isSmall ? 'small' : 'large'].add(cost.costBytes, (problem) => {
        if (problem?.code === 'stopping') return done({ refusal: problem })
        const roomBytes = this.#roomBytes()
        const mayOverdraw = space.keptHistoryBytes() < MAX_KEPT_BYTES
        if (cost.costBytes <= roomBytes || (isSmall && mayOverdraw)) return done(decide())
        const advisedKeys = cost.keysWithin(roomBytes * ADVISED_FRACTION)
        const maxKeys = mayOverdraw ? Math.max(advisedKeys, cost.keysWithin(SMALL_BYTES), 1) : advisedKeys
        return done({ refusal: tooLarge(cost, roomBytes, Math.min(maxKeys, this.#keysThatMayGrow(cost))) })
      })
    })
  }

  close(): void {
    this.#waiting.small.close()
    this.#waiting.large.close()
  }

  #roomBytes(): number {
    return deleteRoomBytes(this.#host.storage.diskUsage()) - 2 * this.#host.inFlightBytes() - this.#inFlightBytes
  }

  /** The file never gives back what it takes of the WAL's room, and a commit that meets a full disk stops all reads. */
  #growthRoomBytes({ largestBytes }: DeletionCost): number {
    const usage = this.#host.storage.diskUsage()
    const leftBytes = growthRoomBytes(usage) - (usage?.dirtyBytes ?? 0) - this.#inFlightBytes
    // No batch is smaller than one value.
    return Math.max(leftBytes, largestBytes + SMALL_BYTES)
  }

  #keysThatMayGrow(cost: DeletionCost): number {
    return Math.max(1, cost.keysGrowingWithin(this.#growthRoomBytes(cost) * ADVISED_FRACTION))
  }

  #admitted({ costBytes }: DeletionCost): DeletionVerdict {
    // Whole numbers, so that the sum returns to 0.
    const heldBytes = Math.ceil(costBytes)
    this.#inFlightBytes += heldBytes
    return { release: () => void (this.#inFlightBytes -= heldBytes) }
  }
}

function tooLarge({ keyCount, costBytes }: DeletionCost, roomBytes: number, maxKeys: number): Failure {
  const what = `cannot delete ${keyCount} keys at once: the disk of this server is nearly full, ${PHRASE.diskReserve}`
  const sizes = `Until it is compacted, the delete may take ${mebibytes(costBytes)}, and ${mebibytes(Math.max(0, roomBytes))} are left`
  const advice =
    maxKeys === 0
      ? 'Compact the history first, which a retention or a pin is keeping'
      : `Delete in batches of at most ${maxKeys} keys`
  return fullFailure('disk-reserve', `${what}. ${sizes}. ${advice}`, { maxKeys })
}
