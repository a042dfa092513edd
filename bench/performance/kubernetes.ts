/** The CPU time and memory that Skein and etcd need for the same work of a real kube-apiserver. */
import { Apiserver, CONFIG_MAPS, configMap } from '../../test/compatibility/kubernetes/apiserver.testkit.ts'
import { adopt, run } from '../cleanup.ts'
import { cpuMs, etcdVersion, startEtcd, startSkein, type Cluster } from '../cluster.ts'
import { medianOf, memoryMib, pause } from '../operations/row.ts'
import { CHECKPOINT_WAIT_MS, inTurns, ratioCell, ROUNDS, sample, shown, type Effort, type Section } from './section.ts'

const SECRETS = '/api/v1/namespaces/default/secrets'
/** About the size of a pod. */
const OBJECT_BYTES = 3_000
const LISTED = 1_000
const PAGE = 500
const IN_FLIGHT = 16
/** An idle member has a major GC about once a minute, which in a shorter round would double the figure or be missed. */
const IDLE_ROUND_MS = 20_000

/**
 * With etcd before 3.4.31 the apiserver cannot answer consistent lists from its cache. The listed resource has no cache,
 * so that both stores do the same work.
 */
const FLAGS = ['--watch-cache-sizes=secrets#0'] as const

type Side = { readonly cluster: Cluster; readonly apiserver: Apiserver; names: number }

type Load = {
  readonly title: string
  readonly times: number
  readonly inFlight: number
  readonly waitMs: number
  /** Returns its number of API requests. */
  readonly once: (side: Side, at: number) => Promise<number>
}

const VALUE = 'x'.repeat(OBJECT_BYTES)

async function createUpdateDelete(side: Side): Promise<number> {
  const name = `object-${side.names++}`
  await side.apiserver.call('POST', CONFIG_MAPS, configMap(name, VALUE))
  for (const step of ['1', '2']) await side.apiserver.call('PATCH', `${CONFIG_MAPS}/${name}`, { data: { step } })
  await side.apiserver.call('DELETE', `${CONFIG_MAPS}/${name}`)
  return 4
}

const WRITES = { once: createUpdateDelete, waitMs: CHECKPOINT_WAIT_MS } as const
const LOADS: readonly Load[] = [
  { title: `write, ${IN_FLIGHT} in flight`, times: 300, inFlight: IN_FLIGHT, ...WRITES },
  { title: 'write, 1 in flight', times: 120, inFlight: 1, ...WRITES },
  {
    title: `get, ${IN_FLIGHT} in flight`,
    times: 1_500,
    inFlight: IN_FLIGHT,
    waitMs: 0,
    once: async ({ apiserver }, at) => apiserver.call('GET', `${SECRETS}/listed-${at % 10}`).then(() => 1),
  },
  {
    title: `page of ${PAGE} objects`,
    times: 10,
    inFlight: 1,
    waitMs: 0,
    once: async ({ apiserver }) => Math.ceil((await apiserver.list(SECRETS, PAGE)).items.length / PAGE),
  },
]

export const kubernetes: Section = {
  name: 'kubernetes',
  title: 'Kubernetes',
  async measure(effort) {
    const peers = [await etcdVersion(), (await run('kube-apiserver', ['--version'])).trim()]
    const sides: Side[] = []
    try {
      for (const cluster of [await startSkein(3), await startEtcd(3)]) {
        const apiserver = await Apiserver.start({ endpoints: cluster.endpoints, flags: FLAGS, onSpawn: adopt })
        sides.push({ cluster, apiserver, names: 0 })
      }
      return {
        peers,
        about: `Three members under one kube-apiserver, which watches every resource. Writes create, update and delete \
objects of ${OBJECT_BYTES / 1_000} kB. Reads bypass the apiserver's cache. The ratio is Skein's cost divided by etcd's.`,
        table: [['', 'Skein', 'etcd', 'ratio'], ...(await measureRows(sides, effort))],
      }
    } finally {
      for (const { apiserver } of sides) await apiserver.close()
    }
  },
}

async function measureRows(sides: readonly Side[], effort: Effort): Promise<readonly (readonly string[])[]> {
  const scale = effort === 'smoke' ? 1 / 50 : 1
  const rows: (readonly string[])[] = []
  const addRow = (title: string, rounds: readonly (readonly number[])[]): void =>
    void rows.push([title, ...rounds.map((side) => shown(medianOf(side))), ratioCell(rounds)])
  const apply = async (side: Side, { times, inFlight, once }: Load): Promise<number> =>
    repeat(times * scale, inFlight, async (at) => once(side, at))

  for (const side of sides) {
    await repeat(LISTED * scale, IN_FLIGHT, async (at) => {
      await side.apiserver.call('POST', SECRETS, configMap(`listed-${at}`, VALUE))
      return 1
    })
    for (const load of LOADS) await apply(side, load)
  }
  await pause(CHECKPOINT_WAIT_MS)
  for (const load of LOADS) {
    const samples = await inTurns(sides, ROUNDS[effort], async (side) =>
      sample(
        () => cpuMs(side.cluster),
        load.waitMs,
        async () => apply(side, load),
      ),
    )
    addRow(
      `CPU µs per ${load.title}`,
      samples.map((side) => side.map(({ cpuUs }) => cpuUs)),
    )
  }
  addRow('CPU ms per idle second', await idleCpuMs(sides, ROUNDS[effort], IDLE_ROUND_MS * scale))
  addRow(
    'resident MiB of the largest member',
    sides.map(({ cluster }) => [Math.max(...cluster.pids.map((pid) => memoryMib(pid)))]),
  )
  return rows
}

/** Each side's CPU time per second in each round. The sides idle at the same time. */
async function idleCpuMs(
  sides: readonly Side[],
  rounds: number,
  roundMs: number,
): Promise<readonly (readonly number[])[]> {
  const series = sides.map(({ cluster }) => ({ cluster, lastMs: cpuMs(cluster), values: [] as number[] }))
  for (let round = 0; round < rounds; round++) {
    await pause(roundMs)
    for (const side of series) {
      const spentMs = cpuMs(side.cluster)
      side.values.push(((spentMs - side.lastMs) * 1_000) / roundMs)
      side.lastMs = spentMs
    }
  }
  return series.map(({ values }) => values)
}

/** Runs `once` `times` times, `inFlight` at once, and returns the sum of its results. */
async function repeat(times: number, inFlight: number, once: (at: number) => Promise<number>): Promise<number> {
  let next = 0
  const lane = async (): Promise<number> => {
    let sum = 0
    while (next < times) sum += await once(next++)
    return sum
  }
  return (await Promise.all(Array.from({ length: inFlight }, lane))).reduce((sum, one) => sum + one)
}
