/** Latency of puts at a fixed offered load, against etcd. A closed loop would send less during a stall, and so hide it. */
import { etcdVersion, startEtcd, startSkein } from '../cluster.ts'
import { openLoad, type LoadGenerator } from '../grpc-load.ts'
import { medianOf, pause, quantile } from '../operations/row.ts'
import { callsOf, fill, type Side } from './keys.ts'
import {
  CHECKPOINT_WAIT_MS,
  inTurns,
  ratioCell,
  ROUNDS,
  shown,
  type Effort,
  type Result,
  type Section,
} from './section.ts'

const RATES = [1_000, 2_500] as const
const CONNECTIONS = 4
/** A round spans several checkpoints of every replica. */
const ROUND_MS = 8_000
const WARM_UP_MS = 4_000
const SMOKE_MS = 200

type Driver = { readonly generator: LoadGenerator; readonly waitMs: number }
type Percentiles = { readonly p50: number; readonly p99: number }

export const latency: Section = {
  name: 'latency',
  title: 'Latency',
  // With the default size, the load generator's own scavenges are up to half of the measured tail.
  execArgv: ['--max-semi-space-size=1'],
  measure,
}

async function measure(effort: Effort): Promise<Result> {
  const isSmoke = effort === 'smoke'
  const sides = [await fill(await startSkein(3), 1), await fill(await startEtcd(3), 1)]
  const drivers = await Promise.all(sides.map(async (side) => driverOf(side, isSmoke)))
  await inTurns(drivers, 1, async ({ generator, waitMs }) => {
    await generator.run(isSmoke ? SMOKE_MS : WARM_UP_MS)
    await pause(waitMs)
  })
  const table = [['puts per second', 'p50, ms: Skein / etcd', 'ratio', 'p99, ms: Skein / etcd', 'ratio']]
  for (const rate of RATES) {
    const samples = await inTurns(drivers, ROUNDS[effort], async (driver) =>
      offer(driver, rate, isSmoke ? SMOKE_MS : ROUND_MS),
    )
    const cells = (percentile: keyof Percentiles): readonly string[] => {
      const rounds = samples.map((side) => side.map((one) => one[percentile]))
      return [rounds.map((side) => shown(medianOf(side))).join(' / '), ratioCell(rounds)]
    }
    table.push([shown(rate), ...cells('p50'), ...cells('p99')])
  }
  for (const { generator } of drivers) generator.close()
  const about = `The same puts at a fixed rate (open loop) over ${CONNECTIONS} connections, for ${ROUND_MS / 1_000} s a \
round. Each is timed from when it was due. The ratio is Skein's latency divided by etcd's.`
  return { peers: [await etcdVersion()], about, table }
}

async function driverOf({ cluster, leader }: Side, isSmoke: boolean): Promise<Driver> {
  const generator = await openLoad({
    ...callsOf(1).puts,
    endpoint: leader,
    connections: CONNECTIONS,
    perConnection: 50,
  })
  return { generator, waitMs: isSmoke || cluster.name === 'etcd' ? 0 : CHECKPOINT_WAIT_MS }
}

async function offer({ generator, waitMs }: Driver, perSecond: number, durationMs: number): Promise<Percentiles> {
  const sorted = (await generator.offer(perSecond, durationMs)).toSorted((a, b) => a - b)
  await pause(waitMs)
  return { p50: quantile(sorted, 0.5), p99: quantile(sorted, 0.99) }
}
