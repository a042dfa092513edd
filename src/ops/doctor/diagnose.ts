/** Collects what the servers report, and runs the health checks on it. */
import { SkeinError } from '../../platform/base/index.ts'
import type { TlsOptions, World } from '../../platform/world/index.ts'
import type { Commands, Finding, KnownHistory, LargeCluster, LiveState } from '../health/index.ts'
import {
  examineCluster,
  examineGrowth,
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
import { fanOut } from './fan-out.ts'
import { fetchHistory } from './fetch-history.ts'
import { examineLifecycle } from './lifecycle.ts'
import { surveyCluster, type Surveyor } from './survey.ts'

export type Examiner = Surveyor & {
  readonly world: World
  readonly options: { readonly tls?: TlsOptions }
  readonly commands: Commands
}

export type Diagnosis = {
  readonly live: LiveState
  /** Set if only some servers of a large cluster were examined. */
  readonly large: LargeCluster | undefined
  readonly history: KnownHistory
  /** Causes and consequences alike. `rootCausesOf` reduces them. */
  readonly findings: readonly Finding[]
}

const SCRAPE_MS = 2_000
const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const DAY_MS = 24 * HOUR_MS
/** How far back `skein doctor` looks for slow writes. */
const RECENT_MS = 15 * MINUTE_MS

export async function diagnose(examiner: Examiner, asksAll: boolean): Promise<Diagnosis> {
  const {
    world: { clock },
    commands,
  } = examiner
  const { standing, strangers, large } = await surveyCluster(examiner, asksAll)
  const readings = await fanOut(standing.asked, async ({ address, status }) => {
    const beganMs = clock.wallMs()
    const metrics = status === undefined ? undefined : await examiner.scrape(address, SCRAPE_MS)
    return { metrics, offset: readClock(metrics, beganMs, clock.wallMs()) }
  })
  const scrapes = readings.map(({ metrics }) => metrics)
  const live = { standing, scrapes, strangers, clocks: readings.map(({ offset }) => offset), commands }
  const history = await examineHistory(examiner, live)
  const findings = [
    ...(large === undefined ? [] : examineUnexamined(large, commands.line)),
    ...examineCluster(live, clock.wallMs()),
    ...history.findings,
    ...unreadMetrics(standing, scrapes),
    ...(await examineSpacesOf(examiner, live)),
    ...examineObjectGroups({ ...live, spaces: undefined }),
  ]
  return { live, large, history, findings }
}

/** Fetches the servers' event history and past metrics, and checks them for slow writes and disk growth. */
async function examineHistory(
  examiner: Examiner,
  { standing: { asked }, scrapes }: LiveState,
): Promise<KnownHistory & { readonly findings: readonly Finding[] }> {
  const [day, week] = await Promise.all([
    fetchHistory(examiner, asked, {
      lengthMs: DAY_MS,
      figures: { stepMs: MINUTE_MS, names: [...SLOW_WRITE_METRICS, 'freeBytes'] },
    }),
    fetchHistory(examiner, asked, { lengthMs: 7 * DAY_MS, figures: { stepMs: HOUR_MS, names: ['freeBytes'] } }),
  ])
  const { eventHistory, answers } = day
  const incidents = incidentReportOf(eventHistory)
  const lately = { fromMs: eventHistory.toMs - RECENT_MS, toMs: eventHistory.toMs + MINUTE_MS, stepMs: MINUTE_MS }
  return {
    eventHistory,
    incidents,
    answers,
    diskBytesOf(server) {
      const metrics = scrapes[asked.findIndex(({ name }) => name === server)]
      return metrics?.get('skein_disk_size_bytes')?.[0]?.value
    },
    findings: [...examineSlowWrites(answers, lately, incidents.outages), ...examineGrowth(week.answers)],
  }
}

async function examineSpacesOf({ connect }: Examiner, { standing, commands }: LiveState): Promise<readonly Finding[]> {
  const endpoints = standing.asked.flatMap(({ address, status }) => (status === undefined ? [] : [address]))
  // If no server is reachable, skip the spaces: the cluster check already reports the outage.
  if (endpoints.length === 0) return []
  // If the space `default` has no leader, list the spaces with a serializable read: each has its own quorum and may be
  // up.
  const serializable = standing.leader === undefined
  try {
    const client = connect(endpoints)
    const spaces = await client.spaces.list({ timeoutMs: SCRAPE_MS, serializable })
    return [
      ...examineSpaces(spaces, commands),
      ...examineLeaving(standing.asked, spaces, commands),
      // A cluster before the feature level `scaling` has no policy, and other checks report outages.
      ...(await client.scaling.status({ timeoutMs: SCRAPE_MS, serializable }).then(examineScaling, () => [])),
      ...(serializable ? [] : await examineLifecycle(client)),
    ]
  } catch (error) {
    // `unimplemented` is not a finding: the server may be etcd, which has no spaces.
    if (error instanceof SkeinError && error.code === 'unimplemented') return []
    return [unreadSpaces(error instanceof Error ? error.message : String(error))]
  }
}
