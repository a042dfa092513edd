/**
 * A guest is a sandboxed process. User code gets its process's simulated clock, randomness and timers through the
 * Node.js globals; Skein's own code must use its `World`. Rejected calls are recorded, so swallowing the error still
 * fails the run.
 */
import { asViolation } from '../../platform/base/index.ts'
import type { Clock, World } from '../../platform/world/index.ts'
import type { Skipper } from '../index.ts'

export interface Guest {
  /** The name that the scenario gave to its process. */
  readonly name: string
  /** Unique per incarnation, like `process.pid`. */
  readonly pid: number
  /** True if the sandboxed code may use only its `World`, and not Node.js's clock, randomness, timers or I/O. */
  readonly isStrict: boolean
  /** Returns the `World` that implements the Node.js API named `what`. Throws if `isStrict`. */
  worldFor(what: string): World
  /**
   * Returns the simulated clock for the API named `what`. Throws if `isStrict`, or on a busy-wait for the time to
   * change.
   */
  clock(what: string): Clock
  /** The `World` of a server that the process embeds. Undefined if `isStrict`. */
  readonly serverWorld: World | undefined
  /** Runs a call of Skein's client to `setTimeout`. */
  inClient<T>(body: () => T): T
  /** Rejects a call of the Node.js API named `what`, which has no simulated counterpart. */
  reject(what: string): never
  /** Reports an uncaught exception. */
  fail(thrown: unknown): void
}

/** Thrown when sandboxed code uses a nondeterministic API. The stack points at the caller. */
export class RealWorldTouched extends Error {
  override readonly name = 'RealWorldTouched'

  constructor(what: string) {
    super(
      `${what} inside a simulation: its outcome could differ between two runs of one seed. Do it before the simulation begins, or give the code a stand-in for it`,
    )
  }
}

/** Runs `act`, trimming a `RealWorldTouched` stack to start at the caller of `from`. */
export function blaming<T>(from: (...args: never[]) => unknown, act: () => T): T {
  try {
    return act()
  } catch (error) {
    if (error instanceof RealWorldTouched) Error.captureStackTrace(error, from)
    throw error
  }
}

/** Called whenever sandboxed code uses a forbidden, nondeterministic API. */
export type Refused = (touched: RealWorldTouched) => void

/** More clock reads than this between two events indicate a busy-wait, which would never finish in simulated time. */
const MAX_CLOCK_READS = 3_000_000

function refuser(onRefused: Refused): (what: string) => never {
  return (what) => {
    const touched = new RealWorldTouched(what)
    onRefused(touched)
    throw touched
  }
}

/** Creates the sandbox context for a process that runs user code. `events` returns the simulation's event count. */
export function guestOf(
  serverWorld: World,
  process: Pick<Guest, 'name' | 'pid'>,
  events: () => number,
  onRefused: Refused,
  skipper: Skipper,
): Guest {
  const world = skipper.applicationWorld(serverWorld)
  let reads = 0
  let readAt = -1
  return {
    ...process,
    isStrict: false,
    serverWorld,
    inClient: (body) => skipper.inClient(body),
    worldFor: () => world,
    clock() {
      const now = events()
      reads = now === readAt ? reads + 1 : 0
      readAt = now
      if (reads <= MAX_CLOCK_READS) return world.clock
      reads = 0
      const spins = new Error('a loop waits until the clock shows another time, and time passes only while code awaits')
      world.fail(asViolation(spins))
      throw spins
    },
    reject: refuser(onRefused),
    fail: (thrown) => world.fail(asViolation(thrown)),
  }
}

/** Creates the sandbox context for code that may use only its `World`. */
export function strictGuest(onRefused: Refused): Guest {
  const refuse = refuser(onRefused)
  const fail = (thrown: unknown): never => {
    throw thrown
  }
  const skein = { serverWorld: undefined, inClient: <T>(body: () => T): T => body() }
  return { name: 'strict', pid: 1, isStrict: true, ...skein, worldFor: refuse, clock: refuse, reject: refuse, fail }
}
