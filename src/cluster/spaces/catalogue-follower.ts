/**
 * Makes the copies of spaces on this server what the catalogue says: begins those that it names here, and deletes those
 * that it does not name any more.
 *
 * A copy that this server has begun earlier is opened at once, so that spaces work while the home group has no
 * majority. Beginning and deleting wait until a leader has confirmed that this server's catalogue is the newest. An old
 * one could name a copy that was deleted since, which must not vote again, or lack one that holds acknowledged writes.
 *
 * The copy of an available space may have taken writes alone after it had vanished from the catalogue. So it stays
 * open, without serving clients, until the other copies have everything that it has.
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

/** The pause before the catalogue is confirmed again, or a copy opened again, after a failure. */
const RETRY_MS = 500

export interface Copies {
  /** Begins what has to be done for the catalogue. Call it when that has changed, or is known for the first time. */
  look(): void
  /** Returns what can be asked of the copy here. Undefined if there is none, or none that serves yet. */
  get(space: GroupId): Requests | undefined
  /** Returns the copies that serve here, for the other servers. */
  served(): readonly ServedCopy[]
  close(): void
}

export type CopiesContext = LocalCopiesContext & { readonly held: HeldCopies }

type Follower = CopiesContext & {
  readonly locals: LocalCopies
  /** Copies that are being opened or deleted. */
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

/** Returns the copies that the catalogue names on this server. */
function wantedHere({ home, member }: SpaceKeeping): ReadonlyMap<GroupId, WantedCopy> {
  const wanted = new Map<GroupId, WantedCopy>()
  for (const space of home.spaces()) {
    const copy = space.copies.findLast(({ server }) => server === member.self)?.id
    if (copy !== undefined) wanted.set(space.number, { space, copy })
  }
  return wanted
}

/** Returns whether nothing is open here for the space, or on its way. */
function isFree({ busy, locals, keeping }: Follower, space: GroupId): boolean {
  return !busy.has(space) && !locals.has(space) && !keeping.available.isOpen(space)
}

/** Returns whether a copy of the space has to begin here. */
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

/**
 * Begins and deletes copies. It must run in the turn in which the catalogue was confirmed, because the catalogue may
 * change afterwards.
 */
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

/** Opens a copy that an earlier run of the server has begun. */
function goOn(follower: Follower, one: WantedCopy): void {
  const { groups, world } = follower.keeping.member
  const { number, name } = one.space
  follower.busy.add(number)
  if (groups.has(number)) return open(follower, one)
  // The space stays in `busy`, so that this copy is never begun again: it would deny what it has acknowledged.
  const message = `the log holds nothing of this server's copy of space ${name}: its files are missing`
  return world.diagnostics.log('error', 'copy-lost', { space: name, message })
}

/**
 * Deletes a copy of an available space that is not wanted here any more, as soon as others have everything that it has.
 */
function handOver(follower: Follower, one: HeldCopy, space: SpaceRecord): void {
  const { available } = follower.keeping
  const copy = available.comparedWithOthers(one.space)
  if (copy !== undefined) return isHandedOver(space, copy) ? leave(follower, one) : lookLater(follower)
  follower.busy.add(one.space)
  return available.open(space, () => done(follower, one.space))
}

/** Begins another copy of an available space in the place of the one here, with everything that the old one has. */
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
  // A crash interrupted the beginning, or another copy's deletion, before anything was promised.
  if (groups.has(number)) groups.erase(number, spaceId(number), start)
  else start()
}

/**
 * Notes on disk that the copy is here, before it takes part in anything. Otherwise it would begin anew after a crash,
 * and deny what it had promised, or lack what others have deleted since. If the disk is full, the copy waits, because
 * its group is in the log by now, and nothing can begin there a second time.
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

/** Opens a copy. One that is new here takes part once `beforeStart` has called `start`. */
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

/** Ends a copy, and deletes it. */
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
