/**
 * Fault effects on a simulated disk, which may overlap. Draws are keyed by operation number, so removing a fault does
 * not change others.
 */
import type { Draws } from './keyed-random.ts'

export type DiskOperation =
  | 'open'
  | 'read'
  | 'write'
  | 'datasync'
  | 'truncate'
  | 'size'
  | 'close'
  | 'replace'
  | 'rename'
  | 'remove'
  | 'list'
  | 'make-directory'
  | 'sync-directory'
  | 'lock'

export type DiskEffect = {
  /** Every operation takes this many times as long. */
  readonly slower?: number
  readonly capacityBytes?: number
  /**
   * Simulates copy-on-write (btrfs, ZFS): overwrites need space too, and a write that fails for lack of it may still be
   * partly or fully applied.
   */
  readonly copiesOnWrite?: boolean
  /** All operations hang while this effect lasts. */
  readonly stalled?: boolean
  /** Each operation of these kinds fails with an I/O error, with a probability of `chance`, in [0, 1]. */
  readonly failing?: { readonly operations: readonly DiskOperation[]; readonly chance: number }
  /** The probability, in [0, 1], that a read returns one wrong bit. The disk itself stays as it is. */
  readonly misreads?: number
  /** Reads are short and must be repeated, so one logical read is not atomic. */
  readonly shortReads?: boolean
}

export interface DiskEffects {
  /** Begins an effect. The returned function ends it. */
  begin(effect: DiskEffect): () => void
  /** Returns the largest slowdown among all effects. */
  slower(): number
  /** Returns the smallest capacity among all effects and `otherwise`. */
  capacityBytes(otherwise: number): number
  copiesOnWrite(): boolean
  hasShortReads(): boolean
  fails(operation: DiskOperation, item: number): boolean
  /**
   * Returns how many of `size` bytes a failed operation has written nevertheless. None, all and a part are equally
   * likely.
   */
  done(item: number, size: number): number
  /** Returns where a read of this size has a wrong bit, or undefined if it has none. */
  misread(item: number, sizeBytes: number): { readonly at: number; readonly bit: number } | undefined
  /** Calls `then` as soon as no effect stalls the disk, which may be at once. */
  afterStall(then: () => void): void
}

/** Each kind of draw has its own key offset. `at` and `done` share one, because a failed operation reads nothing. */
const KINDS = 4
const DRAW = { fails: 0, misreads: 1, at: 2, bit: 3, done: 2 } as const

export function createDiskEffects(draws: Draws): DiskEffects {
  const effects = new Set<DiskEffect>()
  let stalled: (() => void)[] = []
  const isAny = (is: (effect: DiskEffect) => boolean): boolean => effects.size > 0 && [...effects].some(is)
  const isStalled = (): boolean => isAny(({ stalled }) => stalled === true)
  return {
    begin(effect) {
      effects.add(effect)
      return () => {
        if (!effects.delete(effect) || isStalled()) return
        const waiting = stalled
        stalled = []
        for (const then of waiting) then()
      }
    },
    slower() {
      let most = 1
      // The slowdowns are not multiplied: with a few slow disks at once, one operation would take hours.
      for (const { slower = 1 } of effects) most = Math.max(most, slower)
      return most
    },
    capacityBytes(otherwise) {
      let least = otherwise
      for (const { capacityBytes = least } of effects) least = Math.min(least, capacityBytes)
      return least
    },
    copiesOnWrite: () => isAny(({ copiesOnWrite }) => copiesOnWrite === true),
    hasShortReads: () => isAny(({ shortReads }) => shortReads === true),
    fails(operation, item) {
      let chance = 0
      for (const { failing } of effects)
        if (failing?.operations.includes(operation) === true) chance = Math.max(chance, failing.chance)
      return chance > 0 && draws.fraction(item * KINDS + DRAW.fails) < chance
    },
    done: (item, size) => Math.round(size * Math.min(1, Math.max(0, 3 * draws.fraction(item * KINDS + DRAW.done) - 1))),
    misread(item, sizeBytes) {
      let chance = 0
      for (const { misreads = 0 } of effects) chance = Math.max(chance, misreads)
      if (sizeBytes === 0 || chance === 0 || draws.fraction(item * KINDS + DRAW.misreads) >= chance) return undefined
      return { at: draws.integer(item * KINDS + DRAW.at, sizeBytes), bit: draws.integer(item * KINDS + DRAW.bit, 8) }
    },
    afterStall(then) {
      if (isStalled()) stalled.push(then)
      else then()
    },
  }
}
