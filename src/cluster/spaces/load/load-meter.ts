/**
 * Measures this server's load, and divides it among its replicas and forwarded calls by their reads, writes and bytes.
 * Timing each request instead would cost more than some requests do.
 */
import { Metrics, type GroupId, type Metric } from '../../../platform/base/index.ts'
import type { CpuSample } from '../../../platform/world/index.ts'
import { isOpenShard, spaceNumbered } from '../../../replication/replica/index.ts'
import type { KeyLoad, LoadReport } from '../../../protocol/wire/index.ts'
import { HOME_GROUP, loadTuningOf, type TrafficCounts } from '../../member/index.ts'
import { keyLoadOf, loadOf, SPLIT_WEIGHT } from '../../placement/index.ts'
import type { SpacesContext } from '../context.ts'

/** Time constant of the moving averages. Well below the time for which the planner books a step. */
const SMOOTHING_MS = 10_000
/** Relative costs, in units of one applied log entry. A leader also replicates each entry. */
const COST = { read: 0.75, write: 1, relay: 1, entry: 1, ledEntry: 1.25, byte: 1 / 8_192 } as const
/**
 * The most CPU time that one unit explains; about twice that of an unbatched put. Without a bound, a server that is
 * busy with something else would blame a nearly idle replica, and moves would never end.
 */
const MAX_UNIT_MS = 1
const MAX_WAIT_MS = 200
/** Lighter replicas are not reported. */
const MIN_REPORTED_WEIGHT = 0.001
const SAMPLED_WRITES = 256
/** Writes are sampled from about this many seconds. */
const SAMPLED_SECONDS = 30

const IDLE: LoadReport = {
  busyShare: 0,
  waitMs: 0,
  load: 0,
  isMachineFull: false,
  relayLoad: 0,
  otherLoad: 0,
  replicas: [],
}

export interface LoadMeter {
  /** Adds the time since the previous call to the moving averages. No load if the World measures no CPU time. */
  readonly measure: () => LoadReport
  metrics(): readonly Metric[]
}

/** A replica's cumulative counters, and its smoothed rates per second. */
type Usage = {
  store: object | undefined
  entries: number
  addedBytes: number
  units: number
  readUnits: number
  entryRate: number
}

const unitsOf = ({ reads, writes, relays, bytes }: TrafficCounts): number =>
  reads * COST.read + writes * COST.write + relays * COST.relay + bytes * COST.byte

export function createLoadMeter(context: SpacesContext): LoadMeter {
  const { world, options, traffic } = context.member
  const { cpu, clock } = world
  if (cpu === undefined) return { measure: () => IDLE, metrics: () => [] }
  const { costFactor, timeFactor } = loadTuningOf(options)
  let usages = new Map<GroupId, Usage>()
  let relayUnits = 0
  let latest = IDLE
  let lastMs = clock.monotonicMs()
  cpu.sample()

  const measure = (): void => {
    const periodMs = clock.monotonicMs() - lastMs
    if (periodMs <= 0) return
    lastMs += periodMs
    const gain = 1 - Math.exp(-periodMs / (SMOOTHING_MS * timeFactor))
    const smooth = (mean: number, value: number): number => mean + gain * (value - mean)
    const rate = (mean: number, count: number): number => smooth(mean, (1_000 * Math.max(0, count)) / periodMs)
    const before = usages
    usages = new Map()
    for (const [group, groupTraffic] of traffic.groups) {
      const { entries, addedBytes, store, isLeader } = countersOf(context, group)
      const previous = before.get(group) ?? { store: undefined, units: 0, readUnits: 0, entryRate: 0 }
      // A snapshot replaces the store, and advances the counters by work that was not done here.
      const last = 'entries' in previous && previous.store === store ? previous : { ...previous, entries, addedBytes }
      const counts = groupTraffic.take()
      const applied = entries - last.entries
      const stored = applied * (isLeader ? COST.ledEntry : COST.entry) + (addedBytes - last.addedBytes) * COST.byte
      usages.set(group, {
        entries,
        addedBytes,
        store,
        units: rate(last.units, unitsOf(counts) + Math.max(0, stored)),
        readUnits: rate(last.readUnits, unitsOf({ ...counts, writes: 0 })),
        entryRate: rate(last.entryRate, applied),
      })
    }
    relayUnits = rate(relayUnits, unitsOf(traffic.relayed.take()))
    const now = cpu.sample()
    latest = attributeLoad({
      busyShare: smooth(latest.busyShare, now.busyShare),
      // Clamped, so that one long pause does not count as waiting for minutes.
      waitMs: smooth(latest.waitMs, Math.min(now.waitMs / costFactor, MAX_WAIT_MS)),
      isMachineFull: now.isMachineFull,
    })
  }

  const attributeLoad = (sample: CpuSample): LoadReport => {
    const load = loadOf(sample.busyShare, sample.waitMs)
    let units = relayUnits
    for (const usage of usages.values()) units += usage.units
    const unexplained = (1_000 * sample.busyShare) / (MAX_UNIT_MS * costFactor)
    const perUnit = load === 0 ? 0 : load / Math.max(units, unexplained)
    const replicas = Array.from(usages, ([space, usage]) => {
      const weight = usage.units * perUnit
      return { space, weight, keys: weight > SPLIT_WEIGHT ? sampleKeys(context, space, usage) : undefined }
    }).filter(({ weight }) => weight >= MIN_REPORTED_WEIGHT)
    return {
      ...sample,
      load,
      relayLoad: relayUnits * perUnit,
      otherLoad: Math.max(0, load - units * perUnit),
      replicas,
    }
  }

  return {
    measure() {
      measure()
      return latest
    },
    metrics: () => metricsOf(context, latest),
  }
}

function countersOf({ member, available }: SpacesContext, group: GroupId) {
  const replica = member.groups.get(group)
  if (replica === undefined) {
    const { writes = 0, grownBytes = 0 } = available.countersOf(group) ?? {}
    return { entries: writes, addedBytes: grownBytes, store: undefined, isLeader: false }
  }
  const { appliedIndex, role } = replica.status()
  return {
    entries: appliedIndex,
    addedBytes: replica.store.addedBytes,
    store: replica.store,
    isLeader: role === 'leader',
  }
}

/** Where in a shard its load lies. Undefined for any other space. */
function sampleKeys({ member, home }: SpacesContext, group: GroupId, usage: Usage): KeyLoad | undefined {
  const record = spaceNumbered(home.spaces(), group)
  const replica = member.groups.get(group)
  const store = replica?.ifWhole()?.store
  const bounds = replica?.bounds
  if (record === undefined || !isOpenShard(record) || store === undefined || bounds === undefined) return undefined
  const seconds = SAMPLED_SECONDS * loadTuningOf(member.options).timeFactor
  const after = Math.max(store.compactedRevision, store.revision - Math.ceil(usage.entryRate * seconds), 1)
  const writes =
    after >= store.revision ? [] : store.sampleWrites(after, SAMPLED_WRITES, () => member.world.random.fraction())
  const reads = member.traffic.groups.get(group)?.readKeys ?? []
  return keyLoadOf({ reads, writes, readShare: usage.readUnits / usage.units, bounds })
}

function metricsOf({ home, member }: SpacesContext, { load, relayLoad, replicas }: LoadReport): readonly Metric[] {
  const metrics = new Metrics()
  metrics.gauge('skein_load', 'The event loop’s busy share, raised up to threefold while requests wait.', load)
  metrics.gauge('skein_relay_load', 'The part of `skein_load` that forwarded calls cause.', relayLoad)
  const weights = new Map(replicas.map(({ space, weight }) => [space, weight]))
  for (const space of member.traffic.groups.keys()) {
    const weight = weights.get(space) ?? 0
    const name = space === HOME_GROUP ? 'default' : spaceNumbered(home.spaces(), space)?.name
    if (name !== undefined)
      metrics.gauge('skein_space_load', 'The part of `skein_load` that this replica causes.', weight, { space: name })
  }
  return metrics.list
}
