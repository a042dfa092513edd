/** Diagnoses a stalled `skein member drain`. */
import type { Client, SpaceInfo } from '../../client/index.ts'
import { OBJECT_METADATA_SPACE } from '../../protocol/wire/index.ts'
import { describeFullDisks } from '../data/bucket-check.ts'
import { commandName } from '../command-name.ts'
import { allServersIn } from '../../ops/members/index.ts'

const isObjectMetadataSpace = ({ name }: SpaceInfo): boolean => name === OBJECT_METADATA_SPACE

/** Explains in one sentence why a drain is stalled. `left` are the spaces that still have a replica on the server. */
export async function explainStall(
  client: Client,
  server: string,
  { spaces, left }: { readonly spaces: readonly SpaceInfo[]; readonly left: readonly SpaceInfo[] },
): Promise<string> {
  const members = allServersIn(spaces).filter(({ name }) => name !== server)
  const unreachable = members.filter(({ isAway }) => isAway === true).map(({ name }) => name)
  const leaderless = left.find(({ kind, leader }) => kind !== 'available' && leader === undefined)
  const reasons = [
    ...(leaderless === undefined ? [] : [`${leaderless.name} has no leader, and cannot move without a quorum`]),
    ...(unreachable.length > 0 ? [`${unreachable.join(', ')} ${unreachable.length === 1 ? 'is' : 'are'} away`] : []),
    ...members.flatMap(({ name, isFull }) => (isFull === true ? [`the disk of ${name} is full`] : [])),
    ...(left.some(isObjectMetadataSpace) ? await fullDiskReasons(client, members) : []),
  ]
  const unknown = left.some(isObjectMetadataSpace)
    ? 'objects are still being copied, or no other server has free space for them'
    : `see ${commandName()} doctor`
  return `Nothing has left ${server} for a while: ${reasons.length === 0 ? unknown : reasons.join('; ')}.`
}

/** Returns a warning if objects are now under-replicated because the other servers lack capacity. */
export async function underReplicationWarning(
  client: Client,
  spaces: readonly SpaceInfo[],
): Promise<string | undefined> {
  const members = allServersIn(spaces)
  if (!spaces.some(isObjectMetadataSpace)) return undefined
  const check = await client.buckets.check().catch(() => undefined)
  if (check === undefined)
    return `Could not verify that all objects are fully replicated. See ${commandName()} bucket verify.`
  if (check.missing === 0) return undefined
  const [reason] = await fullDiskReasons(client, members)
  return `Some objects are now under-replicated${reason === undefined ? '' : `: ${reason}`}. See ${commandName()} bucket verify.`
}

async function fullDiskReasons(client: Client, members: SpaceInfo['replicas']): Promise<readonly string[]> {
  const check = await client.buckets.check().catch(() => undefined)
  const full = check?.servers.filter(({ isFull }) => isFull).map(({ memberId }) => memberId) ?? []
  const names = members.filter(({ memberId }) => full.includes(memberId)).map(({ name }) => name)
  return names.length === 0 ? [] : [describeFullDisks(names)]
}
