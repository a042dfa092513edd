/**
 * The built-in scenarios. Each runs real servers and clients under faults and checks the result. The seed determines
 * the cluster, its tuning, the faults and the clients' calls.
 */
import { CLASH, REGROUP } from './scenarios/kv-dense-faults.ts'
import { CLOCKS, FROZEN } from './scenarios/lease-reads.ts'
import { KV, MEMBERS } from './scenarios/kv.ts'
import { LEADER } from './scenarios/leader.ts'
import { LEAVING } from './scenarios/decommissioning.ts'
import { DATA_SERVERS } from './scenarios/data-servers.ts'
import { HOT_SHARD } from './scenarios/hot-shard.ts'
import { SCALING } from './scenarios/scaling.ts'
import { LEASE } from './scenarios/lease.ts'
import { LOCK } from './scenarios/lock.ts'
import { LOST, LYING, OLD } from './scenarios/data-loss.ts'
import { checkOf } from './problems.ts'
import type { Case, Scenario, ScenarioRun } from './scenario.ts'
import type { ScenarioRunOptions } from './sim/simulation.ts'
import type { TraceEvent } from './sim/trace.ts'
import { DEVICES } from './scenarios/offline-clients.ts'
import { FILES } from './scenarios/s3.ts'
import { PARTIAL_PARTITION } from './scenarios/partial-partition.ts'
import { CLIENT_CRASHES } from './scenarios/client-crashes.ts'
import { MANY_FILES } from './scenarios/many-objects.ts'
import { MOVED } from './scenarios/address-changes.ts'
import { WAITING } from './scenarios/long-lock-wait.ts'
import { WATCH } from './scenarios/watch.ts'
import { LEDGER } from './scenarios/ledger.ts'
import { APPEND } from './scenarios/list-append.ts'
import { APPLICATION } from './scenarios/application.ts'
import { ARCHIVE } from './scenarios/archive/scenario.ts'
import { AVAILABLE } from './scenarios/crdt.ts'
import { BACKUPS } from './scenarios/backups.ts'
import { BULLMQ } from './scenarios/bullmq.ts'
import { STEPS_SCENARIO } from './scenarios/steps/scenario.ts'
import { BURSTS } from './scenarios/bursts.ts'
import { BANK } from './scenarios/bank.ts'
import { AGEING } from './scenarios/ageing/scenario.ts'
import { RESOURCE_LEAKS } from './scenarios/resource-leaks.ts'
import { CRDT_REPLICA_CHANGES } from './scenarios/crdt-replica-changes.ts'
import { CROSS_SHARD } from './scenarios/cross-shard.ts'
import { COUNTER } from './scenarios/counter.ts'
import { ELECTION } from './scenarios/election.ts'
import { RATE_LIMIT } from './scenarios/rate-limit.ts'
import { NOTARY } from './scenarios/notary.ts'
import { OUTAGE_REPLAYS } from './scenarios/outage-replays.ts'
import { OUTAGE_HISTORY } from './scenarios/outage-history.ts'
import { QUEUE_INSTANCES } from './scenarios/queue-instances.ts'
import { withWorkers } from './scenarios/queue-workers.ts'
import { hasWorkers, QUEUE } from './scenarios/queue.ts'
import { REGISTER } from './scenarios/register.ts'
import { SITES } from './scenarios/sites.ts'
import { SET } from './scenarios/set.ts'
import { SPACES } from './scenarios/many-spaces.ts'
import { RETURNED } from './scenarios/returning-servers.ts'
import { USERS } from './scenarios/auth.ts'
import { SHARDED_INDEXES } from './scenarios/sharded-indexes.ts'
import { SHARDING } from './scenarios/sharding.ts'
import { BOOTSTRAP_CRASHES } from './scenarios/bootstrap-crashes.ts'
import { DEPLOYS } from './scenarios/deploys/scenario.ts'
import { LOCAL_READS } from './scenarios/deploys/local-reads.ts'
import { TABLE_GUARDS } from './scenarios/table-guards/scenario.ts'
import { MIXED } from './scenarios/mixed/scenario.ts'
import { withDataServers } from './with-data-servers.ts'
import { scenarioFrom } from './scenarios/scenario-template.ts'

/** All scenarios. */
export const SCENARIOS: readonly Scenario[] = [
  KV,
  CLASH,
  MEMBERS,
  REGROUP,
  WATCH,
  LEASE,
  LOCK,
  LEADER,
  scenarioFrom(REGISTER),
  scenarioFrom(APPEND),
  scenarioFrom(BANK),
  scenarioFrom(LEDGER),
  scenarioFrom(SET),
  scenarioFrom(COUNTER),
  scenarioFrom(ELECTION),
  scenarioFrom(QUEUE, (stage, hooks) =>
    hasWorkers(stage.seed)
      ? withWorkers(stage, hooks, {
          kind: hooks.state.kind,
        })
      : hooks,
  ),
  scenarioFrom(RATE_LIMIT),
  LOST,
  LYING,
  OLD,
  CLOCKS,
  FROZEN,
  MOVED,
  RETURNED,
  BOOTSTRAP_CRASHES,
  CLIENT_CRASHES,
  PARTIAL_PARTITION,
  SPACES,
  SHARDING,
  SHARDED_INDEXES,
  AVAILABLE,
  CRDT_REPLICA_CHANGES,
  LEAVING,
  DATA_SERVERS,
  HOT_SHARD,
  SCALING,
  APPLICATION,
  USERS,
  FILES,
  MANY_FILES,
  BACKUPS,
  RESOURCE_LEAKS,
  DEVICES,
  OUTAGE_REPLAYS,
  OUTAGE_HISTORY,
  WAITING,
  NOTARY,
  SITES,
  MIXED,
  BURSTS,
  CROSS_SHARD,
  scenarioFrom(BULLMQ),
  DEPLOYS,
  scenarioFrom(QUEUE_INSTANCES),
  STEPS_SCENARIO,
  AGEING,
  ARCHIVE,
  LOCAL_READS,
  TABLE_GUARDS,
].map(withDataServers)

export function scenarioOf(name: string): Scenario | undefined {
  return SCENARIOS.find((scenario) => scenario.name === name)
}

/**
 * Runs a case and adds generic checks. A run in which no client got a response fails as vacuous. If the scenario
 * violates guarantees on purpose (`expects`), it passes when an expected check fails, and fails when a lost
 * acknowledged write goes undetected.
 */
export async function runScenario(
  scenario: Scenario,
  given: Case,
  runOptions: ScenarioRunOptions,
): Promise<ScenarioRun> {
  const run = await scenario.run(given, runOptions)
  const { expects } = scenario
  const loss = expects === undefined ? 'none' : (scenario.lossOf?.(given, run) ?? 'acknowledged')
  if (expects !== undefined && loss !== 'none') {
    if (run.problems.some((problem) => expects.includes(checkOf(problem)))) return { ...run, problems: [] }
    const blind = `undetected-loss: acknowledged writes were lost, and no check of ${expects.join(', ')} reports it`
    if (loss === 'acknowledged') return { ...run, problems: [blind, ...run.problems] }
  }
  if (run.answered > 0 || run.problems.length > 0) return run
  return { ...run, problems: ['answers: no client was answered, and the run proves nothing'] }
}

/** Determinism check: reruns a case. Returns where the traces diverge, or undefined if the hash equals `traceHash`. */
export async function verifyRun(
  scenario: Scenario,
  given: Case,
  traceHash: string,
  runOptions: ScenarioRunOptions,
): Promise<string | undefined> {
  const why = await differenceOf(traceHash, (onEvent) =>
    scenario.run(given, { ...runOptions, ...(onEvent && { onEvent }) }),
  )
  return why && `deterministic: ${why}`
}

/**
 * Determinism check for any run that `again` can repeat. Returns where the traces diverge, or undefined if the hash
 * equals `traceHash`.
 */
export async function differenceOf(
  traceHash: string,
  again: (onEvent?: (event: TraceEvent) => void) => Promise<{ readonly traceHash: string }>,
): Promise<string | undefined> {
  const { traceHash: second } = await again()
  if (second === traceHash) return undefined
  const events: [string[], string[]] = [[], []]
  for (const list of events) await again((event) => void list.push(JSON.stringify(event)))
  const [one, other] = events
  const at = one.findIndex((event, i) => event !== other[i])
  const where =
    at < 0 && one.length === other.length
      ? 'two more runs were equal'
      : `event ${at < 0 ? one.length : at}: ${one[at] ?? 'the end'} and ${other[at] ?? 'the end'}`
  return `trace ${traceHash}, then ${second}; ${where}`
}
