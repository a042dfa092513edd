/**
 * `npm run bench -- sites` measures a link between two sites against its targets. `blackout` and `loss` are simulated.
 * The others run one server and one agent for each site, with a shared directory as the carrier.
 */
import type { ChildProcess } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { codecs, Skein, type AvailableSpace } from '../src/index.ts'
import type { LinkStatus } from '../src/ops/sites/index.ts'
import { register } from '../src/replication/crdt/scripted-peers.testkit.ts'
import { DAY_MS, linkedSites, MINUTE_MS, type Sites } from '../test/support/sites.testkit.ts'
import { killProcess, run, startProcess } from './cleanup.ts'
import { SKEIN, startSkein } from './cluster.ts'
import { createSpace } from './create-space.ts'
import { inParallel, memoryMib, pause, untilSuccess } from './operations/row.ts'

const EVERY_MS = 1_000
const WRITES_PER_SECOND = 5_000

type Outcome = { readonly target: string; readonly found: string; readonly isReached: boolean }
type RealSite = { readonly crew: AvailableSpace; start(): ChildProcess; status(): LinkStatus | undefined }

async function withRealSites(measure: (earth: RealSite, mars: RealSite) => Promise<Outcome>): Promise<Outcome> {
  const clusters = [await startSkein(1), await startSkein(1)] as const
  const [via, key] = [join(clusters[0].directory, 'carrier'), join(clusters[0].directory, 'mars.key')]
  mkdirSync(via)
  const clients = clusters.map(({ endpoints }) => Skein.connect({ endpoints, timeoutMs: 60_000 }))
  const agents: ChildProcess[] = []
  const open = async (side: 0 | 1, ...setup: readonly string[]): Promise<RealSite> => {
    const [{ directory, endpoints }, client] = [clusters[side], clients[side] as (typeof clients)[0]]
    const options = ['--dir', join(directory, 'link'), '--endpoints', endpoints.join()]
    const statusFile = join(directory, 'link', 'status.json')
    await createSpace(client, 'crew', 'available')
    await run(process.execPath, [SKEIN, 'site', ...setup, ...options])
    return {
      crew: client.space('crew', { kind: 'available' }),
      start() {
        const words = [SKEIN, 'site', 'sync', '--via', via, '--every', `${EVERY_MS}ms`, ...options]
        const agent = startProcess(process.execPath, words, ['ignore', 'ignore', 'inherit'])
        agents.push(agent)
        return agent
      },
      status: () => (existsSync(statusFile) ? (JSON.parse(readFileSync(statusFile, 'utf8')) as LinkStatus) : undefined),
    }
  }
  try {
    const earth = await open(0, 'invite', 'mars', '--as', 'earth', '--space', 'crew', '--out', key)
    return await measure(earth, await open(1, 'join', key, '--as', 'mars'))
  } finally {
    for (const client of clients) client.close()
    await Promise.all([...agents.map(killProcess), ...clusters.map((cluster) => cluster.stop())])
  }
}

/** Writes at one site, and returns how long it takes until the other shows it. */
async function crossingMs(from: RealSite, to: RealSite): Promise<number> {
  const value = randomBytes(8).toString('hex')
  await from.crew.register('probe').put(value)
  const began = performance.now()
  while ((await untilSuccess(() => to.crew.register('probe').get())) !== value) await pause(20)
  return performance.now() - began
}

async function startBoth(earth: RealSite, mars: RealSite): Promise<readonly ChildProcess[]> {
  const agents = [earth.start(), mars.start()]
  await crossingMs(earth, mars)
  return agents
}

const latency = (isSmoke: boolean): Promise<Outcome> =>
  withRealSites(async (earth, mars) => {
    await startBoth(earth, mars)
    const took: number[] = []
    for (let i = 0; i < (isSmoke ? 1 : 20); i++) {
      await pause(Math.random() * EVERY_MS)
      took.push(await crossingMs(earth, mars))
    }
    const [worstMs, limitMs] = [Math.max(...took), 2 * EVERY_MS + 2_000]
    return {
      target: `with --every 1s and no delay, a write shows within ${limitMs} ms`,
      found: `the slowest of ${took.length} took ${Math.round(worstMs)} ms`,
      isReached: worstMs <= limitMs,
    }
  })

const load = (isSmoke: boolean): Promise<Outcome> =>
  withRealSites(async (earth, mars) => {
    await startBoth(earth, mars)
    const count = isSmoke ? 500 : 30 * WRITES_PER_SECOND
    const began = performance.now()
    await inParallel(count, 256, async (i) => {
      const aheadMs = began + (i * 1_000) / WRITES_PER_SECOND - performance.now()
      if (aheadMs > 0) await pause(aheadMs)
      await earth.crew.register(`key-${i % 20_000}`).put(randomBytes(50).toString('hex'))
    })
    const rate = (count * 1_000) / (performance.now() - began)
    const behindMs = await crossingMs(earth, mars)
    await crossingMs(mars, earth)
    await pause(2 * EVERY_MS)
    const snapshots = Number(earth.status()?.snapshotsTotal) + Number(mars.status()?.snapshotsTotal)
    return {
      target: `${WRITES_PER_SECOND} writes/s cause no snapshot`,
      found: `${count} writes at ${Math.round(rate)}/s, ${snapshots} snapshots, then ${Math.round(behindMs)} ms behind`,
      isReached: snapshots === 0 && rate >= 0.98 * WRITES_PER_SECOND,
    }
  })

const snapshot = (isSmoke: boolean): Promise<Outcome> =>
  withRealSites(async (earth, mars) => {
    const count = isSmoke ? 10 : 10_000
    await inParallel(count, 8, (i) =>
      untilSuccess(() => earth.crew.register(`photo-${i}`, codecs.bytes).put(randomBytes(100_000))),
    )
    const began = performance.now()
    const peaks = (await startBoth(earth, mars)).map(({ pid = 0 }) => Math.round(memoryMib(pid, 'VmHWM') * 1.048_576))
    const seconds = Math.round((performance.now() - began) / 1_000)
    await crossingMs(mars, earth)
    const [there, back] = [earth, mars].map((site) => site.status()?.snapshotsTotal)
    return {
      target: 'a snapshot of 1 GB needs under 200 MB in the agent',
      found: `${count / 10} MB in ${seconds} s, ${there} snapshots there and ${back} back; peak RSS ${peaks.join(' and ')} MB`,
      isReached: there === 1 && Math.max(...peaks) < 200,
    }
  })

/** The log covers 10,000 s of writes, as it does by default, since the simulation writes once a minute. */
const simulatedSites = (loss: number, everyMs: number): Promise<Sites> =>
  linkedSites({
    seed: 1,
    sites: 2,
    replicas: 1,
    keepEntries: 166,
    weather: { delayMs: () => 20 * MINUTE_MS, loss, duplication: 0, damage: 0 },
    isQueue: true,
    everyMs,
    tuning: { pollMs: everyMs },
  })

/** Makes 60 writes of 100 bytes each minute. */
async function writeFor({ machines, run: advance }: Sites, ms: number): Promise<void> {
  for (let minute = 0; minute < ms / MINUTE_MS; minute++) {
    const bytes = randomBytes(6_000)
    for (let i = 0; i < 60; i++) {
      const put = {
        type: 'put',
        cell: register(`key-${i}`),
        timeMs: 0,
        bytes: bytes.subarray(100 * i, 100 * i + 100),
      } as const
      machines.all[0]?.copy?.write([put], () => undefined)
    }
    await advance(MINUTE_MS)
  }
}

/** Runs until all is acknowledged, and returns the carrier's traffic. */
async function drain({ ends, run: advance }: Sites): Promise<{ readonly bytes: number; readonly snapshots: number }> {
  do await advance(60 * MINUTE_MS)
  while (ends.some(({ agent }) => agent?.status().unacknowledged.bundles !== 0))
  const snapshots = ends.reduce((sum, { agent }) => sum + Number(agent?.status().snapshotsTotal), 0)
  return { bytes: Number(ends[0]?.carrier.tally.bytes), snapshots }
}

async function blackout(isSmoke: boolean): Promise<Outcome> {
  const days = isSmoke ? 0.25 : 14
  const sites = await simulatedSites(0, 10 * MINUTE_MS)
  const carrier = sites.ends[0]?.carrier
  const release = carrier?.hold()
  await writeFor(sites, days * DAY_MS)
  await sites.run(20 * MINUTE_MS)
  const [bundles, spooled] = [sites.ends[0]?.agent?.status().unacknowledged.bundles, carrier?.tally.large]
  release?.()
  const { snapshots } = await drain(sites)
  const resent = Number(carrier?.tally.large) - Number(bundles)
  return {
    target: 'a blackout of two weeks at 1 write/s causes no snapshot and no resend',
    found: `${days} days with --every 10m: ${spooled} bundles, ${snapshots} snapshots, ${resent} resent`,
    isReached: snapshots === 0 && resent === 0,
  }
}

async function loss(isSmoke: boolean): Promise<Outcome> {
  const bytesWith = async (fraction: number): Promise<number> => {
    const sites = await simulatedSites(fraction, MINUTE_MS)
    await writeFor(sites, isSmoke ? 60 * MINUTE_MS : DAY_MS)
    return (await drain(sites)).bytes
  }
  const ratio = (await bytesWith(0.1)) / (await bytesWith(0))
  return {
    target: '10 % loss, in order, costs at most 1.25 times the bytes',
    found: `${ratio.toFixed(2)} times`,
    isReached: ratio <= 1.25,
  }
}

const PARTS = { latency, blackout, loss, load, snapshot } as const

export async function benchSites(chosen: readonly string[], isSmoke: boolean): Promise<void> {
  for (const name of chosen.length === 0 ? Object.keys(PARTS) : chosen) {
    if (!Object.hasOwn(PARTS, name)) throw new Error(`sites has ${Object.keys(PARTS).join(', ')}, and not ${name}`)
    const { target, found, isReached } = await PARTS[name as keyof typeof PARTS](isSmoke)
    console.log(`${isSmoke ? 'smoke' : isReached ? 'reached' : 'MISSED'}: ${target}\n  ${found}`)
  }
}
