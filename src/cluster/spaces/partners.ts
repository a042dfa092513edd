/** Keeps a data server linked to its partners: the servers with which it shares a space. */
import type { MemberId } from '../../platform/base/index.ts'
import { ok } from '../../platform/base/index.ts'
import type { Task } from '../../platform/tasks/index.ts'
import { UNTIL_WOKEN } from '../../platform/tasks/index.ts'
import { spaceNumbered, spacesOn } from '../../replication/replica/index.ts'
import type { HostedReplicas } from '../member/index.ts'
import type { SpacesContext } from './context.ts'
import type { Reports } from './reports.ts'

/** Starts the task. Wake it after each change of the catalogue. */
export function followPartners(
  { member, home }: SpacesContext,
  held: Pick<HostedReplicas, 'list'>,
  reports: Pick<Reports, 'look'>,
): Task {
  const { self, directory, tasks, settings } = member
  const partners = (): ReadonlySet<MemberId> => {
    // A replica that the catalogue no longer lists may still have writes to hand over.
    const stored = held.list.flatMap(({ space }) => spaceNumbered(home.spaces(), space) ?? [])
    const shared = [...spacesOn(home.spaces(), self), ...stored]
    return new Set(shared.flatMap(({ copies }) => copies.map(({ server }) => server)))
  }
  return tasks.begin({
    name: 'follow-partners',
    everyMs: settings.electionTimeoutMs,
    step(ended) {
      if (member.dataServer === undefined) return ended(ok(), UNTIL_WOKEN)
      directory.setPartners(partners())
      reports.look()
      return ended()
    },
  })
}
