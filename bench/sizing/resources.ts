/** The peak memory, disk space and file descriptors of a server. Each load runs on a new single server. */
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { type Client, Skein } from '../../src/index.ts'
import { parseMetrics } from '../../src/ops/health/index.ts'
import { type Cluster, startSkein } from '../cluster.ts'
import { CHECKPOINT_WAIT_MS, shown } from '../performance/section.ts'
import { inParallel, load, memoryMib, pause, untilSuccess } from '../operations/row.ts'

const MIB = 2 ** 20
const SAMPLE_MS = 1_000

/** `connect` makes a client, which stays open until the server is measured. */
type Load = { readonly title: string; readonly apply: (connect: () => Client) => Promise<unknown> }

function loadsOf(scale: number): readonly Load[] {
  const keys = (count: number, bytes: number): Load => ({
    title: `${shown(count)} keys of ${bytes.toLocaleString('en')} bytes`,
    apply: async (connect) => load(connect(), count, 'v'.repeat(bytes)),
  })
  const [spaces, clients] = [100 * scale, 1_000 * scale]
  return [
    { title: 'one key', apply: async (connect) => load(connect(), 1) },
    keys(200_000 * scale, 100),
    keys(20_000 * scale, 4_096),
    {
      title: `${shown(spaces)} empty spaces`,
      async apply(connect) {
        const client = connect()
        await inParallel(spaces, 10, async (i) => client.spaces.create(`space-${i}`))
      },
    },
    {
      title: `${shown(clients)} clients with a watch`,
      apply: async (connect) => inParallel(clients, 50, async (i) => connect().watch({ prefix: `${i}/` }).started),
    },
  ]
}

/** Counts allocated blocks, because the database file may be sparse. */
function diskMib(directory: string): number {
  const paths = readdirSync(directory, { recursive: true, encoding: 'utf8' })
  const blocks = paths.map((path) => statSync(join(directory, path), { throwIfNoEntry: false })?.blocks ?? 0)
  return (blocks.reduce((sum, count) => sum + count, 0) * 512) / MIB
}

const COLUMNS = ['memory, MiB', 'heap reserved, MiB', 'database, MiB', 'WAL, MiB', 'descriptors']

/** One value for each of `COLUMNS`. */
async function sample({ endpoints: [endpoint], pids: [pid = 0], directory }: Cluster): Promise<readonly number[]> {
  const metrics = parseMetrics(await (await fetch(`http://${endpoint}/metrics`)).text())
  return [
    // The kernel can reclaim the mapped pages of the database, so only anonymous memory counts.
    memoryMib(pid, 'RssAnon'),
    (metrics.get('nodejs_heap_size_total_bytes')?.[0]?.value ?? Number.NaN) / MIB,
    diskMib(join(directory, 'S1', 'engine')),
    diskMib(join(directory, 'S1', 'log')),
    readdirSync(`/proc/${pid}/fd`).length,
  ]
}

async function peaksUnder({ apply }: Load): Promise<readonly number[]> {
  const cluster = await startSkein(1)
  const clients: Client[] = []
  const connect = (): Client => {
    const client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 120_000 })
    clients.push(client)
    return client
  }
  try {
    const done = apply(connect)
      .then(async () => pause(CHECKPOINT_WAIT_MS))
      .then(() => true)
    const samples: (readonly number[])[] = []
    for (let isDone = false; !isDone;) {
      isDone = await Promise.race([done, pause(SAMPLE_MS).then(() => false)])
      // An overloaded server may close an idle connection just as it is reused.
      samples.push(await untilSuccess(async () => sample(cluster)))
    }
    return COLUMNS.map((_, column) => Math.max(...samples.map((row) => row[column] ?? Number.NaN)))
  } finally {
    for (const client of clients) client.close()
    await cluster.stop()
  }
}

/** Runs the loads whose title contains `word`. */
export async function measureResources(word: string, isSmoke: boolean): Promise<readonly (readonly string[])[]> {
  const table = [['peak with', ...COLUMNS]]
  const loads = loadsOf(isSmoke ? 1 / 100 : 1).filter(({ title }) => title.includes(word))
  if (loads.length === 0) throw new Error(`no load has ${word} in its title`)
  for (const one of loads) {
    const row = [one.title, ...(await peaksUnder(one)).map((peak) => Math.ceil(peak).toLocaleString('en'))]
    console.error(row.join(', '))
    table.push(row)
  }
  return table
}
