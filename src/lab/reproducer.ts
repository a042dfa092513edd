/**
 * The reproducer file of a failing run: everything needed to replay it, and a trace hash to verify the replay. It is
 * JSON with one fault per line, for hand editing.
 */
import { crc32, err, failure, ok, type Result, utf8 } from '../platform/base/index.ts'
import { deepPlace, TOO_DEEP } from './checkers/index.ts'
import { parsePlan } from './faults/plan.ts'
import { TOPOLOGIES } from './topologies.ts'
import type { Case, Workload } from './scenario.ts'
import { scenarioOf } from './scenario-registry.ts'
import { validateMix } from './scenarios/mixed/validate.ts'

/** What is needed to replay a run. */
export type Reproducer = {
  /** The Skein build that recorded the run; another build may behave differently. */
  readonly build: string
  readonly scenario: string
  readonly given: Case
  /** The problem found, prefixed with the check's name; empty if there was none. */
  readonly problem: string
  /** Hash of the run's trace; undefined if the run did not complete. */
  readonly traceHash: string | undefined
  /** True if the test case (`given`) was edited by hand in the file, so the trace will differ. Undefined if unknown. */
  readonly isEdited?: boolean
  /** Progress of the shrinking that produced this case, if any. */
  readonly search?: ShrinkProgress
}

export type ShrinkProgress = {
  /** Hash of the original case and the failing check. */
  readonly from: string
  /** Number of operations in the original case. */
  readonly operations: number
  readonly runs: number
  /** Hashes of the smaller test cases that the shrinker has already tried. */
  readonly tried: readonly string[]
}

const FORMAT = 'skein-run'
const VERSION = 1
/** Sanity limits for reproducer files, above what any scenario uses. */
const MAX_SERVERS = 100
const MAX_CLIENTS = 1_000
const MAX_DURATION_MS = 86_400_000

/** Formats a reproducer for its file. */
export function formatReproducer({ build, scenario, given, problem, traceHash, search }: Reproducer): string {
  const { seed, plan, workload } = given
  const givenHash = hashOf(scenario, seed, workload, plan)
  const head = {
    format: FORMAT,
    version: VERSION,
    build,
    scenario,
    problem,
    traceHash,
    givenHash,
    search,
    seed,
    workload,
  }
  const lines = Object.entries(head).flatMap(([name, value]) =>
    value === undefined ? [] : [`  ${JSON.stringify(name)}: ${JSON.stringify(value)},\n`],
  )
  const faults = plan.map((fault) => `\n    ${JSON.stringify(fault)}`).join()
  return `{\n${lines.join('')}  "plan": [${faults}${faults === '' ? '' : '\n  '}]\n}\n`
}

/** Hashes values as compact JSON, so that reformatting the file does not count as an edit. */
export function hashOf(...given: readonly unknown[]): string {
  return crc32(utf8(JSON.stringify(given)))
    .toString(16)
    .padStart(8, '0')
}

/**
 * Parses a reproducer file. Fails with `invalid-request` if it is malformed, or `version-mismatch` for another format
 * version.
 */
export function parseReproducer(text: string): Result<Reproducer> {
  const refuse = (why: string): Result<Reproducer> => err(failure('invalid-request', `no recorded run: ${why}`))
  let json: unknown
  try {
    json = JSON.parse(text)
  } catch (error) {
    return refuse(`it is not JSON, or is truncated: ${(error as Error).message}`)
  }
  if (typeof json !== 'object' || json === null) return refuse('it is not an object')
  const fields = json as Record<string, unknown>
  const { format, version, build, scenario, problem, traceHash, givenHash, search, seed, workload, plan } = fields
  if (format !== FORMAT) return refuse(`its format is not ${JSON.stringify(FORMAT)}`)
  const deep = deepPlace(json)
  if (deep !== undefined) return refuse(`${deep.slice(1)} is ${TOO_DEEP}`)
  if (version !== VERSION) {
    const what = `the run was recorded in version ${JSON.stringify(version)} of the format, and this build reads ${VERSION}`
    return err(failure('version-mismatch', what))
  }
  if (typeof build !== 'string' || typeof problem !== 'string') return refuse('build and problem must be strings')
  if (traceHash !== undefined && typeof traceHash !== 'string') return refuse('traceHash must be a string')
  if (typeof scenario !== 'string' || scenarioOf(scenario) === undefined)
    return refuse(`there is no scenario ${JSON.stringify(scenario)}`)
  if (!isCount(seed, 0, Number.MAX_SAFE_INTEGER)) return refuse('seed must be a whole number')
  const wrong = validateWorkload(workload, scenarioOf(scenario)?.steps ?? []) ?? validateMix((workload as Workload).mix)
  if (wrong !== undefined) return refuse(wrong)
  const faults = parsePlan(plan)
  if (!faults.ok) return faults
  return ok({
    build,
    scenario,
    problem,
    traceHash,
    given: { seed, plan: faults.value, workload: workload as Workload },
    ...(givenHash !== undefined && { isEdited: givenHash !== hashOf(scenario, seed, workload, plan) }),
    ...(isSearch(search) && { search }),
  })
}

function isSearch(value: unknown): value is ShrinkProgress {
  const { from, operations, runs, tried } = (value ?? {}) as Record<string, unknown>
  const areCounts = [operations, runs].every((count) => isCount(count, 0, Number.MAX_SAFE_INTEGER))
  return typeof from === 'string' && areCounts && Array.isArray(tried)
}

/** Returns why the workload is invalid, or undefined. */
function validateWorkload(workload: unknown, knownSteps: readonly string[]): string | undefined {
  if (typeof workload !== 'object' || workload === null) return 'workload must be an object'
  const { servers, dataServers, clients, durationMs, isHopeless, trustsClocks, planet, only, steps } =
    workload as Record<string, unknown>
  if (!isCount(servers, 1, MAX_SERVERS)) return `workload.servers must be a whole number from 1 to ${MAX_SERVERS}`
  if (dataServers !== undefined && !isCount(dataServers, 0, MAX_SERVERS))
    return `workload.dataServers must be a whole number from 0 to ${MAX_SERVERS}`
  if (!isCount(clients, 0, MAX_CLIENTS)) return `workload.clients must be a whole number from 0 to ${MAX_CLIENTS}`
  if (!isCount(durationMs, 0, MAX_DURATION_MS))
    return `workload.durationMs must be a whole number from 0 to ${MAX_DURATION_MS}`
  if (isHopeless !== undefined && typeof isHopeless !== 'boolean') return 'workload.isHopeless must be true or false'
  if (trustsClocks !== undefined && typeof trustsClocks !== 'boolean')
    return 'workload.trustsClocks must be true or false'
  if (planet !== undefined && !Object.keys(TOPOLOGIES).some((name) => name === planet))
    return `workload.planet must be one of ${Object.keys(TOPOLOGIES).join(', ')}`
  if (steps !== undefined && !(Array.isArray(steps) && steps.every((step) => knownSteps.includes(String(step)))))
    return `workload.steps must be a list of ${knownSteps.join(', ') || 'no steps in this scenario'}`
  const isList =
    Array.isArray(only) && (only as readonly unknown[]).every((one) => typeof one === 'string' && /:\d+$/.test(one))
  return only === undefined || isList ? undefined : 'workload.only must be a list of operations, each `client:number`'
}

function isCount(value: unknown, least: number, most: number): value is number {
  return Number.isInteger(value) && (value as number) >= least && (value as number) <= most
}
