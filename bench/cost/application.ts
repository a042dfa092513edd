/** The process that a meter measures: embedded servers of one build, and the leader's client. Arguments: a `Setup`. */
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type * as Library from '../../src/index.ts'
import { startCounting, type Calls } from './coverage.ts'
import { startOperation, type Operation, type OperationName } from './operations.ts'

export type Setup = {
  readonly meter: 'calls' | 'time'
  /** A built checkout. */
  readonly checkout: string
  readonly dataDirectory: string
  readonly ports: readonly number[]
}

export type Request =
  | { readonly type: 'start'; readonly name: OperationName }
  | { readonly type: 'run'; readonly times: number }
  | { readonly type: 'read' }

/** Calls since the last reading. The CPU time is that of all threads, for a `run` or since the start. */
export type Reading = { readonly calls: Calls; readonly cpuMicroseconds: number }

/** With clocks this much slower, timers add few calls, and a preempted handler does not count as one that computes. */
const SLOWDOWN = 50
/** No checkpoint falls into a count. */
const WITHOUT_CHECKPOINTS = { checkpointDelayMs: 600_000, checkpointBytes: 48 * 2 ** 20 }

/** Replaces Skein's clocks and timers, as a simulation does (`src/platform/world/node/time.ts`). */
function slowClocks(): void {
  const [fromMs, fromWallMs] = [performance.now(), Date.now()]
  const elapsedMs = (): number => (performance.now() - fromMs) / SLOWDOWN
  const slowed = (delayMs: number): number => Math.min(delayMs * SLOWDOWN, 2 ** 30)
  Reflect.set(globalThis, 'skein.time', {
    setTimeout: (callback: () => void, delayMs: number) => setTimeout(callback, slowed(delayMs)),
    setInterval: (callback: () => void, delayMs: number) => setInterval(callback, slowed(delayMs)),
    clearTimeout,
    clearInterval,
    setImmediate,
    clearImmediate,
    performance: { now: () => fromMs + elapsedMs() },
    Date: { now: () => fromWallMs + Math.floor(elapsedMs()) },
  })
}

const { meter, checkout, dataDirectory, ports } = JSON.parse(process.argv[2] ?? '') as Setup
const isCounting = meter === 'calls'
const takeCalls = isCounting ? await startCounting() : async () => ({})
// Coverage sees one thread, and names the files only of unbundled modules.
const entryPoint = join(checkout, 'dist', isCounting ? 'src' : 'lib', 'index.js')
const library = (await import(pathToFileURL(entryPoint).href)) as typeof Library
const members = ports.map((port, i) => ({ name: `S${i + 1}`, address: `127.0.0.1:${port}` }))
const options = {
  ...(members.length > 1 && { cluster: members, clusterKey: randomBytes(32) }),
  ...(isCounting && { thread: false, tuning: WITHOUT_CHECKPOINTS }),
}
const servers = await Promise.all(
  members.map(async ({ name, address }) =>
    library.Skein.start({ name, listen: address, dataDirectory: join(dataDirectory, name), ...options }),
  ),
)
for (const server of servers) await server.ready({ featureLevel: true })
const leader = servers.find((server) => server.status().role === 'leader')
if (leader === undefined) throw new Error('the servers have no leader')
const { client } = leader
if (isCounting) slowClocks()

let operation: Operation | undefined

async function serve(request: Request): Promise<Reading> {
  const before = process.cpuUsage()
  if (request.type === 'run') {
    for (let i = 0; i < request.times; i++) {
      await operation?.run()
      // How many jobs of a stream share a take depends on the machine's speed, which a count of calls must not.
      if (isCounting) await operation?.drain()
    }
    const { user, system } = process.cpuUsage(before)
    return { calls: {}, cpuMicroseconds: user + system }
  }
  await operation?.drain()
  if (request.type === 'start') {
    await operation?.stop()
    operation = await startOperation(library, client, request.name)
  }
  const { user, system } = process.cpuUsage()
  return { calls: await takeCalls(), cpuMicroseconds: user + system }
}

process.on('message', (request: Request) => void serve(request).then((reading) => process.send?.(reading)))
process.once('disconnect', () => process.exit(0))
process.send?.('ready')
