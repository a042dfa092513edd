/**
 * The built-in scenarios. Each runs real servers and clients under faults and checks the result. The seed determines
 * the cluster, its tuning, the faults and the clients' calls.
 */
import { CLASH, REGROUP } from './workloads/clash.ts'
import { CLOCKS, FROZEN } from './workloads/clocks.ts'
import { KV, MEMBERS } from './workloads/kv.ts'
import { LEADER } from './workloads/leader.ts'
import { LEAVING } from './workloads/leaving.ts'
import { LEASE } from './workloads/lease.ts'
import { LOCK } from './workloads/lock.ts'
import { LOST, LYING, OLD } from './workloads/losses.ts'
import { checkOf } from './problems.ts'
import type { Case, Scenario, ScenarioRun } from './scenario.ts'
import type { ScenarioDoors } from './sim/simulation.ts'
import type { TraceEvent } from './sim/trace.ts'
import { DEVICES } from './workloads/devices.ts'
import { FILES } from './workloads/files.ts'
import { HALF_CUT } from './workloads/half-cut.ts'
import { HOLDERS } from './workloads/holders.ts'
import { MANY_FILES } from './workloads/many-files.ts'
import { MOVED } from './workloads/moved.ts'
import { WAITING } from './workloads/waiting.ts'
import { WATCH } from './workloads/watch.ts'
import { APPEND } from './workloads/append.ts'
import { APPLICATION } from './workloads/application.ts'
import { AVAILABLE } from './workloads/available.ts'
import { BACKUPS } from './workloads/backups.ts'
import { BANK } from './workloads/bank.ts'
import { BROKEN } from './workloads/broken.ts'
import { COPIES_THAT_MOVE } from './workloads/copies.ts'
import { COUNTER } from './workloads/counter.ts'
import { ELECTION } from './workloads/election.ts'
import { LIMIT_OF_RATE } from './workloads/limit.ts'
import { NOTARY } from './workloads/notary.ts'
import { OUTAGES_PLAYED } from './workloads/outages.ts'
import { PAST } from './workloads/past.ts'
import { QUEUE } from './workloads/queue.ts'
import { REGISTER } from './workloads/register.ts'
import { SET } from './workloads/set.ts'
import { SPACES } from './workloads/many-spaces.ts'
import { RETURNED } from './workloads/returned.ts'
import { USERS } from './workloads/users.ts'
import { WIDE } from './workloads/wide.ts'
import { YOUNG } from './workloads/young.ts'
import { scenarioFrom } from './workloads/sketch.ts'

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
  scenarioFrom(SET),
  scenarioFrom(COUNTER),
  scenarioFrom(ELECTION),
  scenarioFrom(QUEUE),
  scenarioFrom(LIMIT_OF_RATE),
  LOST,
  LYING,
  OLD,
  CLOCKS,
  FROZEN,
  MOVED,
  RETURNED,
  YOUNG,
  HOLDERS,
  HALF_CUT,
  SPACES,
  WIDE,
  AVAILABLE,
  COPIES_THAT_MOVE,
  LEAVING,
  APPLICATION,
  USERS,
  FILES,
  MANY_FILES,
  BACKUPS,
  BROKEN,
  DEVICES,
  OUTAGES_PLAYED,
  PAST,
  WAITING,
  NOTARY,
]

export function scenarioOf(name: string): Scenario | undefined {
  return SCENARIOS.find((one) => one.name === name)
}

/**
 * Runs a case and adds generic checks. A run in which no client got a response fails as vacuous. If the scenario
 * violates guarantees on purpose (`expects`), it passes when an expected check fails, and fails when a lost
 * acknowledged write goes undetected.
 */
export async function runScenario(scenario: Scenario, given: Case, doors: ScenarioDoors): Promise<ScenarioRun> {
  const run = await scenario.run(given, doors)
  const { expects } = scenario
  const loss = expects === undefined ? 'none' : (scenario.lossOf?.(given, run) ?? 'acknowledged')
  if (expects !== undefined && loss !== 'none') {
    if (run.problems.some((problem) => expects.includes(checkOf(problem)))) return { ...run, problems: [] }
    const blind = `blind: what was acknowledged is gone, and no check of ${expects.join(', ')} says so`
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
  doors: ScenarioDoors,
): Promise<string | undefined> {
  const why = await differenceOf(traceHash, (onEvent) => scenario.run(given, { ...doors, ...(onEvent && { onEvent }) }))
  return why && `deterministic: ${why}`
}

/** Like `verifyRun`, for any run that `again` can repeat. */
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
