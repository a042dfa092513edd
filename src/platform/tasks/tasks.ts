/** The registry of a server's background tasks, and their status. */
import type { AnyFailure, Result } from '../base/index.ts'
import type { World } from '../world/index.ts'
import { beginTask, countStep, type Task, type TaskCounts, type TaskSpec } from './task.ts'

/** The status of all tasks with one name. */
export type TaskStatus = {
  readonly name: string
  /** Elapsed time of the oldest run in progress among tasks of this name, or undefined if none is running. */
  readonly runningMs: number | undefined
  /** The longest time that a task of this name has been failing, or undefined if none is. */
  readonly failingMs: number | undefined
  /** Completed runs of tasks of this name. Like `failures` and `busyMs`, counted since server startup. */
  readonly steps: number
  readonly failures: number
  /** Total time that tasks of this name have run, including runs in progress. */
  readonly busyMs: number
  readonly lastFailure: (AnyFailure & { readonly agoMs: number }) | undefined
}

export interface Tasks {
  begin(spec: TaskSpec): Task
  /**
   * Records a run of work that schedules its own retries, so that its failures show like a task's. It counts as failing
   * until a success is recorded for the same `instance`.
   */
  readonly record: (name: string, result: Result<unknown, AnyFailure>, instance?: string | number) => void
  /** Returns the status of the background tasks, sorted by name. */
  status(): readonly TaskStatus[]
  /** Stops all tasks. Tasks started afterwards never run. */
  close(): void
}

export function createTasks(world: Pick<World, 'clock' | 'random'>): Tasks {
  const kinds = new Map<string, TaskCounts>()
  let isClosed = false

  const countsOf = (name: string): TaskCounts => {
    const existing = kinds.get(name)
    if (existing !== undefined) return existing
    const counts = { open: new Set<Task>(), running: new Map<Task, number>(), failing: new Map<Task, number>() }
    const kind: TaskCounts = { ...counts, steps: 0, failures: 0, busyMs: 0, lastFailure: undefined }
    kinds.set(name, kind)
    return kind
  }

  return {
    begin(spec) {
      const task = beginTask(world, countsOf(spec.name), spec)
      if (isClosed) task.end()
      return task
    },
    record: (name, result, instance) => countStep(countsOf(name), instance, result, world.clock.monotonicMs()),
    status() {
      const nowMs = world.clock.monotonicMs()
      const longestMs = (times: ReadonlyMap<unknown, number>): number | undefined =>
        times.size === 0 ? undefined : nowMs - Math.min(...times.values())
      const all = Array.from(kinds, ([name, { running, failing, steps, failures, busyMs, lastFailure }]) => ({
        name,
        runningMs: longestMs(running),
        failingMs: longestMs(failing),
        steps,
        failures,
        busyMs: Array.from(running.values()).reduce((sum, atMs) => sum + nowMs - atMs, busyMs),
        lastFailure: lastFailure && {
          code: lastFailure.code,
          message: lastFailure.message,
          agoMs: nowMs - lastFailure.atMs,
        },
      }))
      return all.toSorted((a, b) => (a.name < b.name ? -1 : 1))
    },
    close() {
      isClosed = true
      for (const { open } of kinds.values()) for (const task of open) task.end()
    },
  }
}
