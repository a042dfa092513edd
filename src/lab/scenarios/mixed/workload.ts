/** What a workload gives the scenario `mixed`: clients that use one feature, and the checker of what they observed. */
import type { Client } from '../../../client/index.ts'
import type { ProbeName } from '../../../platform/world/index.ts'
import type { FaultKind } from '../../faults/fault.ts'
import type { ScenarioHooks, Stage } from '../../run-case.ts'
import type { Mix, Workload } from '../../scenario.ts'
import type { SeededServerOptions } from '../scenario-template.ts'

/** A space or a bucket. */
export type DataSet = { readonly kind: 'strong' | 'available' | 'sharded' | 'bucket'; readonly name: string }

export type MixedRun = Workload & {
  readonly mix: Mix
  /** How often the servers have reached each probe so far. */
  readonly probes: ReadonlyMap<ProbeName, number>
}

export interface MixedWorkload {
  readonly name: string
  /**
   * Where its data is. Default: the strong space that such workloads share, under keys that no other uses. The scenario
   * creates strong spaces, and directs the workload's clients there. A workload creates anything else in `prepare`.
   */
  readonly data?: DataSet
  /** In a cluster that starts with users it acts as the application's user, whom its `prepare` permits its `data`. */
  readonly permitsUser?: true
  /** How often it is drawn, relative to the others. Default: 1. */
  readonly weight?: number
  /** Its checker reads the history from the first revision, so the servers must retain all of it. */
  readonly needsHistory?: true
  /** Its `settle` moves the clocks, and so waits until all other workloads have settled. */
  readonly settlesLast?: true
  /** The faults under which its checker cannot decide. */
  readonly withoutFaults?: Iterable<FaultKind>
  readonly server?: SeededServerOptions
  /** The names of its clients must be unique among all workloads and operators. */
  start(stage: Stage, given: MixedRun): WorkloadHooks
}

export type WorkloadHooks = Omit<ScenarioHooks, 'afterHealMs'> & {
  /** Creates the workload's data. Operators start afterwards. */
  readonly prepare?: () => Promise<void>
  readonly revertible?: Revertible
  /** Checks a restore of the workload's space, whose contents the operator has compared with the backup. */
  readonly checkRestored?: (restored: CompletedRestore) => Promise<void>
}

export type CompletedRestore = {
  /** A client of the cluster that has the space. */
  readonly root: Client
  readonly name: string
  /** The backup's revision, if the restore has kept the history. */
  readonly revision: number | undefined
}

/** Keys that an operator may undo, because their checker knows what an undo does. */
export interface Revertible {
  readonly prefix: string
  /** Call this before reading the revision that an undo returns to. */
  mark(): UndoWindow
}

export interface UndoWindow {
  /** Call this after reading the revision that the undo returns to, with a client of the keys' space. */
  from?(space: Client, revision: number): Promise<void>
  /** Call this after reading the undo's last revision. The checker then allows the writes in between to be lost. */
  until(untilRevision: number): void
  /** Call this once the undo has succeeded. */
  done?(revision: number, untilRevision: number): void
}
