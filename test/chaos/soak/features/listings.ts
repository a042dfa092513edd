/** Looks up the cluster's members and spaces. */
import type { Client, Member, SpaceInfo } from '../../../../src/client/index.ts'
import { serverName } from '../../../../src/lab/real/command-lines.ts'
import { refuse } from '../../../../src/platform/base/index.ts'
import { retry } from '../cluster.ts'

/** The spaces that the cluster places, with the object metadata, which only the listing of `drain` has. */
export const listSpaces = async (root: Client): Promise<readonly SpaceInfo[]> =>
  (await root.spaces.drain()).spaces.filter(({ name }) => name !== 'default')

export async function memberOf(root: Client, server: number): Promise<Member> {
  return retry(async () => {
    const { members } = await root.memberList({ linearizable: true })
    const member = members.find(({ name, leaves }) => name === serverName(server) && leaves !== true)
    return member ?? refuse('member-not-found', `${serverName(server)} is not a member`)
  })
}
