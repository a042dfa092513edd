/** Finds the member that a command line names. */
import type { Client } from '../../client/index.ts'
import { addressOfUrl } from '../../platform/world/index.ts'
import type { Member } from '../../protocol/etcd/index.ts'
import { refuse, usage } from '../exit.ts'

/** Finds the member that a command will change. In a stale list, its name may be missing or mean its predecessor. */
export async function findMember(client: Client, word: string): Promise<Member> {
  const { members } = await client.memberList({ linearizable: true })
  return selectMember(members, word)
}

/**
 * Selects a member by name, id or address. If a leaving member and its replacement share a name or address, the
 * replacement wins, and the leaving one must be given by id.
 */
export function selectMember(members: readonly Member[], word: string): Member {
  const id = /^(?:0x)?([0-9a-f]{1,16})$/i.exec(word)?.[1]
  const matches = members.filter(
    (member) =>
      (word !== '' && member.name.toLowerCase() === word.toLowerCase()) ||
      (id !== undefined && member.id === BigInt(`0x${id}`)) ||
      member.peerUrls.some((url) => addressOfUrl(url) === word),
  )
  const notLeaving = matches.filter(({ leaves }) => leaves !== true)
  const found = notLeaving.length > 0 ? notLeaving : matches
  const [only] = found
  if (only === undefined)
    refuse(
      'member-not-found',
      `there is no member ${JSON.stringify(word)}; the members are ${members.map(memberName).join(', ')}`,
    )
  if (found.length > 1)
    usage(
      `several members are called ${word}: use one of their ids, ${found.map((member) => member.id.toString(16)).join(', ')}`,
    )
  return only
}

/** Returns the name of a member. A member that has not started has no name yet, so its id and address are used. */
export function memberName({ name, id, peerUrls }: Member): string {
  return name === '' ? `${id.toString(16)} at ${peerUrls.map(addressOfUrl).join(', ')}` : name
}
