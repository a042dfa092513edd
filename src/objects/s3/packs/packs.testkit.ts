/** Runs packers and sweeps against an in-memory S3 server, one metadata request at a time. */
import assert from 'node:assert/strict'
import { err, failure, type AnyFailure, type Done } from '../../../platform/base/index.ts'
import { type StepDone, type Task, processUptime } from '../../../platform/tasks/index.ts'
import { decodePointer, PACKS, type PackPointer } from '../../metadata/index.ts'
import { Service } from '../service.testkit.ts'
import { CONTENT_PREFIXES } from './content-scan.ts'
import { createPacker } from './packer.ts'
import { createSweep, type SweepOptions, type SweepOutcome } from './sweep.ts'
import { perform, startSweeping } from './sweep-task.ts'
import { moveToPack, type PackContext } from './write-pack.ts'

export const OBJECT_BYTES = 600
export const PACK_BYTES: number = 4 * OBJECT_BYTES
export const MAX_AGE_MS = 1_000_000
const LIMITS = { packBytes: PACK_BYTES, maxBacklogBytes: 8 * PACK_BYTES, pageRecords: 3 }
const DAY_MS = 86_400_000
const LOST = err(failure('outcome-unknown', 'lost'))

export const bodyOf = (name: string): string => `${name} `.repeat(OBJECT_BYTES).slice(0, OBJECT_BYTES)

export function openService(names: readonly string[] = []): Service {
  const service = Service.withBucket()
  service.inlineBytes = 65_536
  for (const name of names) service.must(`PUT /photos/${name}`, { body: bodyOf(name) })
  return service
}

export const packIds = ({ space }: Service): readonly string[] =>
  space.under(PACKS).map(([key]) => key.slice(PACKS.length))

/** The values that look like pointers, by content key. */
export function pointersIn({ space }: Service): ReadonlyMap<string, PackPointer> {
  const values = CONTENT_PREFIXES.flatMap((prefix) => space.under(prefix))
  return new Map(
    values.flatMap(([key, value]) => [decodePointer(value) ?? []].flat().map((pointer) => [key, pointer] as const)),
  )
}

type Sweeper = {
  /** Returns the outcome of the sweep that is due. */
  sweep(): SweepOutcome
  /** Reports this many more deletions, and returns whether the next poll starts a sweep, which it then completes. */
  poll(removed?: number): boolean
  passDays(days: number): void
}

/** The sweep task with a daily interval, stepped by the test. */
export function openSweeper(service: Service): Sweeper {
  const { store, blobs, world } = service
  const outcomes: unknown[] = []
  let step: (done: StepDone) => void = () => assert.fail('the task has not begun')
  let aheadMs = 0
  let removals = 0
  startSweeping({
    ...LIMITS,
    store,
    blobs,
    clock: { ...world.clock, wallMs: () => world.clock.wallMs() + aheadMs },
    diagnostics: { ...world.diagnostics, log: (_level, _event, outcome) => void outcomes.push(outcome) },
    tasks: {
      begin(spec) {
        step = spec.step
        return {} as Task
      },
    },
    sweepMs: DAY_MS,
    room: () => ({ bytes: Infinity, isFull: false }),
    uptime: processUptime({ monotonicMs: () => aheadMs }),
    removals: () => removals,
  })
  const sweep = (): SweepOutcome => {
    for (let steps = 0; outcomes.length === 0; steps++) {
      assert.ok(steps < 1_000, 'no sweep completes')
      step(() => {})
      service.settle()
    }
    return outcomes.pop() as SweepOutcome
  }
  return {
    sweep,
    passDays: (days) => void (aheadMs += days * DAY_MS),
    poll(removed = 0) {
      const delaysMs: unknown[] = []
      removals += removed
      step((_result, delayMs) => void delaysMs.push(delayMs))
      service.settle()
      const hasBegun = delaysMs[0] === 0
      if (hasBegun) sweep()
      return hasBegun
    },
  }
}

type Held = { readonly type: 'read' | 'commit'; readonly release: (isResponseLost: boolean) => void }

/** A leader whose metadata requests wait for the test. One that waits long is a deposed leader. */
export class Leader {
  outcome: SweepOutcome | undefined
  readonly #service: Service
  readonly #held: Held[] = []
  readonly #context: PackContext

  constructor(service: Service) {
    this.#service = service
    const { store, blobs, world } = service
    const hold = <T>(type: Held['type'], send: (done: Done<T, AnyFailure>) => void, done: Done<T, AnyFailure>): void =>
      void this.#held.push({ type, release: (isLost) => send((result) => done(isLost ? LOST : result)) })
    this.#context = {
      clock: world.clock,
      blobs,
      store: {
        read: (ranges, untilMs, done) => hold('read', (sent) => store.read(ranges, untilMs, sent), done),
        commit: (txn, options, done) => hold('commit', (sent) => store.commit(txn, options, sent), done),
      },
    }
  }

  /** The kind of its next request. Undefined once it has finished. */
  get waitsFor(): Held['type'] | undefined {
    return this.#held[0]?.type
  }

  /** Starts to pack all inline content that fills a pack. */
  pack(): this {
    const packer = createPacker(LIMITS, false)
    const next = (): void => {
      const action = packer.next()
      if (action.type === 'scan')
        this.#context.store.read([action.page], this.#service.nowMs + 1, (read) => {
          if (read.ok) packer.step({ type: 'scanned', page: read.value[0]?.kvs ?? [] })
          next()
        })
      if (action.type !== 'pack') return
      // One at a time, so that a test decides the order of their steps.
      const [contents = []] = action.packs
      moveToPack(this.#context, contents, (moved) => {
        if (moved.ok && moved.value === 'moved') packer.step({ type: 'packed', contents })
        next()
      })
    }
    packer.step({ type: 'gap' })
    next()
    return this
  }

  sweep(options: Partial<SweepOptions> = {}): this {
    const sweep = createSweep({
      ...LIMITS,
      nowMs: this.#service.world.clock.wallMs(),
      maxAgeMs: MAX_AGE_MS,
      ...options,
    })
    const next = (): void => {
      const action = sweep.next()
      if (action.type === 'done') this.outcome = action.outcome
      else
        perform(this.#context, action, (result) => {
          if (result.ok) sweep.step(result.value)
          next()
        })
    }
    next()
    return this
  }

  step(isResponseLost: boolean = false): this {
    this.#held.shift()?.release(isResponseLost)
    this.#service.settle()
    return this
  }

  /** Runs until it has finished, or `isReached`. */
  run(isReached: () => boolean = () => false): this {
    for (let steps = 0; this.waitsFor !== undefined && !isReached(); steps++) {
      assert.ok(steps < 10_000, 'it never finishes')
      this.step()
    }
    return this
  }
}
