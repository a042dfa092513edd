/**
 * On the home group's leader, publishes how many servers are needed, and under a scaling policy acts on it. The leader's
 * view only chooses among steps: whether one is safe is checked when its entry is applied.
 */
import { MAX_SUPPORTED_LEVEL, type MemberId, type Result } from '../../platform/base/index.ts'
import type { StepDone } from '../../platform/tasks/index.ts'
import type { ScalingAdvice, ScalingNote, Slots, SpaceChange, SpaceRecord } from '../../protocol/wire/index.ts'
import { DEFAULT_SHRINK_AFTER_MS, encodeMemberChange, encodeSpaceChange, slotOf } from '../../protocol/wire/index.ts'
import { mayHoldBlobs, memberWithId, spacesOn } from '../../replication/replica/index.ts'
import { HOME_GROUP, loadTuningOf } from '../member/index.ts'
import type { ClusterLoad, PlacementServer, Sizing, SizingMemory, SlotPlan, SlotServer } from '../placement/index.ts'
import { bottlenecksOf, isBraking, isSpreadable, planSize, planSlots, serversForDisks } from '../placement/index.ts'
import type { SpacesContext } from './context.ts'
import type { ReplicaRebalancer } from './replica-rebalancer.ts'
import { emptySlotsOf, isUnstarted } from './scaling.ts'
import type { DiskUse } from '../placement/index.ts'
import { createPeerDowntime, type PeerDowntime } from './peer-downtime.ts'
import { homeUptime } from './uptimes.ts'

const EVERY_MS = 5_000
/** The interval under a policy. */
const POLICY_MS = 1_000
/** Each advice is a log entry that reaches every server, so one that differs only in its figures waits this long. */
const REFRESH_MS = 60_000
/** How long new servers, and a new leader's reports, take to show in the load. */
const SETTLING_MS = 60_000
/** A slot that is empty for this long is reported. */
const EMPTY_SLOT_MS = 300_000

type Sources = { readonly sites: ReplicaRebalancer['sites']; readonly load: () => ClusterLoad | undefined }
type SizerState = {
  memory: SizingMemory
  advisedMs: number
  emptySinceMs?: number | undefined
  awaitedMs: number
  /** For how long members have been admitted without completing their first start. */
  readonly unstarted: PeerDowntime
}
/** The servers that count towards the size. `present` has first those that a shrink would leave longest. */
type Census = { readonly present: readonly PlacementServer[]; readonly lost: readonly MemberId[] }

export function startSizer(context: SpacesContext, sources: Sources): void {
  const { member, home } = context
  const { world, settings, tasks, levels, directory } = member
  const nowMs = (): number => world.clock.monotonicMs()
  const hasStarted = (id: MemberId): boolean => directory.viewOf(id)?.instance !== undefined
  const stored = { uptimes: [homeUptime(member)], task: 'unstarted', limitMs: settings.replaceAfterMs }
  const unstarted = createPeerDowntime(nowMs, hasStarted, EVERY_MS, directory.perMember, stored)
  let current: { readonly term: number; readonly state: SizerState } | undefined

  const step = (ended: StepDone): void => {
    const { role, term } = home.status()
    if (role !== 'leader' || !levels.hasFloor()) return ended()
    const timers = homeUptime(member).timers('sizing')
    if (timers === undefined) return ended()
    if (current?.term !== term) {
      const lowForMs = timers.ageMs('low')
      const memory = lowForMs === undefined ? {} : { lowSinceMs: nowMs() - lowForMs, lastLowMs: nowMs() }
      current = { term, state: { memory, advisedMs: nowMs(), awaitedMs: nowMs(), unstarted } }
    }
    const { state } = current
    const { version, slots, advice: published } = home.scaling()
    const { advice, next } = decide(context, sources, state)
    if (state.memory.lowSinceMs === undefined) timers.stop('low')
    else timers.wait('low', slots?.shrinkAfterMs ?? DEFAULT_SHRINK_AFTER_MS)
    const propose = (kind: 'space' | 'member', bytes: Uint8Array): void => {
      const deadlineMs = nowMs() + 2 * settings.electionTimeoutMs
      home.propose({ kind, bytes, session: undefined, deadlineMs }, (result: Result<unknown>) => ended(result, 0))
    }
    const change = (spaceChange: SpaceChange): void => propose('space', encodeSpaceChange(spaceChange))
    // A new leader keeps its predecessor's advice until it has observed the load itself.
    if (isDue(advice, published, nowMs() - state.advisedMs, next?.type === 'resize')) {
      state.advisedMs = nowMs()
      return change({ type: 'advise', ...advice })
    }
    if (next === undefined) return ended(undefined, slots === undefined ? EVERY_MS : POLICY_MS)
    if (next.type === 'remove') {
      world.diagnostics.log('info', 'scaling-removes', { server: directory.nameOf(next.id) })
      return propose('member', encodeMemberChange(next))
    }
    const draining = next.draining.map((id) => directory.nameOf(id)).join()
    world.diagnostics.log('info', 'scaling', { servers: next.servers, draining, why: advice.reasons[0]?.text })
    return change({ ...next, version })
  }
  const backoff = { firstMs: POLICY_MS, longestMs: EVERY_MS }
  tasks.begin({ name: 'size-cluster', everyMs: EVERY_MS, backoff, step })
}

function isDue(advice: ScalingAdvice, published: ScalingAdvice, ageMs: number, isResizing: boolean): boolean {
  const outline = ({ needed, reasons, bottlenecks }: ScalingAdvice, field: keyof ScalingNote): string =>
    JSON.stringify([needed, ...[reasons, bottlenecks].map((notes) => notes.map((note) => note[field]))])
  if (outline(advice, 'kind') !== outline(published, 'kind')) return ageMs >= (isResizing ? POLICY_MS : EVERY_MS)
  return ageMs >= REFRESH_MS && outline(advice, 'text') !== outline(published, 'text')
}

function decide(
  context: SpacesContext,
  sources: Sources,
  state: SizerState,
): { readonly advice: ScalingAdvice; readonly next: SlotPlan['step'] } {
  const { home, member } = context
  const nowMs = member.world.clock.monotonicMs()
  const { slots } = home.scaling()
  const { members } = home.status().membership
  const [sites, load] = [sources.sites(), sources.load()]
  const empty = slots === undefined ? [] : emptySlotsOf(slots, members)
  state.emptySinceMs = empty.length > 0 ? (state.emptySinceMs ?? nowMs) : undefined
  const census = takeCensus(context, state, sites)
  // Other slots make up for those of lost members, so growth does not wait for these.
  const lostNames = new Set(census.lost.map((id) => member.directory.nameOf(id)))
  if (empty.some((name) => !lostNames.has(name))) state.awaitedMs = nowMs
  const size = slots?.servers ?? members.filter(({ leaves }) => !leaves).length
  const sizing = sizeOf(context, state, { size, census, load })
  state.memory = sizing.memory
  // If most servers seem away, the leader is more likely cut off than right.
  const plan = slots === undefined || isBraking(sites) ? {} : planFor(context, slots, sites, census, sizing)
  const { obstacle } = plan
  const reasons = [...sizing.reasons.filter(({ text }) => text !== obstacle?.text), ...(obstacle ? [obstacle] : [])]
  if (nowMs - (state.emptySinceMs ?? nowMs) >= EMPTY_SLOT_MS) {
    const more = empty.length > 1 ? ` and ${empty.length - 1} more` : ''
    reasons.push({ kind: 'empty-slots', text: `${empty[0]}${more} did not join within five minutes` })
  }
  const needed = sizing.needed === size ? 0 : sizing.needed
  return { advice: { needed, reasons, bottlenecks: load === undefined ? [] : bottlenecksOf(load) }, next: plan.step }
}

const isRepairing = ({ copies }: SpaceRecord): boolean =>
  copies.some(({ state, reason }) => state === 'joining' && (reason === 'away' || reason === 'number'))

/** Only Skein's own data counts: more servers would not make other programs' files smaller. */
function diskOf(reports: SpacesContext['reports'], server: MemberId): DiskUse {
  const { usedBytes = 0, freeBytes = 0, totalBytes = 0 } = { ...reports.of(server) }
  return { usedBytes, roomBytes: totalBytes === 0 ? Infinity : Math.max(1, usedBytes + freeBytes) }
}

function takeCensus(
  { home, member, reports }: SpacesContext,
  state: SizerState,
  sites: readonly PlacementServer[],
): Census {
  const { settings, directory } = member
  const { slots } = home.scaling()
  const staying = home.status().membership.members.filter(({ leaves }) => !leaves)
  const isStaying = new Set(staying.map(({ id }) => id))
  const isPlaced = new Set(sites.map(({ server }) => server))
  // One without a name is an operator's replacement, and has no slot.
  const unstarted = staying.filter((member) => isUnstarted(member) && member.name !== '' && !isPlaced.has(member.id))
  state.unstarted.poll(unstarted.map(({ id }) => id))
  const known = sites.filter(({ server }) => isStaying.has(server))
  const lost = [
    ...known.filter(({ awayMs }) => awayMs > settings.replaceAfterMs).map(({ server }) => server),
    ...unstarted.map(({ id }) => id).filter((id) => state.unstarted.awayMs(id) > settings.replaceAfterMs),
  ]
  // Without a policy an operator chooses the servers to remove, and may keep the smallest disks.
  const rankOf = (server: MemberId): number =>
    slots === undefined
      ? Math.min(diskOf(reports, server).roomBytes, Number.MAX_VALUE)
      : (slotOf(slots, directory.nameOf(server)) ?? 0)
  const present = known
    .filter(({ awayMs }) => awayMs <= settings.replaceAfterMs)
    .map((site) => ({ site, rank: rankOf(site.server) }))
    .sort((a, b) => a.rank - b.rank)
  return { present: present.map(({ site }) => site), lost }
}

function sizeOf(
  { home, member, reports }: SpacesContext,
  state: SizerState,
  { size, census, load }: { size: number; census: Census; load: ClusterLoad | undefined },
): Sizing {
  const { world, options, levels } = member
  const { slots } = home.scaling()
  const { config } = home.status()
  const { present } = census
  const isPresent = new Set(present.map(({ server }) => server))
  const loads = (load?.servers ?? []).filter(({ server }) => isPresent.has(server))
  const spaces = home.spaces()
  const replicationFactor = spaces.reduce((most, { wanted }) => Math.max(most, wanted), 0)
  const lost = census.lost.length
  const isUpgradeUnfinished = levels.current < MAX_SUPPORTED_LEVEL
  return planSize(state.memory, {
    nowMs: world.clock.monotonicMs(),
    size,
    // Under a policy, `planSlots` names the space that stands in the way.
    min: Math.max(config.voters.length, slots?.min ?? Math.min(size - lost, replicationFactor)),
    loads: loads.map((load) => ({ busyShare: load.busyShare, waitMs: load.waitMs, isSpreadable: isSpreadable(load) })),
    unreported: present.length - loads.length,
    lost,
    replicas: spaces.reduce((sum, { wanted }) => sum + Math.min(wanted, size), 0),
    disks: present.map(({ server }) => diskOf(reports, server)),
    draining: present.filter(({ isSurplus }) => isSurplus === true).length,
    lastStepMs: load?.lastStepMs ?? -Infinity,
    isAwaitingServers: world.clock.monotonicMs() - state.awaitedMs < SETTLING_MS,
    isFragile: isUpgradeUnfinished || present.some(({ awayMs }) => awayMs > 0) || spaces.some(isRepairing),
    isUpgradeUnfinished,
    shrinkAfterMs: slots?.shrinkAfterMs ?? DEFAULT_SHRINK_AFTER_MS,
    targetUtilizationPercent: slots?.targetUtilizationPercent,
    timeFactor: loadTuningOf(options).timeFactor,
  })
}

function planFor(
  { home, member, reports }: SpacesContext,
  slots: Slots,
  sites: readonly PlacementServer[],
  { present }: Census,
  { next, least }: Sizing,
): SlotPlan {
  const spaces = home.spaces()
  const { membership } = home.status()
  const byId = new Map(sites.map((site) => [site.server, site]))
  const marked = new Set(slots.draining)
  // The server also gets time to delete its replicas, or its directory would be kept for ever.
  const isEmpty = (id: MemberId): boolean =>
    spacesOn(spaces, id).length === 0 &&
    !mayHoldBlobs(memberWithId(membership, id), spaces) &&
    (reports.of(id)?.replicas ?? []).every(({ space }) => space === HOME_GROUP)
  const servers = membership.members.flatMap(({ id, name, role, leaves }): SlotServer[] => {
    const slot = slotOf(slots, name)
    const unstarted = { server: id, awayMs: 1, isDrained: home.drained().has(id), isFull: false, zone: '', machine: '' }
    const own = { name, leaves, isVoter: role === 'voter', isEmpty: marked.has(id) && isEmpty(id) }
    return slot === undefined ? [] : [{ ...(byId.get(id) ?? unstarted), ...own, slot }]
  })
  const disks = present.map(({ server }) => diskOf(reports, server))
  const lastNeeded = present[serversForDisks(disks, 'grow') - 1]
  const forDisks = (lastNeeded && slotOf(slots, member.directory.nameOf(lastNeeded.server))) ?? slots.servers
  return planSlots({ slots, servers, spaces, next, least, forDisks })
}
