/** Builds the timeline's data from the event history: a lane per server, outages, and recording gaps. */
import { type Past, type Story, type Stretch, unrecordedIn } from '../../src/ops/health/index.ts'
import { byName } from './names.ts'
import type { Lane, LaneState } from './strip/lane.tsx'

export type PictureOfPast = {
  readonly lanes: readonly Lane[]
  /** The number of servers omitted from `lanes` because they were up throughout. */
  readonly others: number
  readonly outages: readonly Stretch[]
  readonly unknown: readonly Stretch[]
}

/** With more servers than this, only those that were leader or down get a lane. */
const FEW = 9

type Happened = { readonly fromMs: number; readonly toMs: number | undefined }

/** `space` selects whose leaders are drawn. */
export function pictureOf(past: Past, story: Story, space: string): PictureOfPast {
  const { fromMs, toMs, servers, spaces } = past
  const whole = (one: Happened): Stretch => ({ fromMs: one.fromMs, toMs: one.toMs ?? toMs })
  const [number] = [...spaces].find(([, { name }]) => name === space) ?? []
  const reigns = story.reigns.filter(({ spaces }) => spaces.includes(number ?? 0))
  const laneOf = (name: string): Lane => {
    const as = (state: LaneState, all: readonly Happened[]): Lane['stretches'] =>
      all.map((one) => ({ state, ...whole(one) })).filter((one) => one.toMs > fromMs)
    const runs = story.runs.filter(({ server }) => server === name)
    const away = story.away.filter(({ server }) => server === name)
    const led = reigns.filter(({ leader }) => leader === name)
    return { name, stretches: [...as('runs', runs), ...as('down', away), ...as('leads', led)] }
  }
  const lanes = servers.toSorted(byName).map(laneOf)
  const isSpecial = ({ stretches }: Lane): boolean => stretches.some(({ state }) => state !== 'runs')
  const drawn = lanes.length > FEW ? lanes.filter(isSpecial) : lanes
  return {
    lanes: drawn,
    others: lanes.length - drawn.length,
    outages: story.told
      .filter(({ isOutage }) => isOutage)
      .map((one) => whole({ ...one, fromMs: one.atMs }))
      .toReversed(),
    unknown: unrecordedIn(past, story),
  }
}
