/**
 * Chooses the servers that this one dials if links are sparse: its partners, with which it shares a space, and on a data
 * server one home server. The leader also dials the members that no home server feeds, because all home servers that
 * such a member knows may have been replaced.
 */
import { ok, type MemberId } from '../../platform/base/index.ts'
import { UNTIL_WOKEN, type Task } from '../../platform/tasks/index.ts'
import { spaceNumbered, spacesOn } from '../../replication/replica/index.ts'
import type { HostedReplicas } from '../member/index.ts'
import type { SpacesContext } from './context.ts'
import type { Reporter } from './reporter.ts'

/** Starts the task. Wake it after each change of the members or the catalogue, and when a home server's link closes. */
export function followPartners(
  context: SpacesContext,
  hostedReplicas: Pick<HostedReplicas, 'list'>,
  reporter: Pick<Reporter, 'reportIfLinksChanged'>,
): Task {
  const { member, home } = context
  const { self, directory, tasks, settings } = member
  const feeders = createFeederChoice(context)
  const partners = (): readonly MemberId[] => {
    // A replica that the catalogue no longer lists may still have writes to hand over.
    const stored = hostedReplicas.list.flatMap(({ space }) => spaceNumbered(home.spaces(), space) ?? [])
    const shared = [...spacesOn(home.spaces(), self), ...stored]
    return shared.flatMap(({ copies }) => copies.map(({ server }) => server))
  }
  const unfedServers = (): readonly MemberId[] =>
    home.status().role === 'leader'
      ? Array.from(home.marks()).flatMap(([id, mark]) => (mark === 'full' ? [] : [id]))
      : []
  return tasks.begin({
    name: 'follow-partners',
    everyMs: settings.electionTimeoutMs,
    step(ended) {
      if (!directory.hasDataServers()) return ended(ok(), UNTIL_WOKEN)
      directory.setNeeded([...partners(), ...(directory.roleOf(self) === 'data' ? feeders() : unfedServers())])
      reporter.reportIfLinksChanged()
      return ended()
    },
  })
}

/**
 * Returns the home servers that a data server needs: the one that feeds it, or else one more for each election timeout
 * without a leader. A plain election thus makes few data servers dial.
 */
function createFeederChoice({ member, served }: SpacesContext): () => readonly MemberId[] {
  const { world, self, directory, links, settings } = member
  let lastSource: MemberId | undefined
  let fedMs = world.clock.monotonicMs()
  const rank = (id: MemberId): number =>
    (directory.roleOf(id) === 'voter' ? 0 : 2) + (served.siteOf(id).zone === settings.site.zone ? 0 : 1)
  return () => {
    const source = member.dataServer?.source()
    const nowMs = world.clock.monotonicMs()
    if (source !== undefined) [lastSource, fedMs] = [source, nowMs]
    const isLinked = lastSource !== undefined && links.isUp(lastSource, 'control')
    const extraCount = Math.floor((nowMs - fedMs) / settings.electionTimeoutMs) + (isLinked ? 0 : 1)
    // Mixing in this server's id spreads the data servers over the home servers.
    const others = extraCount === 0 ? [] : directory.homeServers().filter((id) => id !== lastSource)
    others.sort((a, b) => rank(a) - rank(b) || ((a ^ self) < (b ^ self) ? -1 : 1))
    return [...(lastSource === undefined ? [] : [lastSource]), ...others.slice(0, extraCount)]
  }
}
