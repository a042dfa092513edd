/** The memory and CPU time of idle servers, and the restart of a large one, against etcd. */
import { Skein } from '../../src/index.ts'
import { restartOnce } from '../operations/restart.ts'
import { load, memoryMib, pause, type Bench } from '../operations/row.ts'
import { cpuMs, etcdVersion, startEtcd, startSkein, type Cluster } from '../cluster.ts'
import { inTurns, ROUNDS, shown, spreadCell, type Section } from './section.ts'

const KEYS = 1_000_000
/** Time for the JIT to compile the idle path. It passes during the restarts. */
const REST_MS = 40_000
const IDLE_MS = 10_000

const connect: Bench['connect'] = ({ endpoints }) => Skein.connect({ endpoints, timeoutMs: 60_000 })

export const footprint: Section = {
  name: 'footprint',
  title: 'Idle servers and restart',
  async measure(effort) {
    const scale = effort === 'smoke' ? 1 / 100 : 1
    const keys = KEYS * scale
    const version = await etcdVersion()
    const idle = [await startSkein(3), await startEtcd(3)]
    for (const cluster of idle) await write(cluster, 1)
    const rested = pause(REST_MS * scale)

    const large = [await startSkein(1), await startEtcd(1)]
    for (const cluster of large) await write(cluster, keys)
    const restarts = await inTurns(large, ROUNDS[effort], async (cluster) => {
      // Recent writes leave a WAL to replay.
      await write(cluster, keys / 100)
      return restartOnce(cluster, connect, keys)
    })
    for (const cluster of large) await cluster.stop()

    await rested
    const idlePercents = await Promise.all(idle.map(async (cluster) => cpuPercents(cluster, IDLE_MS * scale)))
    const row = (title: string, sides: readonly (readonly number[])[]): readonly string[] => [
      title,
      ...sides.map(spreadCell),
    ]
    return {
      peers: [version],
      about: `The idle servers are the three of a cluster that holds one key. The restart follows \`kill -9\` of a single server with \
${shown(keys)} keys of 100 bytes, with a warm page cache.`,
      table: [
        ['median (range)', 'Skein', 'etcd'],
        row(
          'idle: resident memory, MiB',
          idle.map(({ pids }) => pids.map((pid) => memoryMib(pid))),
        ),
        row('idle: CPU, % of a core', idlePercents),
        row(
          'restart: until the first read, s',
          restarts.map((side) => side.map(({ servingMs }) => servingMs / 1_000)),
        ),
        row(
          'restart and key count: peak memory, MiB',
          restarts.map((side) => side.map(({ peakMib }) => peakMib)),
        ),
      ],
    }
  },
}

async function write(cluster: Cluster, keys: number): Promise<void> {
  const client = connect(cluster)
  await load(client, keys)
  client.close()
}

/** The CPU use of each server. */
async function cpuPercents({ pids }: Cluster, durationMs: number): Promise<readonly number[]> {
  const measure = async (pid: number): Promise<number> => {
    const [beforeMs, startMs] = [cpuMs({ pids: [pid] }), performance.now()]
    await pause(durationMs)
    return ((cpuMs({ pids: [pid] }) - beforeMs) / (performance.now() - startMs)) * 100
  }
  return Promise.all(pids.map(measure))
}
