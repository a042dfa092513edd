/** What an operator gives the scenario `mixed`: commands of the CLI, and a model of what they must do. */
import type { Client } from '../../../client/index.ts'
import type { FaultKind } from '../../faults/fault.ts'
import type { Stage } from '../../run-case.ts'
import type { Mix } from '../../scenario.ts'
import type { SimClusterOptions } from '../../sim-server.ts'
import type { Command, CommandResult } from './command.ts'
import type { ClusterShape } from './shape.ts'
import type { CompletedRestore, DataSet, Revertible, WorkloadHooks } from './workload.ts'

export interface MixedOperator {
  /** Also the name of the process that runs its commands. */
  readonly name: string
  /** How often it is drawn, relative to the others. Default: 1. */
  readonly weight?: number
  /** How often it acts in a run. Default: 1. */
  readonly rounds?: number
  /** Every run of it has one of these workloads. */
  readonly needsOneOf?: readonly string[]
  /** The workloads that never run beside it, each with the reason, which a campaign's summary prints. */
  readonly cannotOverlap?: Readonly<Record<string, string>>
  /** The operators that never run beside it. */
  readonly excludes?: readonly string[]
  /** The faults under which its model cannot decide. */
  readonly withoutFaults?: Iterable<FaultKind>
  readonly server?: SimClusterOptions
  /** Whether it enables authentication, so that clients need their passwords. */
  readonly needsPasswords?: true
  /** Changes the drawn cluster to one that it can work on. */
  shape?(drawn: ClusterShape, seed: number): ClusterShape
  /** Prolongs the workloads and the faults, which would otherwise end before the operator's command begins. */
  readonly preparationMs?: number
  start(stage: OperatorStage): OperatorHooks
}

export type OperatorHooks = {
  /**
   * One round, from 1, at a drawn time under faults. It may outlast them. If no command has taken effect, up to two
   * more rounds follow after the faults.
   */
  act(round: number): Promise<void>
  /** Runs once all faults have healed and all clients have finished, before the workloads settle. */
  settle?(): Promise<void>
}

/** A running workload, as operators see it. */
export type WorkloadData = DataSet & {
  readonly workload: string
  readonly revertible: Revertible | undefined
  readonly checkRestored: WorkloadHooks['checkRestored']
}

/** The strong space that most workloads share. Operators keep their own keys there too. */
export type SharedSpace = {
  readonly name: string
  /** Compacts the history explicitly, which overrides history pins. */
  compact(root: Client, revision: number): Promise<void>
  /** The highest revision that was given to `compact`, whatever the outcome. */
  readonly compactedRevision: number
}

export interface OperatorStage {
  readonly stage: Stage
  readonly mix: Mix
  readonly shared: SharedSpace
  readonly workloads: readonly WorkloadData[]
  /** The model's client, as root. Its process is never killed or partitioned. */
  readonly client: Client
  /** The next random number in [0, 1) of this operator's stream for `purpose`. */
  readonly draw: (purpose: string) => number
  /** Draws one of `choices`, which must not be empty. */
  readonly pick: <T>(purpose: string, choices: readonly T[]) => T
  /** Repeats an idempotent call of the model through faults. Other errors reject, and fail the run unless caught. */
  readonly insist: <T>(call: () => Promise<T>) => Promise<T>
  /** Runs a command to its end, killing and repeating it, and checks the properties in `command.ts`. */
  readonly perform: <Report>(command: Command<Report>) => Promise<CommandResult<Report>>
  /** Runs a command once, kills it after this many steps, and does not repeat it. Resolves with whether it succeeded first. */
  readonly abandon: <Report>(command: Command<Report>, steps: number) => Promise<boolean>
  /** Fails the run. `problem` starts with the name of its check, such as `outcome: …`. */
  readonly report: (problem: string) => void
  /** Says why this round cannot do its work. An operator that completes no command fails the run without this. */
  readonly skip: (reason: string) => void
  /** Counts an event in the run's tally, so that tests can tell that it happened. */
  readonly count: (name: string) => void
}

/** The client for a strong space. */
export const spaceOf = (root: Client, name: string): Client => (name === 'default' ? root : root.space(name))

/** Lets the workloads of the space `source` check its restore. */
export async function checkWithWorkloads(
  { workloads, count }: OperatorStage,
  source: string,
  restored: CompletedRestore,
): Promise<void> {
  for (const { name, workload, checkRestored } of workloads) {
    if (name !== source || checkRestored === undefined) continue
    await checkRestored(restored)
    count(`checked by ${workload}`)
  }
}
