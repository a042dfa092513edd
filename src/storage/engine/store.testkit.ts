/**
 * A store for the engine's unit tests, which counts operations and needs no simulated disk. Its slots outlive the
 * simulated process. After a crash, the running commits have taken effect up to a random one.
 */
import { err, failure, invariant, ok, type Result } from '../../platform/base/index.ts'
import { changesOf, drawsOf, type Seed, type StoreChange, StoreSlots } from '../../lab/index.ts'
import { FIRST_DATA_SLOT, MAX_STORE_KEY_BYTES, type Pair, type Store, type World } from '../../platform/world/index.ts'

const SLOTS = 8

type InFlightCommit = { readonly changes: readonly StoreChange[]; readonly done: (result: Result<void>) => void }

export type TestDisk = {
  full: boolean
  /** How long a commit takes. */
  commitMs: number
  readonly largestCommit: number
  /** The largest size of the values that one read has returned. */
  readonly largestReadBytes: number
  /** Operation counts since the test disk was created. */
  readonly counts: { commits: number; reads: number; pairsRead: number; largestCommitBytes: number }
  /** Returns the number of pairs in each data slot, including unreachable ones. */
  pairsInSlots(): readonly number[]
  /** The number of views that are open. */
  readonly views: number
  /** Opens the store again. The one before must have been closed, or ended by `crash`. */
  open(world: World): Store
  crash(): void
}

const valueBytesOf = (pairs: readonly Pair[]): number => pairs.reduce((sum, { value }) => sum + value.length, 0)

export function createTestDisk(seed: Seed): TestDisk {
  const draws = drawsOf(seed, 'disk-crash', 'test-store')
  let crashes = 0
  let inFlight: InFlightCommit[] = []
  let incarnation = 0
  let largestCommit = 0
  let largestReadBytes = 0
  const slots = new StoreSlots(SLOTS)

  const disk: TestDisk = {
    full: false,
    commitMs: 1,
    counts: { commits: 0, reads: 0, pairsRead: 0, largestCommitBytes: 0 },
    pairsInSlots: () => slots.pairCounts().slice(FIRST_DATA_SLOT),
    get views() {
      return slots.openViews
    },
    get largestCommit() {
      return largestCommit
    },
    get largestReadBytes() {
      return largestReadBytes
    },
    crash() {
      const happened = draws.integer(crashes++, inFlight.length + 1)
      for (const { changes } of inFlight.slice(0, happened)) slots.apply(changes)
      inFlight = []
      incarnation++
    },
    open(world) {
      const mine = ++incarnation
      /** Ends the oldest running commit. If the disk is full, it and all later ones fail. */
      const end = (): void => {
        if (incarnation !== mine) return
        if (disk.full) {
          const failed = inFlight
          inFlight = []
          for (const { done } of failed) done(err(failure('disk-full', 'the disk of the test is full')))
          return
        }
        const first = inFlight.shift()
        slots.apply(first?.changes ?? [])
        first?.done(ok())
        if (inFlight.length > 0) world.clock.setTimer(disk.commitMs, end)
      }
      return {
        maxKeyBytes: MAX_STORE_KEY_BYTES,
        slots: SLOTS,
        get: (slot, key, view) => slots.get(slot, key, view),
        read(slot, from, options, view) {
          // `until` is only a hint, which the engine must not rely on.
          const { until: _, ...unbounded } = options
          const pairs = slots.read(slot, from, unbounded, view)
          largestReadBytes = Math.max(largestReadBytes, valueBytesOf(pairs))
          disk.counts.reads++
          disk.counts.pairsRead += pairs.length
          return pairs
        },
        pin: () => slots.pin(),
        commit(write, done) {
          invariant(incarnation === mine, 'commit-after-close')
          const changes = changesOf(write)
          largestCommit = Math.max(largestCommit, changes.length)
          disk.counts.commits++
          disk.counts.largestCommitBytes = Math.max(disk.counts.largestCommitBytes, valueBytesOf(changes))
          if (inFlight.push({ changes, done }) === 1) world.clock.setTimer(disk.commitMs, end)
        },
        sizeBytes: () => 4096 + slots.liveBytes,
        inUseBytes: () => 4096 + slots.liveBytes,
        compact: (done) => world.endOfTurn(() => done(ok())),
        close(done) {
          invariant(inFlight.length === 0, 'close-during-commit')
          incarnation++
          world.endOfTurn(() => done(ok()))
        },
      }
    },
  }
  return disk
}
