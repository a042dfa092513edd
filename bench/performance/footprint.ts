/** The memory and CPU time of idle servers, and the restart of a large one, against etcd. */
import { Skein } from '../../src/index.ts'
import { restartOnce } from '../operations/restart.ts'
import { load, medianOf, memoryMib, pause, type Bench } from '../operations/row.ts'
import { cpuMs, etcdVersion, startEtcd, startSkein, type Cluster } from '../cluster.ts'
import { inTurns, ROUNDS, shown, type Section } from './section.ts'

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
    const idlePercent = await Promise.all(idle.map(async (cluster) => cpuPercent(cluster, IDLE_MS * scale)))
    const row = (title: string, values: readonly number[]): readonly string[] => [title, ...values.map(shown)]
    return {
      peers: [version],
      about: `An idle server is one of three that hold one key. The restart follows \`kill -9\` of a single server with \
${shown(keys)} keys of 100 bytes, with a warm page cache.`,
      table: [
        ['', 'Skein', 'etcd'],
        row(
          'idle: resident memory, MiB',
          idle.map(({ pids }) => Math.max(...pids.map((pid) => memoryMib(pid)))),
        ),
        row('idle: CPU, % of a core', idlePercent),
        row(
          'restart: until the first read, s',
          restarts.map((side) => medianOf(side.map(({ servingMs }) => servingMs / 1_000))),
        ),
        row(
          'restart and key count: peak memory, MiB',
          restarts.map((side) => medianOf(side.map(({ peakMib }) => peakMib))),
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

/** The mean CPU use of one server. */
async function cpuPercent(cluster: Cluster, durationMs: number): Promise<number> {
  const [beforeMs, startMs] = [cpuMs(cluster), performance.now()]
  await pause(durationMs)
  return ((cpuMs(cluster) - beforeMs) / cluster.pids.length / (performance.now() - startMs)) * 100
}
