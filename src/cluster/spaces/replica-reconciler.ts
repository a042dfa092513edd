/**
 * Reconciles the local replicas with the catalogue: creates those listed for this server and deletes the rest.
 *
 * Existing replicas open at once, so spaces work while the home group has no quorum. Creation and deletion wait for a
 * linearizable read of the catalogue: a stale one could list a deleted replica, which must never vote again, or omit
 * one that holds acknowledged writes.
 *
 * In a store of an early release (`handsOverUnlisted`), an unlisted replica of an available space may have unreplicated
 * writes. It stays open, without serving clients, until its peers have them. Any other has handed over or is declared lost.
 */
import { spaceNumbered, spacesOn, type Replica } from '../../replication/replica/index.ts'
import { FLOOR_LEVEL, spaceId, type GroupId, type Result } from '../../platform/base/index.ts'
import type { ServedReplica, SpaceRecord } from '../../protocol/wire/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import { isHandedOver } from './available-moves.ts'
import type { HostedReplica, Requests } from '../member/index.ts'
import type { SpacesContext } from './context.ts'
import { createLocalReplicas, type LocalReplicas, type LocalReplicasContext } from './local-replicas.ts'
import { spaceGroupOptions, type AssignedReplica } from './group-options.ts'
import { createDamagedReplicas, type DamagedReplicas } from './damaged-replicas.ts'

/** Retry delay after a failed linearizable read of the catalogue, or a failure to open a replica. */
const RETRY_MS = 500

export interface ReplicaReconciler {
  /** Creates and deletes local replicas to match the catalogue. Call it at startup and after each catalogue change. */
  reconcile(): void
  /** The API of the local replica, if it is serving. */
  get(space: GroupId): Requests | undefined
  /** The serving local replicas, as announced to peers. */
  served(): readonly ServedReplica[]
  /** Whether the local replica cannot be opened, because part of its files is lost. */
  isDamaged(space: GroupId): boolean
  close(): void
}

type ReconcilerState = LocalReplicasContext & {
  readonly locals: LocalReplicas
  /** The spaces whose local replica is being opened or deleted. */
  readonly busy: Set<GroupId>
  readonly damaged: DamagedReplicas
  isConfirming: boolean
  isClosed: boolean
  retry: Timer | undefined
}

export function createReplicaReconciler(dependencies: LocalReplicasContext): ReplicaReconciler {
  const locals = createLocalReplicas(dependencies)
  const reconciler: ReconcilerState = {
    ...dependencies,
    locals,
    busy: new Set(),
    damaged: createDamagedReplicas(dependencies.context),
    isConfirming: false,
    isClosed: false,
    retry: undefined,
  }
  return {
    reconcile: () => reconcile(reconciler),
    get: locals.get,
    served: locals.served,
    isDamaged: (space) => reconciler.damaged.has(space),
    close() {
      reconciler.isClosed = true
      reconciler.retry?.cancel()
      locals.close()
    },
  }
}

/** The replicas that the catalogue assigns to this server. */
function assignedReplicas({ home, member }: SpacesContext): ReadonlyMap<GroupId, AssignedReplica> {
  const wanted = new Map<GroupId, AssignedReplica>()
  for (const space of spacesOn(home.spaces(), member.self)) {
    const replica = space.copies.findLast(({ server }) => server === member.self)?.id
    if (replica !== undefined) wanted.set(space.number, { space, copy: replica })
  }
  return wanted
}

/** Whether the space has no local replica that is open, opening or being deleted. */
function isFree({ busy, locals, context }: ReconcilerState, space: GroupId): boolean {
  return !busy.has(space) && !locals.has(space) && !context.available.isOpen(space)
}

/** Whether this server has no replica of the space, open or on disk. */
function isNew(reconciler: ReconcilerState, space: GroupId): boolean {
  return isFree(reconciler, space) && !reconciler.hostedReplicas.list.some((replica) => replica.space === space)
}

function reconcile(reconciler: ReconcilerState): void {
  if (reconciler.isClosed) return
  const { context, hostedReplicas, busy, locals } = reconciler
  const wanted = assignedReplicas(context)
  let isDifferent = mayEndHandover(reconciler)
  for (const { space, copy, isLeaving } of hostedReplicas.list) {
    const assignment = wanted.get(space)
    if (isLeaving || assignment?.copy !== copy) isDifferent ||= !busy.has(space)
    else if (isFree(reconciler, space) && !reconciler.damaged.has(space)) reopen(reconciler, assignment)
  }
  for (const space of wanted.keys()) isDifferent ||= isNew(reconciler, space)
  if (isDifferent) confirmCatalogue(reconciler)
  locals.wakeTasks()
  context.available.updatePeers()
}

function reconcileLater(reconciler: ReconcilerState): void {
  reconciler.retry ??= reconciler.context.member.world.clock.setTimer(RETRY_MS, () => {
    reconciler.retry = undefined
    reconcile(reconciler)
  })
}

function confirmCatalogue(reconciler: ReconcilerState): void {
  if (reconciler.isConfirming) return
  const { home, member } = reconciler.context
  reconciler.isConfirming = true
  home.linearizable(member.world.clock.monotonicMs() + member.settings.requestTimeoutMs, ({ ok }) => {
    reconciler.isConfirming = false
    if (reconciler.isClosed) return
    if (ok) applyCatalogue(reconciler)
    else reconcileLater(reconciler)
  })
}

/** Creates and deletes replicas. Must run in the turn of the linearizable read, before the catalogue can change. */
function applyCatalogue(reconciler: ReconcilerState): void {
  const { context, hostedReplicas, busy } = reconciler
  const wanted = assignedReplicas(context)
  for (const replica of hostedReplicas.list) {
    const assignment = wanted.get(replica.space)
    if (busy.has(replica.space) || (!replica.isLeaving && assignment?.copy === replica.copy)) continue
    const space = replica.isLeaving ? undefined : spaceNumbered(context.home.spaces(), replica.space)
    if (space?.kind !== 'available') deleteReplica(reconciler, replica)
    else if (assignment === undefined) handOver(reconciler, replica, space)
    else adopt(reconciler, assignment)
  }
  for (const replica of wanted.values()) if (isNew(reconciler, replica.space.number)) startReplica(reconciler, replica)
  if (!mayEndHandover(reconciler)) return
  context.member.identity.change({ handsOverUnlisted: false }, () => undefined)
  context.member.upgradeNotices.announce({ handsOverUnlisted: false })
}

/** Whether the catalogue lists every local replica, and no change of an early release can follow it. */
function mayEndHandover({ context, hostedReplicas }: ReconcilerState): boolean {
  const { identity, levels } = context.member
  if (identity.current.handsOverUnlisted !== true || levels.current < FLOOR_LEVEL) return false
  const wanted = assignedReplicas(context)
  return hostedReplicas.list.every(({ space, copy }) => wanted.get(space)?.copy === copy)
}

/** Reopens a replica that this server created before its last restart. */
function reopen(reconciler: ReconcilerState, replica: AssignedReplica): void {
  const { member } = reconciler.context
  const { number, kind } = replica.space
  noteHosting(member)
  // Created again under its id, a Raft replica could vote against what it has acknowledged. An available space's
  // replica has no vote, and catches up by anti-entropy.
  if (kind !== 'available' && !member.groups.has(number))
    return reconciler.damaged.add(replica, 'the log holds nothing of it')
  reconciler.busy.add(number)
  return open(reconciler, replica)
}

/** Lets a later start notice a lost list of hosted replicas. Call it only once that list is durable. */
function noteHosting({ identity }: SpacesContext['member']): void {
  if (identity.current.hasHostedReplicas !== true) identity.change({ hasHostedReplicas: true }, () => undefined)
}

/** Deletes a local replica of an available space that the catalogue no longer lists, once its writes are replicated. */
function handOver(reconciler: ReconcilerState, replica: HostedReplica, space: SpaceRecord): void {
  const { available, member } = reconciler.context
  if (member.identity.current.handsOverUnlisted !== true) return deleteReplica(reconciler, replica)
  const copy = available.replicationStateOf(replica.space)
  if (copy !== undefined)
    return isHandedOver(space, copy) ? deleteReplica(reconciler, replica) : reconcileLater(reconciler)
  reconciler.busy.add(replica.space)
  return available.open(space, () => done(reconciler, replica.space))
}

/** Adopts the local data of an available space under a new replica id. */
function adopt(reconciler: ReconcilerState, replica: AssignedReplica): void {
  const { available } = reconciler.context
  const { number } = replica.space
  reconciler.busy.add(number)
  const persist = (): void => persistReplica(reconciler, replica, () => serveAvailable(reconciler, replica))
  if (available.isOpen(number)) persist()
  else available.open(replica.space, persist)
}

function startReplica(reconciler: ReconcilerState, replica: AssignedReplica): void {
  const { groups } = reconciler.context.member
  const { number } = replica.space
  reconciler.busy.add(number)
  const start = (): void =>
    open(reconciler, replica, (startReplica) => persistReplica(reconciler, replica, startReplica))
  // Before creating the replica, erase any leftovers of a creation or deletion that a crash interrupted.
  if (groups.has(number)) groups.erase(number, spaceId(number), start)
  else start()
}

/**
 * Records the replica on disk before it takes part in replication. Otherwise a crash would recreate it empty, losing
 * votes, acknowledged writes or data that peers have deleted. Retries on a full disk, as the group is already in the
 * WAL and cannot be created twice.
 */
function persistReplica(reconciler: ReconcilerState, replica: AssignedReplica, then: () => void): void {
  const { groups, world, tasks } = reconciler.context.member
  reconciler.hostedReplicas.put({ space: replica.space.number, copy: replica.copy, isLeaving: false }, (saved) => {
    if (reconciler.isClosed) return groups.close(replica.space.number)
    tasks.record('save-replica-list', saved)
    if (saved.ok) noteHosting(reconciler.context.member)
    if (saved.ok) return then()
    world.clock.setTimer(RETRY_MS, () => {
      if (!reconciler.isClosed) persistReplica(reconciler, replica, then)
    })
  })
}

/** Opens a local replica. A new one takes no part in replication until its `beforeStart` hook calls `start`. */
function open(reconciler: ReconcilerState, replica: AssignedReplica, beforeStart?: (start: () => void) => void): void {
  if (reconciler.isClosed) return
  const { member, home, available } = reconciler.context
  const { number, name, kind } = replica.space
  if (kind === 'available') return available.open(replica.space, () => serveAvailable(reconciler, replica), beforeStart)
  const environment = Object.assign(reconciler.locals.environmentOf(replica.space), beforeStart && { beforeStart })
  member.groups.open(spaceGroupOptions(member, home, replica), environment, (result: Result<Replica>) => {
    if (reconciler.isClosed) return member.groups.close(number)
    if (result.ok) return serve(reconciler, replica, () => reconciler.locals.serve(replica, result.value))
    const { code, message } = result.error
    member.world.diagnostics.log('error', 'copy-not-opened', { space: name, code, message })
    const isDamaged = code === 'log-damaged' || code === 'engine-damaged'
    if (isDamaged && beforeStart === undefined) reconciler.damaged.add(replica, message)
    return retryLater(reconciler, number)
  })
}

function serveAvailable(reconciler: ReconcilerState, replica: AssignedReplica): void {
  const { available, served } = reconciler.context
  serve(reconciler, replica, () => {
    available.serve(replica.space.number)
    served.changed()
  })
}

function serve(reconciler: ReconcilerState, { space, copy }: AssignedReplica, startReplica: () => void): void {
  reconciler.busy.delete(space.number)
  startReplica()
  reconciler.context.member.world.diagnostics.log('info', 'copy-serves', { space: space.name, copy })
  reconcile(reconciler)
}

function deleteReplica(reconciler: ReconcilerState, replica: HostedReplica): void {
  const { context, hostedReplicas, busy, locals } = reconciler
  const { groups, world, tasks } = context.member
  const { space } = replica
  busy.add(space)
  reconciler.damaged.delete(space)
  if (context.available.isOpen(space)) {
    context.available.close(space)
    context.served.changed()
  }
  locals.end(space)
  groups.close(space)
  world.diagnostics.log('info', 'copy-leaves', { space, copy: replica.copy })
  hostedReplicas.put({ ...replica, isLeaving: true }, (saved) => {
    tasks.record('save-replica-list', saved)
    if (!saved.ok || reconciler.isClosed) return retryLater(reconciler, space)
    return groups.erase(space, spaceId(space), () => hostedReplicas.remove(space, () => done(reconciler, space)))
  })
}

function retryLater(reconciler: ReconcilerState, space: GroupId): void {
  reconciler.busy.delete(space)
  if (!reconciler.isClosed) reconcileLater(reconciler)
}

function done(reconciler: ReconcilerState, space: GroupId): void {
  reconciler.busy.delete(space)
  reconcile(reconciler)
}
