/**
 * lab: deterministic simulation testing. It only supplies another World: the real server and client code runs in one
 * thread and virtual time, with faults injected into networks, disks, clocks and processes. Start with `cluster.ts`,
 * the simulated cluster, and `scenario.ts`, which defines client workloads.
 *
 * Guarantees: (1) a seed and a scenario determine the trace, event for event, as its hash proves; (2) the event queue,
 * ordered by time and then by scheduling order, is the only source of ordering; (3) random draws are keyed by their
 * subject, so removing one fault changes only its consequences; (4) a crash preserves what the World's contracts
 * guarantee, and may lose anything else; (5) virtual time never advances between a scenario's step and its
 * continuations.
 * Never: uses real time, real randomness or I/O; lets code detect that it is simulated.
 * Source: FoundationDB's simulation (Zhou et al., SIGMOD 2021, section 4); TigerBeetle's VOPR.
 */
export { drawsOf, type Draws, type Seed } from './sim/keyed-random.ts'
export type { DiskEffect } from './sim/disk-effects.ts'
export { type SimDisk } from './sim/disk.ts'
export { changesOf, type StoreChange, StoreSlots } from './sim/store-slots.ts'
export { LAN } from './sim/link.ts'
export {
  type CrashOptions,
  createSimulation,
  type Finding,
  type PartitionOptions,
  type SimProcess,
  type Simulation,
  type ScenarioRunOptions,
  type SimulationOptions,
} from './sim/simulation.ts'
export type { TraceEvent, TraceKind } from './sim/trace.ts'
export { createFilm, type Film } from './visualization/recorder.ts'
export { pageOf } from './visualization/html-page.ts'
export type { CampaignPicture, PairCoverage, ShownFailure } from './visualization/campaign.ts'
export type { Picture } from './visualization/picture.ts'
export { shivizLines, type Span } from './visualization/shiviz.ts'
export { wholeOf, type WholeRun } from './visualization/run-summary.ts'
export { createSimCluster, type SimCluster, type SimServer } from './cluster.ts'
export type { Fault, FaultCounts, FaultKind, FaultPlan, FaultThatCame } from './faults/fault.ts'
export { FAULT_KINDS } from './faults/kinds.ts'
export { type Nemesis, startNemesis } from './faults/nemesis.ts'
export { drawPlan, parsePlan } from './faults/plan.ts'
export { type FailureClass, failureClassOf } from './failure-classes.ts'
export { causeOf, checkOf, isOwed, unexpectedCrashes } from './problems.ts'
export { type Case, type MixParts, type Scenario, type ScenarioRun, type Workload } from './scenario.ts'
export { runCase, several, type Stage } from './run-case.ts'
export { formatReproducer, hashOf, parseReproducer, type Reproducer } from './reproducer.ts'
export { type Outage, OUTAGES } from './outages.ts'
export { settleOn } from './topologies.ts'
export { reduce } from './delta-debugging.ts'
export { shrink, type ShrinkStep } from './shrink.ts'
export { differenceOf, runScenario, SCENARIOS, scenarioOf, verifyRun } from './scenario-registry.ts'
export { backUp, BackupDirectory, type CommandMachine, openRestore } from './scenarios/backup-commands.ts'
export { BackupStore, type CallerLife, WELL } from './scenarios/backup-target.ts'
export { drawMixedWith } from './scenarios/mixed/draw.ts'
export { pairCoverageOf } from './scenarios/mixed/pairs.ts'
export { drawCall, perform } from './scenarios/kv-calls.ts'
export { hasWaits, HOT_SHARD, runHotShard } from './scenarios/hot-shard.ts'
export { connectLoadClient, LOAD_TIMEOUT_MS, loadServerOptions, offerLoad } from './scenarios/offered-load.ts'
export { growAndShrink } from './scenarios/scaling-by-load.ts'
export { Skipper } from './sim/time-skips.ts'
