/**
 * A queueing model of servers, driven by the real planners. A replica pays for each batch and for each write. Batches
 * grow until the thread is no longer saturated, and requests wait meanwhile. So spreading a load raises its sum.
 */
import { EMPTY, groupId, memberId, type MemberId } from '../../platform/base/index.ts'
import type { LoadReport, SpaceRecord, SpaceReplica } from '../../protocol/wire/index.ts'
import { loadOf } from './cluster-load.ts'
import { admittingBy, createLoadPlanner, type LoadInput } from './load-planner.ts'
import { planLoadMove, type LoadStep } from './load-steps.ts'
import { planLeaderTransfer } from './leader-balancing.ts'
import { planMoves } from './plan.ts'
import type { PlacementServer } from './server-selection.ts'

const BATCH_S = 450e-6
const WRITE_S = 45e-6
const SHORTEST_BATCH_S = 1.5e-3
const SATURATED = 0.97
const FOLLOWER_SHARE = 0.7
const TICK_MS = 5_000
const MOVE_MS = 20_000
/** Weight of a new sample in a report, as in the load meter. */
const GAIN = 0.4

export type ModelOptions = {
  readonly seed: number
  readonly servers: number
  /** Writes per second of each shard. All begin on the first three servers. */
  readonly rates: readonly number[]
  readonly minutes: number
}

export type ModelRun = {
  /** The minute of each step, by load or by count. */
  readonly steps: readonly { readonly minute: number; readonly by: 'load' | 'count' }[]
  readonly lastWaitMinute: number
  readonly shards: number
}

type Shard = { record: SpaceRecord; leader: MemberId; rate: number; readyMs: number }

export const siteNumbered = (number: number, more: Partial<PlacementServer> = {}): PlacementServer => ({
  server: memberId(BigInt(number)),
  awayMs: 0,
  isDrained: false,
  isFull: false,
  zone: '',
  machine: '',
  ...more,
})

export function shardOn(number: number, servers: readonly number[]): SpaceRecord {
  const copies = servers.map((server): SpaceReplica => ({
    id: memberId(BigInt(number * 1_000 + server)),
    server: memberId(BigInt(server)),
    state: 'stays',
    reason: 'created',
  }))
  const part = { first: groupId(2), start: Uint8Array.of(number), end: EMPTY }
  return {
    number: groupId(number),
    name: `users.${number}`,
    part,
    wanted: copies.length,
    version: 1,
    copies,
    founders: [],
  }
}

function reportOn(server: MemberId, shards: readonly Shard[], noise: () => number, last?: LoadReport): LoadReport {
  const here = shards
    .filter(({ record }) => record.copies.some((copy) => copy.server === server && copy.state !== 'joining'))
    .map(({ record, leader, rate }) => ({ record, rate: rate * noise(), role: leader === server ? 1 : FOLLOWER_SHARE }))
  const used = (batchS: number): number =>
    here.reduce((sum, { rate, role }) => sum + role * rate * (BATCH_S / (1 + rate * batchS) + WRITE_S), 0)
  let batchS = SHORTEST_BATCH_S
  while (used(batchS) > SATURATED && batchS < 0.2) batchS *= 1.15
  const smooth = (mean: number | undefined, value: number): number => (mean ?? 0) + GAIN * (value - (mean ?? 0))
  const busyShare = smooth(last?.busyShare, Math.min(1, used(batchS)))
  const waitMs = smooth(last?.waitMs, (batchS - SHORTEST_BATCH_S) * 1_000)
  const load = loadOf(busyShare, waitMs)
  const all = here.reduce((sum, { rate, role }) => sum + rate * role, 0)
  const replicas = here.map(({ record, rate, role }) => ({
    space: record.number,
    weight: all === 0 ? 0 : (load * rate * role) / all,
    keys: { type: 'divisible', key: EMPTY } as const,
  }))
  return { busyShare, waitMs, load, isMachineFull: false, relayLoad: 0, otherLoad: 0, replicas }
}

function finishMove(shard: Shard): void {
  const { copies, preferredLeader } = shard.record
  const staying = copies.flatMap((copy) => (copy.state === 'leaving' ? [] : [{ ...copy, state: 'stays' } as const]))
  shard.record = { ...shard.record, copies: staying }
  const keeps = (server: MemberId | undefined): boolean => staying.some((copy) => copy.server === server)
  shard.leader = [preferredLeader, shard.leader, staying[0]?.server].find(keeps) ?? shard.leader
}

export function runModel({ seed, servers, rates, minutes }: ModelOptions): ModelRun {
  let state = seed * 7_919
  const random = (): number => (state = (state * 48_271) % 2_147_483_647) / 2_147_483_647
  const drawId = (): MemberId => memberId(BigInt(Math.ceil(random() * 2 ** 40)))
  const sites = Array.from({ length: servers }, (_, i) => siteNumbered(i + 1))
  const shards = rates.map((rate, i): Shard => {
    return { record: shardOn(i + 2, [1, 2, 3]), leader: memberId(BigInt((i % 3) + 1)), rate, readyMs: 0 }
  })
  const shardOf = ({ number }: Pick<SpaceRecord, 'number'>): Shard => shards[number - 2] as Shard
  const reports = new Map<MemberId, LoadReport>()
  const planner = createLoadPlanner(0)
  const steps: ModelRun['steps'][number][] = []
  let lastWaitMinute = 0
  let nowMs = 0

  const change = (space: SpaceRecord, changed: Partial<SpaceRecord>, by: 'load' | 'count'): void => {
    const shard = shardOf(space)
    shard.record = { ...shard.record, ...changed }
    shard.readyMs = nowMs + (changed.copies === undefined ? TICK_MS : MOVE_MS)
    steps.push({ minute: nowMs / 60_000, by })
  }
  const take = (step: LoadStep): void => {
    const { space, from } = step
    const shard = shardOf(space)
    if (step.type === 'leader') return change(space, { preferredLeader: step.to }, 'load')
    if (step.type === 'replica') {
      const copies = planLoadMove(space.copies, from, step.to, drawId)
      return change(space, { copies, ...(shard.leader === from && { preferredLeader: step.to }) }, 'load')
    }
    shard.rate /= 2
    const { preferredLeader: _, ...child } = { ...space, number: groupId(shards.length + 2) }
    const part = { first: groupId(2), start: step.at, end: EMPTY, cutFrom: { parent: space.number, isOpen: true } }
    shards.push({ ...shard, record: { ...child, part } })
    return change(space, {}, 'load')
  }
  const inputNow = (): LoadInput => ({
    nowMs,
    sites,
    spaces: shards.map(({ record }) => record),
    reportOf: (server) => reports.get(server),
    leaderOf: (space) => shardOf(space).leader,
  })
  const balanceCounts = (): void => {
    const input = inputNow()
    const gate = planner.gate(input)
    const context = { ...input, replaceAfterMs: Infinity, ageMs: () => Infinity, isLed: () => true, drawId }
    for (const { space, copies } of planMoves({ ...context, admitsBalance: admittingBy(gate) }, 2))
      change(space, { copies }, 'count')
    const led = shards.map(({ record: space, leader: from, readyMs }) => {
      const servers = readyMs > nowMs ? [] : space.copies.map(({ server }) => server)
      const others = servers.filter((to) => to !== from && gate.allows({ type: 'leader', space, from, to }))
      return { space: space.number, leader: from, others }
    })
    const next = planLeaderTransfer(
      sites.map(({ server }) => server),
      led,
    )
    if (next === undefined) return
    const { record: space } = shardOf({ number: next.space })
    gate.book({ type: 'leader', space, from: next.from, to: next.to })
    change(space, { preferredLeader: next.to }, 'count')
  }

  for (; nowMs < minutes * 60_000; nowMs += TICK_MS) {
    for (const shard of shards) if (shard.readyMs === nowMs) finishMove(shard)
    for (const { server } of sites)
      reports.set(
        server,
        reportOn(server, shards, () => 0.85 + 0.3 * random(), reports.get(server)),
      )
    if ([...reports.values()].some(({ waitMs }) => waitMs > 5)) lastWaitMinute = nowMs / 60_000
    planner.observe(inputNow())
    for (const step of planner.plan({ ...inputNow(), takeRoom: () => true }, 16)) take(step)
    balanceCounts()
  }
  return { steps, lastWaitMinute, shards: shards.length }
}
