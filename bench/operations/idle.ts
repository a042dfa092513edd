/** Measures the memory and CPU use of idle servers. */
import type { Client } from '../../src/client/index.ts'
import { cpuMs, type Cluster } from '../cluster.ts'
import { busySeconds } from './history-overhead.ts'
import { inParallel, memoryMib, pause, type Row } from './row.ts'

const IDLE_MS = 10_000
const SPACES = 100
const MOST_SPACES = 995
/** The number of spaces created concurrently. */
const TOGETHER = 10
/** Creating hundreds of spaces is slow on a busy machine. */
const FILL_MS = 600_000
/** Time for leaders to rebalance and for the JIT to compile the idle path. */
const REST_MS = 40_000
const MEASURED_MS = 30_000

export const idle: Row = {
  name: 'idle',
  about: 'three servers with one key, 10 s after it was written; CPU time from 40 s on',
  limitSeconds: 150,
  hasPeer: true,
  async measure({ start, connect, isSmoke }) {
    const cluster = await start(3)
    await connect(cluster).put('ready', 'yes')
    await pause(isSmoke ? 500 : IDLE_MS)
    const most = Math.max(...cluster.pids.map((pid) => memoryMib(pid)))
    await pause(isSmoke ? 0 : REST_MS - IDLE_MS)
    return [
      { what: 'memory of the largest, MiB', value: most, below: 120 },
      { what: 'CPU time of a server, % of a core', value: await processorShare(cluster, isSmoke), digits: 2 },
    ]
  },
}

/** Measures one server's CPU use, in percent of a core. */
async function processorShare(cluster: Cluster, isSmoke: boolean): Promise<number> {
  const [beforeMs, beganMs] = [cpuMs(cluster), performance.now()]
  await pause(isSmoke ? 500 : MEASURED_MS)
  return ((cpuMs(cluster) - beforeMs) / cluster.pids.length / (performance.now() - beganMs)) * 100
}

/** Creates this many unused spaces. */
type Fill = (client: Client, spaces: number) => Promise<void>

const withSpaces: Fill = async (client, spaces) => {
  await inParallel(spaces, TOGETHER, async (i) => client.spaces.create(`idle-${i}`, { timeoutMs: FILL_MS }))
}

/** A cluster allows 500 spaces and 500 shards, and a sharded space starts with at most 100 shards. */
const WIDE = 5
const PARTS = 100
const withParts: Fill = async (client, spaces) => {
  const cuts = Array.from({ length: PARTS - 1 }, (_, i) => String(i + 1).padStart(2, '0'))
  for (let i = 0; i < WIDE; i++) await client.spaces.createSharded(`wide-${i}`, { splits: cuts, timeoutMs: FILL_MS })
  await withSpaces(client, Math.max(0, spaces - WIDE * PARTS))
}

export const idleSpaces: Row = idleWith('idle-spaces', 3, SPACES, withSpaces, 300)
/** One server leads all groups, which is more work than in a cluster of three. Takes several minutes. */
export const idleThousand: Row = idleWith('idle-thousand', 1, MOST_SPACES, withParts, 1_800)

function idleWith(name: string, servers: number, spaces: number, fill: Fill, limitSeconds: number): Row {
  return {
    name,
    about: `${servers === 1 ? 'one server' : `${servers} servers`} with ${spaces} idle spaces`,
    limitSeconds,
    hasPeer: false,
    async measure({ start, connect, isSmoke }) {
      const cluster = await start(servers)
      const client = connect(cluster)
      /** A server's CPU use, in total and for recording history, in percent of a core. */
      const share = async (): Promise<{ readonly all: number; readonly history: number }> => {
        await pause(isSmoke ? 500 : REST_MS)
        const before = await busySeconds(cluster)
        const all = await processorShare(cluster, isSmoke)
        const now = await busySeconds(cluster)
        return { all, history: (all * (now.history - before.history)) / (now.all - before.all) }
      }
      await client.put('ready', 'yes')
      const without = await share()
      await fill(client, isSmoke ? 10 : spaces)
      const withThem = await share()
      return [
        { what: 'CPU time of a server without them, % of a core', value: without.all, digits: 2 },
        { what: 'with them', value: withThem.all, digits: 2 },
        { what: 'of it for its event history, without them', value: without.history, digits: 3, below: 0.1 },
        { what: 'for its history, with them', value: withThem.history, digits: 3, below: 0.1 },
      ]
    },
  }
}
