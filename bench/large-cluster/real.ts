/** Runs `skein up` with many real processes, and kills some of them one after the other while clients write. */
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Client } from '../../src/client/index.ts'
import { Skein } from '../../src/index.ts'
import { sendControlRequest } from '../../src/ops/node/supervisor/index.ts'
import { SkeinError } from '../../src/platform/base/index.ts'
import { makeDirectory, run, startProcess } from '../cleanup.ts'
import { SKEIN } from '../cluster.ts'
import { spentMs } from '../cpu-usage.ts'
import { medianOf, memoryMib, pause } from '../operations/row.ts'

const FIRST_PORT = 7_901
const KILLS = 5
const WRITERS = 4
/** Longer than links outlast their need. The JIT compiles the idle path meanwhile. */
const REST_MS = 25_000
const IDLE_MS = 10_000
const REPAIR_LIMIT_MS = 60_000
const SPACE = 'users'

const prefixOf = (shard: number): string => `${1_000 + shard}/`

/** Writes to every shard and to `default` until stopped. `stop` resolves with the acknowledged keys. */
function startWriters(client: Client, shards: number): { stop(): Promise<{ keys: string[]; failed: number }> } {
  const keys: string[] = []
  const state = { isStopped: false, sent: 0, failed: 0 }
  const write = async (): Promise<void> => {
    while (!state.isStopped) {
      const key = `${prefixOf(state.sent % shards)}${state.sent++}`
      try {
        await Promise.all([client.space(SPACE, { kind: 'sharded' }).put(key, key), client.put(key, key)])
        keys.push(key)
      } catch (error) {
        if (!(error instanceof SkeinError)) throw error
        state.failed++
      }
      await pause(20)
    }
  }
  const writers = Promise.all(Array.from({ length: WRITERS }, write))
  return {
    async stop() {
      state.isStopped = true
      await writers
      return { keys, failed: state.failed }
    },
  }
}

async function awaitRepair(client: Client, killed: ReadonlySet<string>): Promise<void> {
  const endMs = performance.now() + REPAIR_LIMIT_MS
  for (;;) {
    const shards = (await client.spaces.list()).filter(({ shard }) => shard !== undefined)
    const { members } = await client.memberList()
    const votes = members.some(({ name, isLearner, isData }) => killed.has(name) && !isLearner && isData !== true)
    if (!votes && shards.every(({ replicas }) => replicas.every(({ name }) => !killed.has(name)))) return
    if (performance.now() > endMs)
      throw new Error(`${[...killed].join(', ')} not replaced within ${REPAIR_LIMIT_MS} ms`)
    await pause(500)
  }
}

/** The home leader for the first and the fourth kill, otherwise the leader of a shard. */
async function chooseVictim(client: Client, kills: number): Promise<string> {
  const spaces = await client.spaces.list()
  const candidates = spaces.filter(({ name }) => (name === 'default') === (kills % 3 === 0))
  const [name] = candidates.flatMap(
    ({ replicas, leader }) => replicas.find(({ memberId }) => memberId === leader)?.name ?? [],
  )
  if (name === undefined) throw new Error('no leader to kill')
  return name
}

async function timed(...args: readonly string[]): Promise<string> {
  const beganMs = performance.now()
  console.error(await run(process.execPath, [SKEIN, ...args]))
  return ((performance.now() - beganMs) / 1_000).toFixed(1)
}

async function measure(directory: string, count: number): Promise<ReadonlyMap<string, string>> {
  const { servers } = await sendControlRequest(directory, { command: 'list' })
  const client = Skein.connect({ endpoints: servers.slice(0, 7).map(({ address }) => address), timeoutMs: 20_000 })
  try {
    await client.spaces.createSharded(SPACE, { splits: Array.from({ length: count - 1 }, (_, at) => prefixOf(at + 1)) })
    await pause(REST_MS)
    const data = new Set(
      (await client.memberList()).members.flatMap(({ name, isData }) => (isData === true ? [name] : [])),
    )
    const pids = servers.flatMap(({ name, pid }) => (data.has(name) && pid !== undefined ? [pid] : []))
    const before = pids.map(spentMs)
    await pause(IDLE_MS)
    const percent = medianOf(pids.map((pid, at) => ((spentMs(pid) - (before[at] ?? 0)) / IDLE_MS) * 100))
    const mib = medianOf(pids.map((pid) => memoryMib(pid)))
    console.error(`idle: ${mib.toFixed(0)} MiB, ${percent.toFixed(1)} % of a core`)
    const status = await timed('status', '--data', directory)

    const writers = startWriters(client, count)
    const killed = new Set<string>()
    while (killed.size < KILLS) {
      await pause(1_000)
      const server = await chooseVictim(client, killed.size)
      await sendControlRequest(directory, { command: 'kill', server })
      killed.add(server)
      await awaitRepair(client, killed)
      console.error(`${server} was killed and replaced`)
    }
    const { keys, failed } = await writers.stop()
    for (let at = 0; at < keys.length; at += 100) {
      const isKept = async (key: string): Promise<void> => {
        const found = await Promise.all([client.space(SPACE, { kind: 'sharded' }).get(key), client.get(key)])
        if (found.includes(undefined)) throw new Error(`the acknowledged write of ${key} was lost`)
      }
      await Promise.all(keys.slice(at, at + 100).map(isKept))
    }
    return new Map([
      [
        `${count} processes: memory and CPU of an idle data server`,
        `${mib.toFixed(0)} MiB, ${percent.toFixed(1)} % of a core`,
      ],
      [`${count} processes: duration of \`skein status\``, `${status} s`],
      [`${count} processes: writes while ${KILLS} are killed in turn`, `${failed} failed, 0 lost`],
    ])
  } finally {
    client.close()
  }
}

/** Returns rows by name. Rejects if an acknowledged write is lost. */
export async function measureProcesses(count: number): Promise<ReadonlyMap<string, string>> {
  const directory = join(makeDirectory('skein-large-cluster-'), 'data')
  const args = ['up', '--servers', `${count}`, '--port', `${FIRST_PORT}`, '--data', directory, '--replace-after', '5s']
  const up = startProcess(process.execPath, [SKEIN, ...args], ['ignore', 'pipe', 'inherit'])
  const exited = once(up, 'exit')
  try {
    let isReady = false
    for await (const line of createInterface(up.stdout as NodeJS.ReadableStream))
      if ((isReady = line.startsWith('ready'))) break
    if (!isReady) throw new Error('skein up exited')
    up.stdout?.resume()
    return await measure(directory, count)
  } finally {
    up.kill('SIGTERM')
    await exited
  }
}
