/** `skein bucket verify`: reports under-replicated and lost objects, or what would be lost without given servers. */
import { count as counted, formatSize } from '../../ops/health/index.ts'
import type { BucketCheck, UnreadableObject } from '../../client/index.ts'
import { withClient } from '../client-session.ts'
import { selectMember } from '../cluster/member-lookup.ts'
import { EXIT, usage } from '../exit.ts'
import { commandName } from '../command-name.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { requireBucket } from './require-bucket.ts'

type NameOfMember = (id: bigint) => string

export function checkBucket(bucket: string | undefined, parsed: Parsed, output: Output): Promise<number> {
  const withoutOption = parsed.text('without')
  const words = withoutOption?.split(',').map((word) => word.trim()) ?? []
  if (words.includes('')) usage(`usage: ${commandName()} bucket verify [BUCKET] [--without S1,S2]`)
  return withClient(parsed, async (client) => {
    if (bucket !== undefined) await requireBucket(client, bucket)
    const { members } = await client.memberList()
    const without = words.map((word) => selectMember(members, word).id)
    const nameOf: NameOfMember = (id) => members.find((member) => member.id === id)?.name || id.toString(16)
    const check = await client.buckets.check({ ...(bucket !== undefined && { bucket }), without })
    const isHealthy = without.length > 0 ? !wouldLose(check) : isFullyReplicated(check)
    if (output.json) output.object({ isWell: isHealthy, ...check })
    else for (const line of [...describeCheck(check, without, nameOf), describeScope(check)]) output.print(line)
    return isHealthy ? EXIT.ok : EXIT.refused
  })
}

const isFullyReplicated = ({ files, servers, missing }: BucketCheck): boolean =>
  files.length === 0 &&
  missing === 0 &&
  servers.every(({ isAway, late, unchecked }) => !isAway && late + unchecked === 0)

/** True if the object metadata space has lost its quorum, so that no object can be read. */
const lacksMetadataQuorum = ({ nameCopies, nameCopiesLeft }: BucketCheck): boolean =>
  nameCopies > 0 && nameCopiesLeft * 2 <= nameCopies

const wouldLose = (check: BucketCheck): boolean => check.files.length > 0 || lacksMetadataQuorum(check)

/** Formats the output of `skein bucket verify`: a one-sentence summary, then the affected objects. */
export function describeCheck(check: BucketCheck, without: readonly bigint[], nameOf: NameOfMember): readonly string[] {
  if (without.length > 0) {
    const unchecked = check.servers.filter(
      (server) => !server.isAway && server.unchecked > 0 && !without.includes(server.memberId),
    )
    const unreachable = check.servers.filter((server) => server.isAway && !without.includes(server.memberId))
    return [
      describeWhatIf(check, {
        servers: joinWithAnd(without.map(nameOf)),
        unchecked: names(unchecked, nameOf),
        away: names(unreachable, nameOf),
      }),
      ...check.files.map(lineOf),
      ...moreLine(check),
    ]
  }
  return [present(check, nameOf), ...check.files.map(lineOf), ...moreLine(check)]
}

/** Says what the verdict rests on, which is not the content. */
export function describeScope({ servers }: BucketCheck): string {
  const reached = servers.filter(({ isAway }) => !isAway)
  const replicas = reached.reduce((sum, { parts, unchecked }) => sum + parts - unchecked, 0)
  const scope = `${counted(replicas, 'blob replica')} on ${reached.length} of ${counted(servers.length, 'server')}`
  return `Compared by name and size, at each server’s start and daily: ${scope}. To read their content: ${commandName()} bucket scrub`
}

/** Server names for `skein bucket verify --without`: assumed lost, not yet done verifying their objects, and down. */
type WhatIfServers = { readonly servers: string; readonly unchecked: string; readonly away: string }

function describeWhatIf(check: BucketCheck, { servers, unchecked, away: unreachable }: WhatIfServers): string {
  const { files, nameCopies, nameCopiesLeft } = check
  if (nameCopies > 0 && nameCopiesLeft === 0 && unreachable === '')
    return `Without ${servers} every object would be lost, because no other server has their metadata.`
  const whereText = unreachable === '' ? 'there' : `there or away with ${unreachable}`
  const stops = lacksMetadataQuorum(check)
    ? `Without ${servers} no object could be read, because a quorum of the metadata replicas is ${whereText}`
    : undefined
  if (files.length === 0) return stops === undefined ? `Without ${servers} no object would be lost.` : `${stops}.`
  const content = `the content of ${count(check)}`
  const lostText =
    unchecked === ''
      ? `${content} would be lost`
      : `${content} may be lost, as ${unchecked} did not check all objects yet`
  return stops === undefined ? `Without ${servers} ${lostText}:` : `${stops}, and ${lostText}:`
}

function present(check: BucketCheck, nameOf: NameOfMember): string {
  const { files, servers } = check
  const unreachable = servers.filter(({ isAway }) => isAway)
  const filled = servers.filter(({ isAway, isFull, late }) => !isAway && !isFull && late > 0)
  const unchecked = servers.filter((server) => !server.isAway && server.unchecked > 0)
  const replicas = filled.reduce((sum, { late }) => sum + late, 0)
  const unreadableText = files.length > 0 ? capitalise(`${count(check)} cannot be read completely`) : undefined
  const reasons = [
    ...(unreachable.length > 0
      ? [`${names(unreachable, nameOf)} ${unreachable.length === 1 ? 'is' : 'are'} away`]
      : []),
    ...(filled.length > 0
      ? [`${replicas} ${replicas === 1 ? 'replica is' : 'replicas are'} being rebuilt on ${names(filled, nameOf)}`]
      : []),
    ...(unchecked.length > 0
      ? [`${names(unchecked, nameOf)} still ${unchecked.length === 1 ? 'checks its' : 'check their'} objects`]
      : []),
    ...describeMissingReplicas(check, nameOf),
  ]
  if (unreadableText === undefined && reasons.length === 0) return 'Every object is fully replicated.'
  if (unreadableText === undefined)
    return `Every object can be read, but some are under-replicated: ${joinWithAnd(reasons)}.`
  return reasons.length === 0 ? `${unreadableText}:` : `${unreadableText}, and ${joinWithAnd(reasons)}:`
}

/** Describes missing object replicas that are not being repaired. If full disks are the cause, says how to fix that. */
function describeMissingReplicas({ servers, missing }: BucketCheck, nameOf: NameOfMember): readonly string[] {
  const full = servers.filter(({ isAway, isFull }) => !isAway && isFull)
  const replicas = full.reduce((sum, { late }) => sum + late, missing)
  if (replicas === 0) return []
  const description = `${replicas} ${replicas === 1 ? 'replica is' : 'replicas are'} missing`
  if (full.length === 0) return [description]
  return [`${description} because ${describeFullDisks(full.map(({ memberId }) => nameOf(memberId)))}`]
}

/** Formats the message that the given servers' disks are too full for more objects, with advice. */
export const describeFullDisks = (servers: readonly string[]): string =>
  `the ${servers.length === 1 ? 'disk' : 'disks'} of ${joinWithAnd(servers)} ${
    servers.length === 1 ? 'takes' : 'take'
  } no more objects (free space there, or add a server)`

const capitalise = (text: string): string => text.slice(0, 1).toUpperCase() + text.slice(1)

const names = (servers: BucketCheck['servers'], nameOf: NameOfMember): string =>
  joinWithAnd(servers.map(({ memberId }) => nameOf(memberId)))

const joinWithAnd = (words: readonly string[]): string =>
  words.length < 2 ? words.join('') : `${words.slice(0, -1).join(', ')} and ${words.at(-1)}`

const count = ({ files, hasMore }: BucketCheck): string =>
  hasMore ? `more than ${files.length} objects` : files.length === 1 ? 'one object' : `${files.length} objects`

/** Object keys are untrusted, so terminal control characters are escaped. */
const lineOf = ({ bucket, key, sizeBytes, lostBytes, version }: UnreadableObject): string =>
  `  ${inOneLine(`${bucket}/${key}`)}${version === undefined ? '' : ` (version ${version})`}  ${
    lostBytes === 0 ? formatSize(sizeBytes) : `${formatSize(lostBytes)} of ${formatSize(sizeBytes)} lost`
  }`

const moreLine = ({ hasMore }: BucketCheck): readonly string[] => (hasMore ? ['  and more'] : [])
