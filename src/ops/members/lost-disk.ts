/** Gives up a member's disk. That cannot be undone, so it comes after every step that may be refused. */
import type { Client, SpaceInfo } from '../../client/index.ts'
import { refuse, SkeinError } from '../../platform/base/index.ts'

type Added = Pick<Awaited<ReturnType<Client['memberAdd']>>, 'member' | 'members'>

/** Called for each available space that has lost its only complete replica. */
type OnEmptied = (space: string) => void

/** Declares the disk of a member lost that is about to be removed. */
export async function declareLostForRemoval(client: Client, lost: bigint, onEmptied: OnEmptied): Promise<void> {
  const { members } = await client.memberList({ linearizable: true })
  // Before the feature level `replacedMembers`, the leader removes no member whose predecessor is still leaving.
  const { replaces, isData } = members.find(({ id }) => id === lost) ?? {}
  const predecessor = members.find(({ id, leaves }) => id === replaces && leaves === true)
  if (predecessor !== undefined && isData !== true)
    refuse(
      'config-change-refused',
      `member ${predecessor.id.toString(16)} has to leave first, because ${lost.toString(16)} has replaced it`,
      `Remove it: skein member remove ${predecessor.id.toString(16)}`,
    )
  await client.spaces.checkDiskLost(lost)
  const blocked = (await client.spaces.list()).find((space) => needsForQuorum(space, lost))
  if (blocked !== undefined)
    refuse(
      'invalid-request',
      `member ${lost.toString(16)} cannot be removed: the space ${blocked.name} has no quorum without it, so its replica cannot move`,
      'Start that server. Otherwise save what is left with skein backup create DIR --serializable, and run skein space delete first.',
    )
  await declareLost(client, lost, onEmptied)
}

function needsForQuorum({ kind, leader, replicas }: SpaceInfo, server: bigint): boolean {
  const hasOtherLeader = leader !== undefined && leader !== server
  if (kind === 'available' || hasOtherLeader) return false
  const voters = replicas.filter(({ state }) => state !== 'joining')
  const reachable = voters.filter(({ memberId, isAway }) => memberId !== server && isAway !== true)
  return voters.some(({ memberId }) => memberId === server) && 2 * reachable.length <= voters.length
}

/** Adds a member at `peerUrl` in the place of one whose disk is lost. Resumes an interrupted replacement. */
export async function replaceLostMember(
  client: Client,
  lost: bigint,
  peerUrl: string,
  onEmptied: OnEmptied,
): Promise<Added> {
  await client.spaces.checkDiskLost(lost)
  const { members } = await client.memberList({ linearizable: true })
  const earlier = members.find(({ replaces, peerUrls }) => replaces === lost && peerUrls.includes(peerUrl))
  const added = earlier ? { member: earlier, members } : await client.memberAdd({ peerUrls: [peerUrl], replaces: lost })
  try {
    await declareLost(client, lost, onEmptied)
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    // A replaced member that holds nothing leaves by itself.
    if (error.code === 'member-not-found') return added
    // The server has returned since the check.
    const isRefused = error.code === 'invalid-request'
    if (isRefused && earlier === undefined && added.member !== undefined) await client.memberRemove(added.member.id)
    throw error
  }
  return added
}

async function declareLost(client: Client, lost: bigint, onEmptied: OnEmptied): Promise<void> {
  const spaces = await client.spaces.list()
  await client.spaces.drain(lost, { diskLost: true })
  for (const { name, kind, replicas } of spaces) {
    const hasOtherReplica = replicas.some(({ memberId, state }) => memberId !== lost && state !== 'joining')
    if (kind === 'available' && !hasOtherReplica) onEmptied(name)
  }
}
