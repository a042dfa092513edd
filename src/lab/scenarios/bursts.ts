/**
 * Bursts over slow links: writes to many spaces, object uploads and snapshots fill the links between the servers for
 * seconds. They may be slow or refused, but must cause no election and cost no other client its lease.
 */
import { connectClient, type Client } from '../../client/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import type { Fault } from '../faults/fault.ts'
import { runCase, type ScenarioHooks, type Stage } from '../run-case.ts'
import type { Scenario } from '../scenario.ts'
import { drawsOf } from '../sim/keyed-random.ts'
import type { ScenarioRunOptions } from '../sim/simulation.ts'
import { openBucket, sendS3Request } from './s3-client.ts'

const SHAPE = { servers: 3, clients: 1, durationMs: 24_000 } as const
const KINDS = ['writes', 'objects', 'snapshots'] as const
type BurstKind = (typeof KINDS)[number]

const SPACES = Array.from({ length: 12 }, (_, i) => `space-${i}`)
/** By then the spaces exist. */
const BURST_AT_MS = 10_000
/** A burst lasts at least this long, or the run has not tested it. */
const MIN_BURST_MS = 3_000
/** A renewal crosses four links, each behind up to half a megabyte in the socket, and has a third of the TTL. */
const TTL_SECONDS = 10
const POLL_MS = 50
const SHOWN_PROBLEMS = 5
const OBJECTS_PER_SERVER = 16
const VALUE = new Uint8Array(100_000)
const OBJECT = new Uint8Array(500_000)
/** Makes a new replica need a snapshot. */
const SHORT_LOG = { keepEntries: 2, checkpointBytes: 8_192, checkpointDelayMs: 300 } as const

export const BURSTS: Scenario = {
  name: 'bursts',
  summary: 'bursts of writes, objects or snapshots over slow links: no election, and no lost lease',
  draw(seed, changes) {
    const workload = { ...SHAPE, ...changes }
    // From 10 to 15 Mbit/s.
    const bytesPerMs = 1_250 * (1 + drawsOf(seed, 'bursts', 'links').fraction(0) / 2)
    const during = { atMs: BURST_AT_MS, untilMs: workload.durationMs }
    const plan = Array.from({ length: workload.servers }, (_, target): Fault => ({
      kind: 'narrow-links',
      ...during,
      params: { target, bytesPerMs },
    }))
    return { seed, plan, workload }
  },
  async run(given, runOptions) {
    const kind = KINDS[given.seed % KINDS.length] as BurstKind
    const observed: Observed = { isBursting: false, problems: [], snapshots: 0 }
    const onLog: ScenarioRunOptions['onLog'] = (server, atMs, level, event, fields) => {
      runOptions.onLog?.(server, atMs, level, event, fields)
      if (!observed.isBursting) return
      if (event === 'snapshot-sent') observed.snapshots++
      // A leader transfer skips the pre-vote, so only a follower that misses its leader gets here.
      if (event === 'raft-change' && fields?.['role'] === 'preCandidate')
        observed.problems.push(
          `overload: ${server} campaigned in ${String(fields['space'] ?? 'default')} at ${Math.round(atMs)} ms`,
        )
    }
    const server = { tuning: kind === 'snapshots' ? SHORT_LOG : {} }
    return runCase(given, { ...runOptions, onLog }, server, (stage) => hooksOf(stage, kind, observed))
  },
}

type Observed = { isBursting: boolean; snapshots: number; readonly problems: string[] }

function hooksOf(stage: Stage, kind: BurstKind, observed: Observed): ScenarioHooks {
  const { simulation, cluster } = stage
  const { problems } = observed
  let answered = 0
  const run = async (): Promise<void> => {
    while (cluster.leader() === undefined) await simulation.sleep(POLL_MS)
    // These processes are not the scenario's clients, so their own links stay fast.
    const connect = (role: string): readonly Client[] =>
      cluster.servers.map(({ name, address }) =>
        connectClient(simulation.process(`${role}-${name}`).world, { endpoints: [address] }),
      )
    const [writers, holders] = [connect('writer'), connect('holder')]
    const burst = await PREPARATIONS[kind](stage, writers)
    const locks = await Promise.all(
      holders
        .flatMap((client) => [client, client.space(SPACES[0] as string)])
        .map(async (client, i) => client.lock(`lock-${i}`, { ttlSeconds: TTL_SECONDS })),
    )
    await simulation.sleep(Math.max(0, BURST_AT_MS - simulation.nowMs))
    const startMs = simulation.nowMs
    observed.isBursting = true
    answered = (await Promise.all(burst().map(succeeds))).filter(Boolean).length
    const burstMs = Math.round(simulation.nowMs - startMs)
    // Followers outside the quorum are still catching up.
    await simulation.sleep(Math.max(0, stage.workloadEndMs - simulation.nowMs))
    observed.isBursting = false
    const isReached = kind === 'snapshots' ? observed.snapshots > 0 : burstMs >= MIN_BURST_MS
    if (!isReached) problems.push(`coverage: the burst of ${kind} did not fill the links, and took ${burstMs} ms`)
    for (const { key, signal } of locks)
      if (signal.aborted) problems.push(`overload: the holder of ${key} lost its lease`)
    for (const client of [...writers, ...holders]) client.close()
  }
  return {
    clients: { client0: run },
    afterHealMs: 0,
    skipsLiveness: true,
    check: () => ({ answered, problems: problems.slice(0, SHOWN_PROBLEMS), tally: { snapshots: observed.snapshots } }),
  }
}

async function succeeds(request: Promise<unknown>): Promise<boolean> {
  try {
    await request
    return true
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    return false
  }
}

/** Creates what a burst needs, and resolves with the function that starts its requests. Each server has one writer. */
type Preparation = (stage: Stage, writers: readonly Client[]) => Promise<() => readonly Promise<unknown>[]>

const PREPARATIONS: Readonly<Record<BurstKind, Preparation>> = {
  async writes(_stage, writers) {
    for (const name of SPACES) await writers[0]?.spaces.create(name)
    return () => writers.flatMap((client, i) => SPACES.flatMap((name) => putValues(client.space(name), `${i}/`, 4)))
  },
  async objects({ simulation, cluster }, writers) {
    const [client] = writers as [Client]
    await client.spaces.create(SPACES[0] as string)
    const signer = await openBucket(client, 'burst', async (ms) => simulation.sleep(ms))
    const { world } = simulation.process('uploader')
    return () =>
      cluster.servers.flatMap(({ name, address }) =>
        Array.from({ length: OBJECTS_PER_SERVER }, async (_, i) =>
          sendS3Request(world, address, signer, { method: 'PUT', path: `/burst/${name}-${i}`, body: OBJECT }),
        ),
      )
  },
  async snapshots(_stage, writers) {
    const [client] = writers as [Client]
    for (const name of SPACES) {
      await client.spaces.create(name, { replicas: 1 })
      await Promise.all(putValues(client.space(name), '', 10))
    }
    return () => SPACES.map(async (name) => client.spaces.resize(name, writers.length))
  },
}

function putValues(client: Client, prefix: string, count: number): readonly Promise<unknown>[] {
  return Array.from({ length: count }, async (_, i) => client.put(`${prefix}${i}`, VALUE))
}
