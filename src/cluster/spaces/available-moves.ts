/**
 * Carries out the moves of copies of available spaces, which the catalogue asks for. Nobody leads such a space, so each
 * server does what its own copy needs:
 *
 * - A copy that joins stays as soon as it has everything that another copy had.
 * - A copy that leaves takes no more writes, and goes once copies that stay have confirmed everything that it has.
 *
 * A server that is to give its copy away and cannot be reached goes on taking writes, because nobody can tell it. So
 * the copy stays in the list until the server is back, or until a person says that its disk is lost (lost-copies.ts). A
 * copy that vanished from the list all the same stays on its server until the others have its writes (`isHandedOver`).
 */
import type { MemberId } from '../../platform/base/index.ts'
import { ok } from '../../platform/base/index.ts'
import { stays } from '../placement/index.ts'
import type { SpaceCopy, SpaceRecord } from '../../protocol/wire/index.ts'
import { encodeSpaceChange } from '../../protocol/wire/index.ts'
import type { EndStep, Task } from '../../platform/tasks/index.ts'
import { UNTIL_WOKEN } from '../../platform/tasks/index.ts'
import type { ComparedCopy } from './available.ts'
import { withoutLost } from './lost-copies.ts'
import type { SpaceKeeping } from './keeping.ts'

/**
 * Returns the copies that the space has after the next step, as far as this server can tell. Returns undefined if there
 * is no step to take now.
 */
export function nextCopies(
  { copies }: Pick<SpaceRecord, 'copies'>,
  self: MemberId,
  here: Omit<ComparedCopy, 'askAgain'> | undefined,
): readonly SpaceCopy[] | undefined {
  const own = copies.findLast(({ server }) => server === self)
  const others = copies.filter((copy) => copy !== own)
  if (own?.state === 'joining' && others.some(({ server, state }) => state !== 'joining' && here?.hasAllOf(server)))
    return stays(copies, own)
  if (own?.state === 'leaving' && here?.canGo(staying(others))) return others
  return undefined
}

const staying = (copies: readonly SpaceCopy[]): readonly MemberId[] =>
  copies.flatMap(({ server, state }) => (state === 'stays' ? [server] : []))

/**
 * Returns whether the listed copies have everything of a copy that has vanished from the list. If they do not, it makes
 * them ask for it.
 */
export function isHandedOver({ copies }: Pick<SpaceRecord, 'copies'>, here: ComparedCopy): boolean {
  if (here.canGo(staying(copies))) return true
  // The others may have forgotten the copy when it vanished from the list.
  here.askAgain()
  return false
}

/** Wake the task after each change of the catalogue. */
export function moveAvailableCopies({ member, home, available }: SpaceKeeping): Task {
  const { world, self, tasks } = member
  const { electionTimeoutMs } = member.settings

  /** Older versions let servers leave the cluster whose copies were still in the list. */
  const isGone = ({ server }: SpaceCopy): boolean => !home.status().membership.members.some(({ id }) => id === server)

  const step = (ended: EndStep): void => {
    const moving = home
      .spaces()
      .filter(({ kind, copies }) => kind === 'available' && copies.some(({ state }) => state !== 'stays'))
    if (moving.length === 0) return ended(ok(), UNTIL_WOKEN)
    for (const space of moving) {
      const next =
        nextCopies(space, self, available.comparedWithOthers(space.number)) ??
        (home.status().role === 'leader' ? withoutLost(space, isGone) : undefined)
      if (next !== undefined) return propose(space, next, ended)
    }
    return ended()
  }

  const propose = (space: SpaceRecord, copies: readonly SpaceCopy[], ended: EndStep): void => {
    const { number, version, wanted, name } = space
    const bytes = encodeSpaceChange({ type: 'place', number, version, wanted, copies })
    const deadlineMs = world.clock.monotonicMs() + 2 * electionTimeoutMs
    home.propose({ kind: 'space', bytes, session: undefined, deadlineMs }, (result) => {
      if (result.ok) world.diagnostics.log('info', 'copy-moved', { space: name, copies: copies.length })
      ended(result)
    })
  }

  return tasks.begin({
    name: 'move-available-copies',
    everyMs: electionTimeoutMs / 4,
    pauses: { firstMs: electionTimeoutMs / 4, longestMs: electionTimeoutMs },
    step,
  })
}
