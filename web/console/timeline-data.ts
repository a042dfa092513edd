/** Builds the timeline's data from the event history: a lane per server, outages, and recording gaps. */
import {
  type ClusterHistory,
  type Incident,
  type IncidentReport,
  type Interval,
  unrecordedIn,
} from '../../src/ops/health/index.ts'
import { byName } from './escape.ts'
import type { Lane, LaneState } from './strip/lane.tsx'
import type { Band } from './strip/overlays.tsx'

export type TimelineData = {
  readonly lanes: readonly Lane[]
  /** The number of servers omitted from `lanes` because they were up throughout, or beyond `MAX_LANES`. */
  readonly others: number
  readonly outages: readonly Band[]
  readonly stalls: readonly Interval[]
  readonly unknown: readonly Interval[]
}

/** With more servers than this, only those that were leader or down get a lane. */
const FEW = 9
const MAX_LANES = 20

/** Whether an incident has a number in the charts and the list. */
export const isNumbered = ({ isOutage, stalls }: Incident): boolean => isOutage && stalls === undefined

type OpenInterval = { readonly fromMs: number; readonly toMs: number | undefined }

/** `space` selects whose leaders are drawn. */
export function buildTimeline(eventHistory: ClusterHistory, incidents: IncidentReport, space: string): TimelineData {
  const { fromMs, toMs, servers, spaces } = eventHistory
  const whole = (one: OpenInterval): Interval => ({ fromMs: one.fromMs, toMs: one.toMs ?? toMs })
  const [number] = [...spaces].find(([, { name }]) => name === space) ?? []
  const reigns = incidents.leaderships.filter(({ spaces }) => spaces.includes(number ?? 0))
  const laneOf = (name: string): Lane => {
    const as = (state: LaneState, all: readonly OpenInterval[]): Lane['stretches'] =>
      all.map((one) => ({ state, ...whole(one) })).filter((one) => one.toMs > fromMs)
    const runs = incidents.incarnations.filter(({ server }) => server === name)
    const away = incidents.downtimes.filter(({ server }) => server === name)
    const led = reigns.filter(({ leader }) => leader === name)
    return { name, stretches: [...as('runs', runs), ...as('down', away), ...as('leads', led)] }
  }
  const lanes = servers.toSorted(byName).map(laneOf)
  const isSpecial = ({ stretches }: Lane): boolean => stretches.some(({ state }) => state !== 'runs')
  const drawn = lanes.length > FEW ? lanes.filter(isSpecial).slice(0, MAX_LANES) : lanes
  return {
    lanes: drawn,
    others: lanes.length - drawn.length,
    outages: incidents.incidents
      .filter(isNumbered)
      .map((one) => ({ fromMs: one.atMs, toMs: one.toMs ?? toMs, parts: one.outages?.map(whole) ?? [] }))
      .toReversed(),
    stalls: incidents.incidents.flatMap((one) => (isNumbered(one) ? [] : (one.outages?.map(whole) ?? []))),
    unknown: unrecordedIn(eventHistory, incidents),
  }
}
