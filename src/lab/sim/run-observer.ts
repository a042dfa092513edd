/** Hooks that record a run for the viewer, without affecting its trace. */
import type { Incident } from '../../ops/health/index.ts'
import type { ReplicaObserver } from '../../replication/replica/index.ts'
import type { World } from '../../platform/world/index.ts'

/** A fault as the viewer shows it: one from the fault plan, or one that a scenario injects directly. */
export type ObservedFault = { readonly kind: string; readonly params: object }

export type OperatorStep = {
  readonly process: string
  /** Whether this is a whole command, not one of its calls. */
  readonly isCommand?: boolean
  readonly text: string
  readonly isOk: boolean
  readonly fromMs: number
}

export interface RunObserver {
  /** Called before anything happens in the run. `nowMs` returns the simulated time. */
  begins(nowMs: () => number): void
  /**
   * Called when a process starts. The process uses the returned `World`, which may wrap the given one but must behave
   * identically.
   */
  lives(process: string, world: World): World
  dies(process: string): void
  /** Returns an observer for one incarnation of a server. */
  observer(server: string): ReplicaObserver
  /**
   * Called when a fault is injected; `on` names the affected processes. The returned function is called when it heals.
   */
  fault(fault: ObservedFault, on: readonly string[]): () => void
  /** Called when an operator's command, or one of its steps, has completed. */
  step(step: OperatorStep): void
  /** Called as soon as a check finds a problem. */
  problem(problem: string): void
  /** Called at the end of the run with the servers' event history, in simulated time, newest first. */
  told(sentences: readonly Incident[]): void
}

/** Combines several replica observers into one that forwards every call to each of them. */
export function allObservers(some: readonly (ReplicaObserver | undefined)[]): ReplicaObserver {
  const observers = some.filter((one) => one !== undefined)
  return {
    started(self, start) {
      for (const one of observers) one.started(self, start)
    },
    recovered(index, engine, store) {
      for (const one of observers) one.recovered?.(index, engine, store)
    },
    ready(ready, status) {
      for (const one of observers) one.ready(ready, status)
    },
    persisted(ready) {
      for (const one of observers) one.persisted(ready)
    },
    applied(index, engine, store) {
      for (const one of observers) one.applied(index, engine, store)
    },
  }
}
