/** Runs the checkers on a workload's recorded responses after the last kill, and summarises the results. */
import { SkeinError, text } from '../../src/platform/base/index.ts'
import {
  checkLinearizable,
  checkMonotonicReads,
  checkRevisions,
  checkTokens,
  checkWatches,
  problemsOf,
} from '../../src/lab/checkers/index.ts'
import { GUARDED, LOCK } from './kills-holder.ts'
import { type Contents, checkContents, checkLock } from './kills-checker.ts'
import { type Load, PREFIXES, writeLast } from './kills-load.ts'
import { pause } from '../support/processes.testkit.ts'

const SETTLE_MS = 60_000
const ASK_MS = 20_000

/** Operation counts and checker findings. */
export type LoadReport = {
  readonly holderKills: number
  readonly acknowledged: number
  readonly refused: number
  readonly unknown: number
  /** The number of reads checked. */
  readonly reads: number
  readonly events: number
  readonly holds: number
  /** Writes that were fenced off, because the lock had been lost. */
  readonly fenced: number
  /** One line per violation, starting with the checker's name. Must be empty. */
  readonly problems: readonly string[]
}

export async function checkLoad(endpoints: readonly string[], load: Load): Promise<LoadReport> {
  const problems: string[] = []
  const client = load.connect(endpoints, ASK_MS)
  await client
    .lock(LOCK, { ttlSeconds: 5, timeoutMs: SETTLE_MS })
    .then((lock) => lock.release())
    .catch((error: unknown) => problems.push(`alive: the lock is not to be had at the end: ${explain(error)}`))
  const last = await writeLast(client)
  const late = pause(SETTLE_MS).then(() => 'late' as const)
  if ((await Promise.race([load.watched(last), late])) === 'late')
    problems.push(`alive: not all watchers were told revision ${last} within ${SETTLE_MS} ms`)

  problems.push(...checkContents(await contentsOf(endpoints, load), load.acknowledged, load.refused))
  const operations = load.history.operations()
  const verdict = checkLinearizable(operations)
  if (verdict.verdict === 'unknown') problems.push(`linearizable: ${verdict.key} is undecided: ${verdict.why}`)
  if (verdict.verdict === 'no')
    problems.push(`linearizable: ${verdict.key} is not: no order explains ${JSON.stringify(verdict.witness)}`)
  const serial = load.serial.operations()
  const found = [...checkRevisions(operations), ...checkMonotonicReads(operations), ...checkMonotonicReads(serial)]
  problems.push(...problemsOf(found))
  const watched = await checkWatchers(endpoints, load, last)
  problems.push(...watched.problems)
  const [line, guarded] = [
    await load.replay(endpoints[0] as string, `${LOCK}/`, last),
    await load.replay(endpoints[0] as string, GUARDED, last),
  ]
  problems.push(...problemsOf(checkTokens(load.holds)), ...checkLock(line, guarded, GUARDED))
  const isRead = ({ call }: { readonly call: { readonly type: string } }): boolean => call.type === 'get'
  return {
    holderKills: load.holderKills,
    acknowledged: Object.values(load.acknowledgedIn).reduce((sum, list) => sum + list.length, 0),
    refused: load.refused.size,
    unknown: load.unknown + load.history.unknown,
    reads: operations.filter(isRead).length + serial.length,
    events: watched.events,
    holds: load.holds.length,
    fenced: load.fenced,
    problems: load.name === '' ? problems : problems.map((problem) => `${problem} (space ${load.name})`),
  }
}

async function checkWatchers(
  endpoints: readonly string[],
  load: Load,
  last: number,
): Promise<Pick<LoadReport, 'events' | 'problems'>> {
  const problems: string[] = []
  let events = 0
  for (const prefix of PREFIXES) {
    const replays = await Promise.all(endpoints.map((endpoint) => load.replay(endpoint, prefix, last)))
    const segments = [...replays, ...load.segmentsOf[prefix]]
    const acknowledged = load.acknowledgedIn[prefix]
    problems.push(...problemsOf(checkWatches({ segments, acknowledged, compactAsked: 0, isEverything: false })))
    events += load.segmentsOf[prefix].reduce((sum, segment) => sum + segment.events.length, 0)
  }
  return { events, problems }
}

/** Reads all writers' keys linearizably through each server, which serves them from its own replica if it has one. */
async function contentsOf(endpoints: readonly string[], load: Load): Promise<readonly Contents[]> {
  const contents: Contents[] = []
  for (const endpoint of endpoints) {
    const found = new Map<string, string>()
    for await (const kv of load.connect([endpoint], ASK_MS).scan({ prefix: 'w/' }))
      found.set(text(kv.key), text(kv.value))
    contents.push({ endpoint, found })
  }
  return contents
}

function explain(error: unknown): string {
  return error instanceof SkeinError ? `${error.code}: ${error.message}` : String(error)
}

/** Adds up the reports of several loads, or of several rounds. */
export function sumOf(reports: readonly LoadReport[]): LoadReport {
  const total = (of: Exclude<keyof LoadReport, 'problems'>): number =>
    reports.reduce((sum, report) => sum + report[of], 0)
  return {
    holderKills: total('holderKills'),
    acknowledged: total('acknowledged'),
    refused: total('refused'),
    unknown: total('unknown'),
    reads: total('reads'),
    events: total('events'),
    holds: total('holds'),
    fenced: total('fenced'),
    problems: reports.flatMap(({ problems }) => problems),
  }
}
