/** What a feature adds to the soak. `feature-sets.ts` lists the features. */
import type { WorkerKind } from './application.ts'
import type { SoakCluster } from './cluster.ts'
import type { Case } from './coverage.ts'
import type { Layout } from './layout.ts'
import type { Soak, SoakWorkload } from './windows.ts'

export type Feature = {
  /** Set if the feature works only in this layout. */
  readonly layout?: Layout
  readonly needsZones?: true
  /** Shortens the day of lifecycle rules. */
  readonly needsShortDays?: true
  /** Gives the applications the option `backup`, once they are upgraded. */
  readonly needsArchive?: true
  /** What the applications run for it. */
  readonly workers?: WorkerKind
  /** A run fails unless it reaches each of these after the upgrade. */
  readonly cases?: readonly Case[]
  /** The same for a run that outlasts the warm-up. A shorter one has too few faults, and reclaims no blob. */
  readonly rareCases?: readonly Case[]
  /** Called before the first fault, while the servers are of the previous release. */
  start(soak: Soak): FeatureRun | Promise<FeatureRun>
}

/** The hooks stand in the order in which they run. */
export type FeatureRun = {
  readonly workloads?: readonly SoakWorkload[]
  readonly procedures?: readonly Procedure[]
  /** Makes the last checks, and stops whatever writes: the last backup needs an idle cluster. */
  afterLoad?(): Promise<void>
  /** Whatever this writes is lost by the restore. */
  afterBackup?(): Promise<void>
  /** Nothing writes any more, and all servers are killed next. */
  beforeLoss?(): Promise<void>
  afterRestore?(restored: SoakCluster): Promise<void>
  /** Gets a third cluster that has never started, once the others have left the hosts. For one feature only. */
  withEmptyCluster?(empty: SoakCluster): Promise<void>
}

/** Something that happens to the upgraded cluster every few minutes, under load. It leaves all servers running. */
export type Procedure = {
  readonly name: string
  /** There are no other faults meanwhile than those of `injectFault`, which resolves when its fault has healed. */
  run(round: number, injectFault: () => Promise<void>): Promise<void>
}
