/** An application with an embedded server, against the same application with BullMQ and one Redis, and with SQLite. */
import type { ChildProcess } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { killProcess, makeDirectory, run, startProcess } from '../cleanup.ts'
import { wakeUpsOf } from '../cpu-usage.ts'
import { medianOf, memoryMib, pause } from '../operations/row.ts'
import { startRedis } from '../redis.ts'
import type { Command, Pace, Report, Setup } from './application.ts'
import { besideSqlite } from './sqlite.ts'
import { CHECKPOINT_WAIT_MS, inTurns, ratioCell, ROUNDS, shown, WRITE_ROUND_MS, type Section } from './section.ts'

const APPLICATION = fileURLToPath(new URL('application.js', import.meta.url))
/** Of all instances together. */
const CONCURRENCY = 48
/** V8 shrinks a new heap after eight seconds. */
const REST_MS = 12_000
const IDLE_MS = 3_000
const WARM_UP_MS = 5_000

const LONE: Pace = { producers: 1, pauseMs: 20, handlerMs: 0 }
const AWAITED: Pace = { producers: 1, pauseMs: 0, handlerMs: 0 }
/** On a fast machine the producers outrun the handlers, and a round would last as long as its backlog. */
const BUSY: Pace = { producers: CONCURRENCY, pauseMs: 0, handlerMs: 5, maxPushes: 400 }

/** `pids` includes Redis. `startMs` does not, because Redis keeps running through a deploy. */
type Deployment = {
  readonly instances: readonly ChildProcess[]
  readonly pids: readonly number[]
  readonly startMs: number
  readonly stop: () => Promise<void>
}
type TableRow = readonly string[]

const sum = (numbers: readonly number[]): number => numbers.reduce((total, one) => total + one, 0)
const row = (title: string, sides: readonly (readonly number[])[]): TableRow => [
  title,
  ...sides.map((side) => shown(medianOf(side))),
  ratioCell(sides),
]

export const embedded: Section = {
  name: 'embedded',
  title: 'Embedded',
  async measure(effort) {
    const [rounds, scale] = [ROUNDS[effort], effort === 'smoke' ? 1 / 50 : 1]
    const starts = await inTurns([deploySkein, deployBullmq], rounds, async (deploy) => {
      const { startMs, stop } = await deploy(1)
      await stop()
      return startMs
    })
    const table = [['one instance', 'Skein', 'BullMQ and Redis', 'ratio'], row('import and start, ms', starts)]
    for (const size of [1, 3]) {
      const sides = [await deploySkein(size), await deployBullmq(size)]
      table.push(...(size === 1 ? await idleRows(sides, scale) : [['**three instances**']]))
      table.push(...(await jobRows(sides, rounds, scale)))
      for (const { stop } of sides) await stop()
    }
    const records = await besideSqlite(rounds, scale)
    table.push(...records.rows)
    return {
      peers: [...records.peers, `Redis ${/v=(\S+)/.exec(await run('redis-server', ['--version']))?.[1]}`],
      about: `Each instance of an application pushes and runs jobs through one client, with \`attempts: 3\` on each push and a \
concurrency of ${CONCURRENCY} in all. The queue has no settings. Redis fsyncs every write but has no replica, so the guarantees are \
equal only with one instance. ${records.about} The ratio is Skein's figure divided by the peer's.`,
      table,
    }
  },
}

async function deploySkein(size: number): Promise<Deployment> {
  const cluster = (await freePorts(size)).map((port, i) => ({ name: `S${i + 1}`, address: `127.0.0.1:${port}` }))
  const clusterKey = randomBytes(32).toString('hex')
  return startInstances(
    cluster.map(({ name, address }) => ({
      type: 'skein',
      concurrency: CONCURRENCY / size,
      options: { name, listen: address, dataDirectory: makeDirectory('skein-bench-'), cluster },
      clusterKey,
    })),
  )
}

async function deployBullmq(size: number): Promise<Deployment> {
  const redis = await startRedis()
  const setup: Setup = { type: 'bullmq', concurrency: CONCURRENCY / size, port: redis.port }
  const started = await startInstances(Array.from({ length: size }, () => setup))
  return {
    ...started,
    pids: [...started.pids, redis.pid],
    stop: async () => started.stop().then(async () => redis.stop()),
  }
}

async function startInstances(setups: readonly Setup[]): Promise<Deployment> {
  const spawnedMs = performance.now()
  const instances = setups.map((setup) =>
    startProcess(process.execPath, [APPLICATION, JSON.stringify(setup)], ['ignore', 'inherit', 'inherit', 'ipc']),
  )
  await Promise.all(instances.map(async (instance) => nextReport(instance)))
  return {
    instances,
    pids: instances.flatMap(({ pid }) => pid ?? []),
    startMs: performance.now() - spawnedMs,
    stop: async () => void (await Promise.all(instances.map(killProcess))),
  }
}

async function nextReport(instance: ChildProcess, command?: Command): Promise<Report> {
  return new Promise((resolve, reject) => {
    const onExit = (): void => reject(new Error('an instance has exited'))
    instance.once('exit', onExit).once('message', (report: Report) => {
      instance.off('exit', onExit)
      resolve(report)
    })
    if (command !== undefined) instance.send(command)
  })
}

async function idleRows(sides: readonly Deployment[], scale: number): Promise<readonly TableRow[]> {
  await pause(REST_MS * scale)
  const wakeUps = await inTurns(sides, 1, async ({ pids }) => {
    const before = sum(pids.map(wakeUpsOf))
    await pause(IDLE_MS * scale)
    return (1_000 * (sum(pids.map(wakeUpsOf)) - before)) / (IDLE_MS * scale)
  })
  const memory = sides.map(({ pids }) => [sum(pids.map((pid) => memoryMib(pid)))])
  return [row('idle: resident memory, MiB', memory), row('idle: wake-ups a second', wakeUps)]
}

async function jobRows(sides: readonly Deployment[], rounds: number, scale: number): Promise<readonly TableRow[]> {
  for (const pace of [BUSY, AWAITED]) await inTurns(sides, 1, async (side) => round(side, pace, WARM_UP_MS * scale))
  const samples = await inTurns(sides, rounds, async (side) => {
    const lone = await round(side, LONE, (WRITE_ROUND_MS / 2) * scale)
    const awaited = await round(side, AWAITED, WRITE_ROUND_MS * scale)
    const busy = await round(side, BUSY, WRITE_ROUND_MS * scale)
    if (side === sides[0]) await pause(CHECKPOINT_WAIT_MS * scale)
    return { lone: lone.medianMs, awaited: awaited.perSecond, busy: busy.perSecond }
  })
  const figures = (load: 'lone' | 'awaited' | 'busy') => samples.map((side) => side.map((sample) => sample[load]))
  return [
    row('a lone job, median ms from push to start', figures('lone')),
    row('each push awaited, jobs a second', figures('awaited')),
    row(`handlers of ${BUSY.handlerMs} ms, jobs a second`, figures('busy')),
  ]
}

/** Pushes for a time, and lasts until all jobs have started. A single producer runs on each instance in turn. */
async function round({ instances }: Deployment, pace: Pace, forMs: number) {
  const [startMs, reports] = [performance.now(), [] as Report[]]
  const send = async (to: readonly ChildProcess[], command: Command): Promise<void> =>
    void reports.push(...(await Promise.all(to.map(async (instance) => nextReport(instance, command)))))
  if (pace.producers === 1)
    for (const instance of instances) await send([instance], { type: 'push', pace, forMs: forMs / instances.length })
  else await send(instances, { type: 'push', pace: { ...pace, producers: pace.producers / instances.length }, forMs })
  const pushed = sum(reports.map((report) => report.pushed))
  const started = (): number => sum(reports.map(({ latenciesMs }) => latenciesMs.length))
  while (started() < pushed) await pause(10).then(async () => send(instances, { type: 'report' }))
  if (started() > pushed) throw new Error(`${pushed} jobs have started ${started()} times`)
  return {
    perSecond: (1_000 * pushed) / (performance.now() - startMs),
    medianMs: medianOf(reports.flatMap(({ latenciesMs }) => latenciesMs)),
  }
}
