/**
 * Reconciles the local replicas with the catalogue: creates those listed for this server and deletes the rest.
 *
 * Existing replicas open at once, so spaces work while the home group has no quorum. Creation and deletion wait for a
 * linearizable read of the catalogue: a stale one could list a deleted replica, which must never vote again, or omit
 * one that holds acknowledged writes.
 *
 * An unlisted replica of an available space may have unreplicated writes. It stays open, without serving clients, until
 * its peers have them.
 */
import type { GroupId, Result } from '../../platform/base/index.ts'
import { spaceId } from '../../platform/base/index.ts'
import type { Replica } from '../../replication/replica/index.ts'
import type { ServedCopy, SpaceRecord } from '../../protocol/wire/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import { isHandedOver } from './available-moves.ts'
import type { HeldCopies, HeldCopy, Requests } from '../member/index.ts'
import type { SpaceKeeping } from './keeping.ts'
import type { LocalCopies, LocalCopiesContext } from './serving.ts'
import { createLocalCopies } from './serving.ts'
import type { WantedCopy } from './group-options.ts'
import { spaceGroupOptions } from './group-options.ts'

/** Retry delay after failing to confirm the catalogue or open a replica. */
const RETRY_MS = 500

export interface Copies {
  /** Reconciles with the catalogue. Call it at startup and after each catalogue change. */
  look(): void
  /** The API of the local replica, if it is serving. */
  get(space: GroupId): Requests | undefined
  /** The serving local replicas, as announced to peers. */
  served(): readonly ServedCopy[]
  close(): void
}

export type CopiesContext = LocalCopiesContext & { readonly held: HeldCopies }

type Follower = CopiesContext & {
  readonly locals: LocalCopies
  /** Replicas being opened or deleted. */
  readonly busy: Set<GroupId>
  isConfirming: boolean
  isClosed: boolean
  retry: Timer | undefined
}

export function createCopies(context: CopiesContext): Copies {
  const locals = createLocalCopies(context)
  const follower: Follower = {
    ...context,
    locals,
    busy: new Set(),
    isConfirming: false,
    isClosed: false,
    retry: undefined,
  }
  return {
    look: () => look(follower),
    get: locals.get,
    served: locals.served,
    close() {
      follower.isClosed = true
      follower.retry?.cancel()
      locals.close()
    },
  }
}

/** The replicas that the catalogue assigns to this server. */
function wantedHere({ home, member }: SpaceKeeping): ReadonlyMap<GroupId, WantedCopy> {
  const wanted = new Map<GroupId, WantedCopy>()
  for (const space of home.spaces()) {
    const copy = space.copies.findLast(({ server }) => server === member.self)?.id
    if (copy !== undefined) wanted.set(space.number, { space, copy })
  }
  return wanted
}

/** Whether the space has no local replica that is open, opening or being deleted. */
function isFree({ busy, locals, keeping }: Follower, space: GroupId): boolean {
  return !busy.has(space) && !locals.has(space) && !keeping.available.isOpen(space)
}

/** Whether this server has no replica of the space, open or on disk. */
function isNew(follower: Follower, space: GroupId): boolean {
  return isFree(follower, space) && !follower.held.list.some((one) => one.space === space)
}

function look(follower: Follower): void {
  if (follower.isClosed) return
  const { keeping, held, busy, locals } = follower
  const wanted = wantedHere(keeping)
  let isDifferent = false
  for (const { space, copy, isLeaving } of held.list) {
    const now = wanted.get(space)
    if (isLeaving || now?.copy !== copy) isDifferent ||= !busy.has(space)
    else if (isFree(follower, space)) goOn(follower, now)
  }
  for (const space of wanted.keys()) isDifferent ||= isNew(follower, space)
  if (isDifferent) confirm(follower)
  locals.look()
  keeping.available.look()
}

function lookLater(follower: Follower): void {
  follower.retry ??= follower.keeping.member.world.clock.setTimer(RETRY_MS, () => {
    follower.retry = undefined
    look(follower)
  })
}

function confirm(follower: Follower): void {
  if (follower.isConfirming) return
  const { home, member } = follower.keeping
  follower.isConfirming = true
  home.linearizable(member.world.clock.monotonicMs() + member.settings.requestTimeoutMs, ({ ok }) => {
    follower.isConfirming = false
    if (follower.isClosed) return
    if (ok) settle(follower)
    else lookLater(follower)
  })
}

/** Creates and deletes replicas. Must run in the turn of the linearizable read, before the catalogue can change. */
function settle(follower: Follower): void {
  const { keeping, held, busy } = follower
  const wanted = wantedHere(keeping)
  for (const one of held.list) {
    const now = wanted.get(one.space)
    if (busy.has(one.space) || (!one.isLeaving && now?.copy === one.copy)) continue
    const space = one.isLeaving ? undefined : keeping.home.spaces().find(({ number }) => number === one.space)
    if (space?.kind !== 'available') leave(follower, one)
    else if (now === undefined) handOver(follower, one, space)
    else goOnAs(follower, now)
  }
  for (const one of wanted.values()) if (isNew(follower, one.space.number)) begin(follower, one)
}

/** Reopens a replica created by an earlier incarnation. */
function goOn(follower: Follower, one: WantedCopy): void {
  const { groups, world } = follower.keeping.member
  const { number, name } = one.space
  follower.busy.add(number)
  if (groups.has(number)) return open(follower, one)
  // The space stays in `busy`, so the replica is never recreated empty, which would lose acknowledged writes.
  const message = `the log holds nothing of this server's copy of space ${name}: its files are missing`
  return world.diagnostics.log('error', 'copy-lost', { space: name, message })
}

/** Deletes an unlisted replica of an available space once its writes are replicated. */
function handOver(follower: Follower, one: HeldCopy, space: SpaceRecord): void {
  const { available } = follower.keeping
  const copy = available.comparedWithOthers(one.space)
  if (copy !== undefined) return isHandedOver(space, copy) ? leave(follower, one) : lookLater(follower)
  follower.busy.add(one.space)
  return available.open(space, () => done(follower, one.space))
}

/** Adopts the local data of an available space under a new replica id. */
function goOnAs(follower: Follower, one: WantedCopy): void {
  const { available } = follower.keeping
  const { number } = one.space
  follower.busy.add(number)
  const keep = (): void => note(follower, one, () => serveAvailable(follower, one))
  if (available.isOpen(number)) keep()
  else available.open(one.space, keep)
}

function begin(follower: Follower, one: WantedCopy): void {
  const { groups } = follower.keeping.member
  const { number } = one.space
  follower.busy.add(number)
  const start = (): void => open(follower, one, (begin) => note(follower, one, begin))
  // Erase leftovers of a creation or deletion that a crash interrupted.
  if (groups.has(number)) groups.erase(number, spaceId(number), start)
  else start()
}

/**
 * Records the replica on disk before it takes part in replication. Otherwise a crash would recreate it empty, losing
 * votes, acknowledged writes or data that peers have deleted. Retries on a full disk, as the group is already in the
 * WAL and cannot be created twice.
 */
function note(follower: Follower, one: WantedCopy, then: () => void): void {
  const { groups, world } = follower.keeping.member
  follower.held.put({ space: one.space.number, copy: one.copy, isLeaving: false }, (saved) => {
    if (follower.isClosed) return groups.close(one.space.number)
    if (saved.ok) return then()
    world.clock.setTimer(RETRY_MS, () => {
      if (!follower.isClosed) note(follower, one, then)
    })
  })
}

/** Opens a replica. A new one stays passive until `beforeStart` calls `start`. */
function open(follower: Follower, one: WantedCopy, beforeStart?: (start: () => void) => void): void {
  if (follower.isClosed) return
  const { member, home, available } = follower.keeping
  const { number, name, kind } = one.space
  if (kind === 'available') return available.open(one.space, () => serveAvailable(follower, one), beforeStart)
  const environment = Object.assign(follower.locals.environmentOf(one.space), beforeStart && { beforeStart })
  member.groups.open(spaceGroupOptions(member, home, one), environment, (result: Result<Replica>) => {
    if (follower.isClosed) return member.groups.close(number)
    if (result.ok) return serve(follower, one, () => follower.locals.serve(one, result.value))
    const { code, message } = result.error
    member.world.diagnostics.log('error', 'copy-not-opened', { space: name, code, message })
    return giveUp(follower, number)
  })
}

function serveAvailable(follower: Follower, one: WantedCopy): void {
  const { available, served } = follower.keeping
  serve(follower, one, () => {
    available.serve(one.space.number)
    served.changed()
  })
}

function serve(follower: Follower, { space, copy }: WantedCopy, begin: () => void): void {
  follower.busy.delete(space.number)
  begin()
  follower.keeping.member.world.diagnostics.log('info', 'copy-serves', { space: space.name, copy })
  look(follower)
}

/** Closes and deletes a replica. */
function leave(follower: Follower, one: HeldCopy): void {
  const { keeping, held, busy, locals } = follower
  const { groups, world, past } = keeping.member
  const { space } = one
  busy.add(space)
  if (keeping.available.isOpen(space)) {
    keeping.available.close(space)
    past.tellOfSpace(space, { type: 'leaves' })
    keeping.served.changed()
  }
  locals.end(space)
  groups.close(space)
  world.diagnostics.log('info', 'copy-leaves', { space, copy: one.copy })
  held.put({ ...one, isLeaving: true }, (saved) => {
    if (!saved.ok || follower.isClosed) return giveUp(follower, space)
    return groups.erase(space, spaceId(space), () => held.remove(space, () => done(follower, space)))
  })
}

function giveUp(follower: Follower, space: GroupId): void {
  follower.busy.delete(space)
  if (!follower.isClosed) lookLater(follower)
}

function done(follower: Follower, space: GroupId): void {
  follower.busy.delete(space)
  look(follower)
}
