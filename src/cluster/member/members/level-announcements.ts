/**
 * Spreads the cluster feature level along the links. A data server may have been downgraded since it published its level,
 * and a partner with old metadata could otherwise relay a newer log entry to it. So a server that learns of a level
 * closes its links to older servers, and announces the level on the others ahead of any later frame.
 *
 * Only an applied level is announced, because one that is merely in a log may be overwritten.
 */
import { groupId, MAX_SUPPORTED_LEVEL, ok, type MemberId } from '../../../platform/base/index.ts'
import type { Membership } from '../../../replication/replica/index.ts'
import type { Lane, Links } from '../../../replication/transport/index.ts'
import { encodePeerFrame } from '../../../protocol/wire/index.ts'
import { UNTIL_WOKEN, type Tasks } from '../../../platform/tasks/index.ts'
import type { Levels } from './feature-levels.ts'
import type { IdentityStore } from './identity-store.ts'

/** Stands for the announcements in `Levels.ofGroup`, so that neither old metadata nor a new replica lowers the level. */
const NO_GROUP = groupId(0)
const RESEND_MS = 10

export interface LevelAnnouncements {
  /** Call with each applied membership. */
  onMembers(membership: Membership): void
  onAnnouncement(level: number): void
  onUp(peer: MemberId, lane: Lane): void
}

type LevelAnnouncementsContext = {
  readonly links: Pick<Links, 'send' | 'stats'>
  readonly identity: Pick<IdentityStore, 'current' | 'change'>
  readonly levels: Pick<Levels, 'ofGroup'>
  readonly tasks: Tasks
}

export function createLevelAnnouncements(context: LevelAnnouncementsContext): LevelAnnouncements {
  const { links, identity, levels, tasks } = context
  const appliedLevel = (): number => identity.current.appliedLevel ?? 0
  if (appliedLevel() > 0) levels.ofGroup(NO_GROUP).inForce(appliedLevel())

  // Urgent, because no later frame may overtake it.
  const announce = (peer: MemberId, lane: Lane): boolean =>
    links.send(peer, lane, encodePeerFrame({ type: 'level', level: appliedLevel() }), { isUrgent: true }) !== 'full'
  const announceToAll = (): boolean => links.stats().filter(({ peer, lane }) => !announce(peer, lane)).length === 0
  const resendUntilSent = (): void => {
    const resending = tasks.begin({
      name: 'announce-level',
      everyMs: UNTIL_WOKEN,
      step: (ended) => (announceToAll() ? resending.end() : ended(ok(), RESEND_MS)),
    })
    resending.wake()
  }

  const adoptLevel = (level: number): void => {
    // A peer closes its links to servers that do not support a level before it announces it.
    if (level <= appliedLevel() || level > MAX_SUPPORTED_LEVEL) return
    identity.change({ appliedLevel: level }, () => undefined)
    levels.ofGroup(NO_GROUP).inForce(level)
    if (!announceToAll()) resendUntilSent()
  }

  return {
    onMembers({ level, members }) {
      // Without data servers, every member has the home group's log.
      const hasDataServers = (): boolean =>
        identity.current.isData === true || members.some(({ kind }) => kind !== undefined)
      if (level > appliedLevel() && hasDataServers()) adoptLevel(level)
    },
    onAnnouncement: adoptLevel,
    onUp(peer, lane) {
      if (appliedLevel() > 0) announce(peer, lane)
    },
  }
}
