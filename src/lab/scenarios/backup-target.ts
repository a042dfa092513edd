/**
 * An in-memory backup target shared by callers that can be killed or paused between any two steps. A killed caller's
 * requests never execute; a paused one's execute late or time out.
 */
import { inRange, withDeadlines, type Target } from '../../ops/backup/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Simulation } from '../sim/simulation.ts'

/** When a process that uses a simulated backup target is paused or killed. */
export type CallerLife = {
  /** The simulated time at which the process using the backup target is killed. */
  readonly killedMs: number
  /** The simulated time interval in which the process using the backup target is paused. */
  readonly pausedMs: readonly [from: number, to: number]
}

/** A process that is never paused or killed. */
export const WELL: CallerLife = { killedMs: Number.POSITIVE_INFINITY, pausedMs: [0, 0] }

/** Resolves when a backup command's process may proceed: after its pause, and never once it is killed. */
export async function untilRunnable(
  simulation: Simulation,
  { killedMs, pausedMs: [from, to] }: CallerLife,
): Promise<void> {
  const { nowMs } = simulation
  if (nowMs >= from && nowMs < to) await simulation.sleep(to - nowMs)
  // A promise that outlived the run would retain each waiter, and through it the whole simulation.
  if (simulation.nowMs >= killedMs) await new Promise<never>(() => {})
}

/** A simulated backup target. */
export class BackupStore {
  readonly files: Map<string, Uint8Array> = new Map()
  readonly #simulation: Simulation

  constructor(simulation: Simulation) {
    this.#simulation = simulation
  }

  target(world: Pick<World, 'clock'>, faults: CallerLife, drawMs: () => number): Target {
    const simulation = this.#simulation
    const { files } = this
    const after = async <T>(check: () => void, act: () => T): Promise<T> => {
      await simulation.sleep(drawMs())
      await untilRunnable(simulation, faults)
      check()
      const result = act()
      await simulation.sleep(drawMs())
      await untilRunnable(simulation, faults)
      return result
    }
    return withDeadlines(world, {
      get: (name, { check }) => after(check, () => files.get(name)?.slice()),
      put: (name, bytes, only, { check }) => {
        const copy = bytes.slice()
        return after(check, () => {
          if (only === 'new' && files.has(name)) return false
          files.set(name, copy)
          return true
        })
      },
      list: (prefix, { check }, range) =>
        after(check, () =>
          inRange(
            Array.from(files)
              .filter(([name]) => name.startsWith(prefix))
              .map(([name, { length }]) => ({ name, sizeBytes: length })),
            range,
          ),
        ),
      delete: (name, { check }) => after(check, () => void files.delete(name)),
    })
  }
}
