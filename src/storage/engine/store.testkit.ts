/**
 * A store for tests. Its slots are in memory and outlive the simulated process, its commits take simulated time, and
 * its disk can be full. After a crash, the running commits have taken effect up to a random one.
 */
import { compareBytes, EMPTY, err, failure, invariant, ok, type Result } from '../../platform/base/index.ts'
import { drawsOf, type Seed } from '../../lab/index.ts'
import type { World } from '../../platform/world/index.ts'
import { OrderedMap } from './ordered-map.ts'
import { FIRST_DATA_SLOT, type Pair, type ReadOptions, type Store, type StoreView } from './store.ts'

const SLOTS = 8
const TOP = new Uint8Array(64).fill(255)

type Slots = readonly OrderedMap<Uint8Array>[]
type InFlightCommit = { readonly apply: () => void; readonly done: (result: Result<void>) => void }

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
  views: number
  /** Opens the store again. The one before must have been closed, or ended by `crash`. */
  open(world: World): Store
  crash(): void
}

export function createTestDisk(seed: Seed): TestDisk {
  const draws = drawsOf(seed, 'disk-crash', 'test-store')
  let crashes = 0
  let inFlight: InFlightCommit[] = []
  let incarnation = 0
  let largestCommit = 0
  let largestReadBytes = 0
  const slots: OrderedMap<Uint8Array>[] = Array.from({ length: SLOTS }, () => new OrderedMap())

  const disk: TestDisk = {
    full: false,
    commitMs: 1,
    counts: { commits: 0, reads: 0, pairsRead: 0, largestCommitBytes: 0 },
    pairsInSlots: () => slots.slice(FIRST_DATA_SLOT).map(({ size }) => size),
    views: 0,
    get largestCommit() {
      return largestCommit
    },
    get largestReadBytes() {
      return largestReadBytes
    },
    crash() {
      const happened = draws.integer(crashes++, inFlight.length + 1)
      for (const { apply } of inFlight.slice(0, happened)) apply()
      inFlight = []
      incarnation++
    },
    open(world) {
      const mine = ++incarnation
      const views = new Map<StoreView, Slots>()
      const of = (view: StoreView | undefined): Slots => {
        const pinned = view === undefined ? slots : views.get(view)
        if (pinned === undefined) throw new Error('the view is closed')
        return pinned
      }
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
        first?.apply()
        first?.done(ok())
        if (inFlight.length > 0) world.clock.setTimer(disk.commitMs, end)
      }
      return {
        maxKeyBytes: 1978,
        slots: SLOTS,
        get: (slot, key, view) => of(view)[slot]?.get(key),
        read(slot, from, options, view) {
          const pairs = readRun(of(view)[slot] as OrderedMap<Uint8Array>, from, options)
          const sizeBytes = pairs.reduce((sum, { value }) => sum + value.length, 0)
          largestReadBytes = Math.max(largestReadBytes, sizeBytes)
          disk.counts.reads++
          disk.counts.pairsRead += pairs.length
          return pairs
        },
        pin() {
          const view: StoreView = { close: () => void (views.delete(view) && disk.views--) }
          disk.views++
          views.set(
            view,
            slots.map((slot) => slot.snapshot()),
          )
          return view
        },
        commit(write, done) {
          const steps: (() => void)[] = []
          const at = (slot: number): OrderedMap<Uint8Array> => slots[slot] as OrderedMap<Uint8Array>
          let sizeBytes = 0
          invariant(incarnation === mine, 'commit-after-close')
          write({
            put(slot, key, value) {
              sizeBytes += value.length
              steps.push(() => at(slot).set(key, value))
            },
            remove: (slot, key) => void steps.push(() => void at(slot).delete(key)),
            clear: (slot) => void steps.push(() => void (slots[slot] = new OrderedMap())),
          })
          largestCommit = Math.max(largestCommit, steps.length)
          disk.counts.commits++
          disk.counts.largestCommitBytes = Math.max(disk.counts.largestCommitBytes, sizeBytes)
          const apply = (): void => {
            for (const step of steps) step()
          }
          if (inFlight.push({ apply, done }) === 1) world.clock.setTimer(disk.commitMs, end)
        },
        sizeBytes: () => 4096,
        inUseBytes: () => 4096,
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

function readRun(map: OrderedMap<Uint8Array>, from: Uint8Array, options: ReadOptions): Pair[] {
  const cursor = map.cursor(new Uint8Array(0), TOP, options.reverse)
  const pairs: Pair[] = []
  let found = cursor.seek(from)
  if (found && options.exclusive && compareBytes(cursor.key, from) === 0) found = cursor.next()
  let left = options.maxBytes ?? Number.POSITIVE_INFINITY
  for (; found && pairs.length < options.limit && left > 0; found = cursor.next()) {
    const value = options.keysOnly === true ? EMPTY : cursor.value.slice()
    pairs.push({ key: cursor.key.slice(), value })
    left -= value.length
  }
  return pairs
}
