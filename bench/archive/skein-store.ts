/** One `skein server`, with continuous backup unless it has no bucket. */
import { once } from 'node:events'
import { codecs, Skein, type Client } from '../../src/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { SORT_ORDER } from '../../src/protocol/etcd/index.ts'
import { killProcess, makeDirectory, removeDirectory, run, startProcess } from '../cleanup.ts'
import { SKEIN } from '../cluster.ts'
import { spentMs } from '../cpu-usage.ts'
import { BUCKET } from '../objects/s3.ts'
import { keyOf, pause } from '../operations/row.ts'
import type { MeteredBucket } from './bucket.ts'
import { valueOf, watchMemory, type Restore, type Store } from './store.ts'

const TIMEOUT_MS = 600_000
const POLL_MS = 50

export type SkeinStore = Store & {
  readonly client: Client
  /** Stops cleanly, and starts again with continuous backup. */
  enableBackup(bucket: MeteredBucket): Promise<void>
  /** Stops cleanly, so that a restore need not wait for this server's silence. */
  stop(): Promise<void>
  metric(name: string): Promise<number>
}

let stores = 0

export async function startSkeinStore(given: MeteredBucket | undefined): Promise<SkeinStore> {
  const [target, address] = [`s3://${BUCKET}/skein-${stores++}`, `127.0.0.1:${(await freePorts(1))[0]}`]
  const connect = (): Client => Skein.connect({ endpoints: [address], timeoutMs: TIMEOUT_MS })
  let [bucket, directory] = [given, makeDirectory('skein-bench-')]
  const spawn = () => {
    const flags = ['--name', 'S1', '--data', directory, '--cluster', `S1=${address}`, '--quota-bytes', '-1']
    const backup = bucket === undefined ? [] : ['--backup-to', target]
    return startProcess(
      process.execPath,
      [SKEIN, 'server', ...flags, ...backup],
      ['ignore', 'ignore', 'inherit'],
      bucket?.env,
    )
  }
  const untilReady = async (): Promise<void> => {
    const isReady = async (): Promise<boolean> => (await fetch(`http://${address}/readyz`)).ok
    while (!(await isReady().catch(() => false))) {
      if (child.exitCode !== null) throw new Error(`skein server has exited with ${child.exitCode}`)
      await pause(POLL_MS)
    }
  }
  if (bucket !== undefined) await run(process.execPath, [SKEIN, 'backup', 'init', target], bucket.env)
  let child = spawn()
  await untilReady()
  const client = connect()
  const view = client.with({ codec: codecs.text })
  const stop = async (): Promise<void> => {
    child.kill('SIGTERM')
    await once(child, 'exit')
  }
  const loseDisk = async (): Promise<void> => {
    await killProcess(child)
    client.close()
    removeDirectory(directory)
  }
  const restore = async (): Promise<Restore> => {
    const startMs = performance.now()
    directory = makeDirectory('skein-bench-')
    child = spawn()
    const peakMib = watchMemory(child.pid ?? 0)
    await untilReady()
    const reader = connect()
    const { kvs } = await reader.range({ key: keyOf(0), rangeEnd: keyOf(1e9), sortOrder: SORT_ORDER.descend, limit: 1 })
    const count = kvs[0] === undefined ? 0 : Number(/\d+/.exec(new TextDecoder().decode(kvs[0].key))) + 1
    const restored = {
      records: count,
      wallMs: performance.now() - startMs,
      cpuMs: spentMs(child.pid ?? 0),
      peakMib: peakMib(),
    }
    reader.close()
    await loseDisk()
    return restored
  }
  return {
    client,
    async write(first, count, valueBytes) {
      if (count === 1) return void (await view.put(keyOf(first), valueOf(valueBytes)))
      const puts = Array.from({ length: count }, (_, i) => view.op.put(keyOf(first + i), valueOf(valueBytes)))
      return client.transact(async (tx) => tx.do(...puts))
    },
    cpuMs: () => spentMs(child.pid ?? 0),
    archived: async () => client.maintenance.archived({ timeoutMs: TIMEOUT_MS }),
    loseDisk,
    restore,
    stop,
    async enableBackup(to) {
      await stop()
      bucket = to
      child = spawn()
      await untilReady()
    },
    async metric(name) {
      const metrics = await (await fetch(`http://${address}/metrics`)).text()
      return Number(new RegExp(`^${name} (\\S+)`, 'm').exec(metrics)?.[1])
    },
  }
}
