/**
 * Lease scenario: under faults, holders get a lease, attach keys and keep it alive, then let it expire, revoke it or
 * crash. A watcher per server records the events. Checks:
 *
 * - No lease expires early: its TTL counts from the last acknowledged request's send time, less allowed clock drift.
 * - Soon after healing, every lease without keep-alives has expired.
 * - Exactly a lease's keys are deleted with it, in one revision and in key order.
 * - No key is attached to an expired or revoked lease.
 */
import { SkeinError, utf8, PHRASE } from '../../platform/base/index.ts'
import { connectClient, type Client, type Lease, type WatchEvent } from '../../client/index.ts'
import { type Draws, drawsOf } from '../sim/keyed-random.ts'
import type { FaultKind } from '../faults/fault.ts'
import { checkLeaseEnd, checkLeaseKeys, type LeaseRevision, problemsOf } from '../checkers/index.ts'
import { runCase, type ScenarioHooks, several, type Stage } from '../run-case.ts'
import { drawCase, type Scenario, type Workload } from '../scenario.ts'
import type { Simulation } from '../sim/simulation.ts'
import { PUT_DEFAULTS } from '../../protocol/etcd/index.ts'

/** A lease as its holder sees it. */
type Held = {
  readonly lease: Lease
  readonly holder: string
  readonly ttlMs: number
  /** Simulated time until which the holder may rely on the lease. Holders' clocks are exact. */
  validUntilMs: number
  /** True once the holder has requested revocation, after which the lease may disappear at any time. */
  isRevoked: boolean
  /** False once the holder has crashed. */
  isKept: boolean
  /**
   * The cluster's leader election count when the lease was granted; -1 once the lease was renewed after a later
   * election.
   */
  electionsAtGrant: number
}

type State = {
  readonly stage: Stage
  readonly held: Held[]
  /** The watch events of each revision, and when any watcher first received them. */
  readonly told: Map<number, LeaseRevision>
}

const ELECTION_TIMEOUTS_MS = [1_000, 300] as const
/** Bounds on a server's clock rate under the `clock-drift` fault. */
const FASTEST_CLOCK = 1.1
const SLOWEST_CLOCK = 0.9
/** Excluded faults: they make a server's clock leap, which may legitimately expire leases early. */
export const LEAPING_FAULTS: ReadonlySet<FaultKind> = new Set(['clock-leap', 'rivals'])
const ROUNDING_MS = 2
const SAMPLE_MS = 25
/** Key attached to the only lease that is still kept alive at the end of the run. */
const KEPT_KEY = 'kept'
const KEPT: ReadonlySet<string> = new Set([KEPT_KEY])
/** Time limit for electing a leader after healing. */
const SETTLE_MS = 6_000
const MAX_TTL_SECONDS = 6
/**
 * Server tuning that deletes a lease's keys one per turn, with checkpoints in between, so that a crash can interrupt
 * the deletion.
 */
const TUNING = {
  keepEntries: 64,
  checkpointBytes: 256,
  checkpointDelayMs: 300,
  segmentBytes: 65_536,
  stepsPerSlice: 1,
} as const

/** The lease scenario. Its statistics count leases that expired, were revoked, or survived a failover. */
export const LEASE: Scenario = {
  name: 'lease',
  summary:
    'three servers, clients that hold leases: none expires early or never, and its keys are deleted in one revision',
  draw: (seed, changes) => drawCase(seed, { servers: 3, clients: 4, durationMs: 15_000, ...changes }, LEAPING_FAULTS),
  async run(given, runOptions) {
    const character = drawsOf(given.seed, 'leases', 'character')
    const electionTimeoutMs = ELECTION_TIMEOUTS_MS[character.integer(0, ELECTION_TIMEOUTS_MS.length)] as number
    return runCase(given, runOptions, { electionTimeoutMs, tuning: TUNING }, (stage) =>
      startLeases(stage, given.workload, electionTimeoutMs),
    )
  },
}

/** The lease workload. It needs a space of its own, in which only leases delete keys. */
export function startLeases(stage: Stage, { clients, mayJoin }: Workload, electionTimeoutMs: number): ScenarioHooks {
  const goneMs = (MAX_TTL_SECONDS * 1_000 + electionTimeoutMs) / SLOWEST_CLOCK + SETTLE_MS
  const { seed, simulation, cluster } = stage
  const state: State = { stage, held: [], told: new Map() }
  const watches: { readonly client: Client; readonly told: Promise<void> }[] = []
  const watchers = cluster.servers.map(({ name, address }) => {
    const act = async (): Promise<void> => {
      const { world } = simulation.process(`watcher-${name}`)
      // With membership changes, allow failover: the watcher's server may be removed, and some watcher must see
      // every event.
      const endpoints = mayJoin === true ? cluster.endpoints : [address]
      const client = connectClient(world, { ...stage.access, endpoints })
      watches.push({ client, told: follow(simulation, client, state) })
    }
    return [`watcher-${name}`, act] as const
  })
  return {
    clients: several(clients, 'holder', async (name, i) => hold(name, drawsOf(seed, 'holder', String(i)), state)),
    observers: Object.fromEntries(watchers),
    afterHealMs: 0,
    async settle() {
      await onlyOneLeft(state, goneMs)
      for (const { client } of watches) client.close()
      await Promise.all(watches.map(({ told }) => told))
    },
    check() {
      const { found, ends } = checkLeaseKeys(state.told, KEPT)
      stage.problems.push(...problemsOf(found))
      checkExpiryTimes(state, ends)
      const { held } = state
      const tally = {
        expired: held.filter(({ lease, isRevoked }) => ends.has(lease.id) && !isRevoked).length,
        revoked: held.filter(({ isRevoked }) => isRevoked).length,
        survived: held.filter(({ electionsAtGrant, isKept }) => isKept && electionsAtGrant < 0).length,
      }
      return { answered: held.length, tally }
    },
  }
}

/** Keeps a single lease alive and checks that all others expire. */
async function onlyOneLeft({ stage, told }: State, goneMs: number): Promise<void> {
  const { simulation, cluster, problems } = stage
  const last = connectClient(simulation.process('last').world, {
    ...stage.access,
    endpoints: cluster.endpoints,
    timeoutMs: SETTLE_MS,
  })
  const kept = await last.grantLease(2)
  await last.put(KEPT_KEY, 'x', { lease: kept })
  await simulation.sleep(goneMs)
  const left = await last.leases()
  const shown = left.map((id) => id.toString(16)).join()
  if (left.length !== 1 || left[0] !== kept.id)
    problems.push(`lease-immortal: only lease ${kept.id.toString(16)} is kept, and there are ${shown}`)
  if (kept.signal.aborted) problems.push(`lease-early: the kept lease was lost: ${String(kept.signal.reason)}`)
  const { header } = await last.put('end', 'x')
  while (!told.has(header?.revision ?? 0)) await simulation.sleep(10)
  last.close()
}

/**
 * A lease holder's main loop: grants a lease, attaches keys, keeps it for a while, then lets it expire, revokes it or
 * crashes.
 */
async function hold(name: string, draws: Draws, state: State): Promise<void> {
  const { stage } = state
  const { simulation, cluster } = stage
  const connect = (item: number): Client => {
    const first = draws.integer(item, cluster.endpoints.length)
    const endpoints = [...cluster.endpoints.slice(first), ...cluster.endpoints.slice(0, first)]
    return connectClient(simulation.process(name).world, { ...stage.access, endpoints, timeoutMs: 3_000 })
  }
  let client = connect(0)
  for (let n = 1; stage.running; n++) {
    const item = n * 16
    await simulation.sleep(draws.fraction(item + 7) * 300)
    if (!stage.does(name, n)) continue
    try {
      const lease = await client.grantLease(1 + draws.integer(item, MAX_TTL_SECONDS), {
        keepAlive: draws.fraction(item + 1) < 0.8,
      })
      const held: Held = {
        lease,
        holder: name,
        ttlMs: lease.ttlSeconds * 1_000,
        isRevoked: false,
        isKept: true,
        validUntilMs: simulation.nowMs + lease.remainingMs(),
        electionsAtGrant: cluster.elections,
      }
      state.held.push(held)
      const sampling = sample(held, state)
      await attach(client, `${name}/${n}`, lease, draws.integer(item + 2, 4))
      await keep(client, held, draws, item, state)
      const u = draws.fraction(item + 4)
      if (u < 0.4) {
        held.isRevoked = true
        await lease.revoke()
      } else if (u < 0.7) lease.stopKeepAlive()
      else {
        // The holder crashes without revoking its lease.
        held.isKept = false
        client.close()
        client = connect(item + 5)
      }
      if (draws.fraction(item + 6) < 0.5) await sampling
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      await simulation.sleep(50)
    }
  }
  client.close()
}

/** Attaches keys to a lease out of key order. One is detached again, and another is never attached. */
async function attach(client: Client, prefix: string, lease: Lease, more: number): Promise<void> {
  await client.put(`${prefix}/free`, 'x')
  await client.put(`${prefix}/b`, 'x', { lease })
  await client.put(`${prefix}/left`, 'x', { lease })
  const put = { ...PUT_DEFAULTS, lease: lease.id, value: utf8('x') }
  const success = ['a', ...Array.from({ length: more }, (_, i) => `c${9 - i}`)].map(
    (key) => ({ type: 'put', put: { ...put, key: utf8(`${prefix}/${key}`) } }) as const,
  )
  await client.txn({ compare: [], success, failure: [] })
  await client.put(`${prefix}/left`, 'y')
}

/** Holds the lease for a while, periodically checking that it still exists. */
async function keep(client: Client, held: Held, draws: Draws, item: number, state: State): Promise<void> {
  const { simulation } = state.stage
  const untilMs = simulation.nowMs + draws.fraction(item + 3) * 8_000
  while (simulation.nowMs < untilMs && !held.lease.signal.aborted && state.stage.running) {
    await simulation.sleep(200 + draws.fraction(item + 8) * 600)
    try {
      const times = await client.leaseTimeToLive(held.lease.id)
      if (times === undefined) checkNotEarly(held, simulation.nowMs, 'the cluster says that it is gone', state)
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
    }
  }
}

/** Samples the lease's client-side deadline until the lease is lost. */
async function sample(held: Held, state: State): Promise<void> {
  const { simulation, cluster } = state.stage
  const { signal } = held.lease
  while (!signal.aborted) {
    const untilMs = simulation.nowMs + held.lease.remainingMs()
    if (untilMs > held.validUntilMs + ROUNDING_MS && cluster.elections > held.electionsAtGrant)
      held.electionsAtGrant = -1
    held.validUntilMs = Math.max(held.validUntilMs, untilMs)
    await simulation.sleep(SAMPLE_MS)
  }
  const why = signal.reason instanceof SkeinError ? signal.reason.message : String(signal.reason)
  if (why.endsWith(PHRASE.leaseEnded)) checkNotEarly(held, simulation.nowMs, 'it could not be kept alive', state)
}

/** Reports a problem if a lease that was seen to be gone at `atMs` expired early. `what` describes the observation. */
function checkNotEarly(
  { lease, holder, ttlMs, validUntilMs, isRevoked }: Held,
  atMs: number,
  what: string,
  state: State,
): void {
  const hold = { lease: lease.id.toString(16), holder, ttlMs, validUntilMs, isRevoked }
  state.stage.problems.push(...problemsOf(checkLeaseEnd(hold, atMs, what, FASTEST_CLOCK)))
}

/** Watches all keys from revision 1 and records when each revision first arrived. */
async function follow(simulation: Simulation, client: Client, state: State): Promise<void> {
  const everything = { key: utf8('\0'), rangeEnd: utf8('\0'), startRevision: 1, requireLeader: false }
  for await (const { events } of client.watch(everything)) {
    const byRevision = new Map<number, WatchEvent[]>()
    for (const event of events) {
      const known = byRevision.get(event.kv.modRevision)
      if (known === undefined) byRevision.set(event.kv.modRevision, [event])
      else known.push(event)
    }
    for (const [revision, of] of byRevision)
      if (!state.told.has(revision)) state.told.set(revision, { events: of, atMs: simulation.nowMs })
  }
}

function checkExpiryTimes(state: State, ends: ReadonlyMap<bigint, number>): void {
  for (const held of state.held) {
    const atMs = ends.get(held.lease.id)
    if (atMs !== undefined) checkNotEarly(held, atMs, 'its keys were seen to vanish', state)
  }
}
