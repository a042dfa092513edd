/** Collects what the servers report, and runs the health checks on it. */
import { SkeinError } from '../../platform/base/index.ts'
import type { TlsOptions, World } from '../../platform/world/index.ts'
import type { Commands, Finding, OnsetSources, LargeCluster, LiveState } from '../health/index.ts'
import {
  examineCluster,
  examineGrowth,
  examineKeyRotation,
  examineLeaving,
  examineObjectGroups,
  examineScaling,
  examineSlowWrites,
  examineSpaces,
  examineUnexamined,
  incidentReportOf,
  readClock,
  SLOW_WRITE_METRICS,
  unreadMetrics,
  unreadSpaces,
} from '../health/index.ts'
import { examineDuplicates } from './duplicates.ts'
import { fanOut } from './fan-out.ts'
import { fetchHistory } from './fetch-history.ts'
import { examineLifecycle } from './lifecycle.ts'
import { SkippedChecks } from './skipped-checks.ts'
import { examineStalledRuns } from './stalled-runs.ts'
import { surveyCluster, type Surveyor } from './survey.ts'
import { examineUnfinishedCommands } from './unfinished-commands.ts'

export type Examiner = Surveyor & {
  readonly world: World
  readonly options: { readonly tls?: TlsOptions }
  readonly commands: Commands
}

export type Diagnosis = {
  readonly live: LiveState
  /** Set if only some servers of a large cluster were examined. */
  readonly large: LargeCluster | undefined
  readonly history: OnsetSources
  /** Causes and consequences alike. `rootCausesOf` reduces them. */
  readonly findings: readonly Finding[]
  /** What this user may not examine. */
  readonly denied: readonly string[]
  /** The tables that were not read to their end. */
  readonly unfinished: readonly string[]
}

const SCRAPE_MS = 2_000
/** How long tables are searched for duplicates, unless all is to be examined. */
const DUPLICATES_MS = 3_000
const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const DAY_MS = 24 * HOUR_MS
/** How far back `skein doctor` looks for slow writes. */
const RECENT_MS = 15 * MINUTE_MS

export async function diagnose(examiner: Examiner, queriesAll: boolean): Promise<Diagnosis> {
  const {
    world: { clock },
    commands,
  } = examiner
  const { cluster, foreignEndpoints, large: largeCluster } = await surveyCluster(examiner, queriesAll)
  const readings = await fanOut(cluster.probes, async ({ address, status }) => {
    const beganMs = clock.wallMs()
    const metrics = status === undefined ? undefined : await examiner.scrape(address, SCRAPE_MS)
    return { metrics, offset: readClock(metrics, beganMs, clock.wallMs()) }
  })
  const scrapes = readings.map(({ metrics }) => metrics)
  const live = {
    cluster,
    scrapes,
    foreignEndpoints,
    clocks: readings.map(({ offset }) => offset),
    commands,
  }
  const history = await examineHistory(examiner, live)
  const skipped = new SkippedChecks()
  const findings = [
    ...(largeCluster === undefined ? [] : examineUnexamined(largeCluster, commands.line)),
    ...examineCluster(live, clock.wallMs()),
    ...examineKeyRotation(cluster, largeCluster === undefined, commands.line),
    ...history.findings,
    ...unreadMetrics(cluster, scrapes),
    ...(await examineSpacesOf(examiner, live, skipped, queriesAll)),
    ...examineObjectGroups({ ...live, spaces: undefined }),
  ]
  // Any other finding is the likelier cause, and fails the command too.
  if (findings.length === 0) findings.push(...skipped.findings())
  return {
    live,
    large: largeCluster,
    history,
    findings,
    denied: [...skipped.denied].toSorted(),
    unfinished: skipped.unfinished,
  }
}

/** Fetches the servers' event history and past metrics, and checks them for slow writes and disk growth. */
async function examineHistory(
  examiner: Examiner,
  { cluster: { probes }, scrapes }: LiveState,
): Promise<OnsetSources & { readonly findings: readonly Finding[] }> {
  const [day, week] = await Promise.all([
    fetchHistory(examiner, probes, {
      lengthMs: DAY_MS,
      metrics: { stepMs: MINUTE_MS, names: [...SLOW_WRITE_METRICS, 'freeBytes'] },
    }),
    fetchHistory(examiner, probes, { lengthMs: 7 * DAY_MS, metrics: { stepMs: HOUR_MS, names: ['freeBytes'] } }),
  ])
  const { eventHistory, responses } = day
  const incidents = incidentReportOf(eventHistory)
  const recent = { fromMs: eventHistory.toMs - RECENT_MS, toMs: eventHistory.toMs + MINUTE_MS, stepMs: MINUTE_MS }
  return {
    eventHistory,
    incidents,
    responses,
    diskBytesOf(server) {
      const metrics = scrapes[probes.findIndex(({ name }) => name === server)]
      return metrics?.get('skein_disk_size_bytes')?.[0]?.value
    },
    findings: [...examineSlowWrites(responses, recent, incidents.outages), ...examineGrowth(week.responses)],
  }
}

function spacesWithAlarms({ cluster, scrapes }: Pick<LiveState, 'cluster' | 'scrapes'>): readonly string[] {
  const raised = scrapes.flatMap((scrape) => scrape?.get('skein_space_alarms') ?? []).filter(({ value }) => value > 0)
  const names = new Set(raised.map(({ labels: { space = 'default' } }) => space))
  if (cluster.probes.some(({ status }) => status?.errors.some((error) => /nospace/i.test(error)))) names.add('default')
  return [...names]
}

async function examineSpacesOf(
  { connect, world: { clock } }: Examiner,
  { cluster, scrapes, commands }: LiveState,
  { skip: skipping, unfinished }: SkippedChecks,
  queriesAll: boolean,
): Promise<readonly Finding[]> {
  const endpoints = cluster.probes.flatMap(({ address, status }) => (status === undefined ? [] : [address]))
  // If no server is reachable, skip the spaces: the cluster check already reports the outage.
  if (endpoints.length === 0) return []
  // If the space `default` has no leader, list the spaces with a serializable read: each has its own quorum and may be
  // up.
  const serializable = cluster.leader === undefined
  try {
    const client = connect(endpoints)
    const spaces = await client.spaces.list({ timeoutMs: SCRAPE_MS, serializable })
    const scaling = await client.scaling
      .status({ timeoutMs: SCRAPE_MS, serializable })
      .catch(skipping('the scaling policy'))
    const untilMs = queriesAll ? Infinity : clock.monotonicMs() + DUPLICATES_MS
    const examineTables = async (): Promise<readonly Finding[]> => {
      const report = await examineDuplicates(client, spaces, () => clock.monotonicMs() < untilMs, skipping)
      unfinished.push(...report.unfinished)
      return report.findings
    }
    return [
      ...examineSpaces(spaces, commands),
      ...examineLeaving(cluster.probes, spaces, commands),
      ...(scaling === undefined ? [] : examineScaling(scaling)),
      ...(serializable
        ? []
        : (
            await Promise.all([
              examineLifecycle(client, skipping),
              examineUnfinishedCommands(client, spaces, commands, skipping),
              examineStalledRuns(client, spacesWithAlarms({ cluster, scrapes }), commands, skipping),
              examineTables(),
            ])
          ).flat()),
    ]
  } catch (error) {
    // `unimplemented` is not a finding: the server may be etcd, which has no spaces.
    if (error instanceof SkeinError && error.code === 'unimplemented') return []
    return [unreadSpaces(error instanceof Error ? error.message : String(error))]
  }
}
