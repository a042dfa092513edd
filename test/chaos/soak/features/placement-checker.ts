/** Checks of where replicas and leaders are. Each returns what does not hold in one listing. */
import type { Client, SpaceInfo } from '../../../../src/client/index.ts'

export type ListedSpace = Pick<SpaceInfo, 'name' | 'wanted' | 'replicas' | 'leader' | 'leadZone'>
type Blobs = Pick<Awaited<ReturnType<Client['buckets']['check']>>, 'files' | 'servers' | 'missing'>
type Size = { readonly members: number; readonly wanted: number; readonly draining: readonly string[] }

/** Every space has its replication factor in complete replicas, not counting those of the member `lost`. */
export function checkReplicated(spaces: readonly ListedSpace[], lost?: bigint): readonly string[] {
  return spaces.flatMap(({ name, wanted, replicas }) => {
    const complete = replicas.filter(({ memberId, state }) => memberId !== lost && state !== 'joining').length
    return complete < wanted ? [`under-replicated: ${name} has ${complete} of ${wanted} replicas`] : []
  })
}

/** Every object is readable, and no blob still counts on the member `lost`. */
export function checkBlobsRepaired({ files, servers, missing }: Blobs, lost: bigint): readonly string[] {
  const left = missing + (servers.find(({ memberId }) => memberId === lost)?.parts ?? 0)
  return [
    ...files.map(({ bucket, key }) => `unreadable: ${bucket}/${key}`),
    ...(left > 0 ? [`under-replicated: ${left} replicas of blobs are not rebuilt`] : []),
  ]
}

/** A server that a hook is told to stop has no replica. */
export const checkDrained = (spaces: readonly ListedSpace[], server: string): readonly string[] =>
  spaces
    .filter(({ replicas }) => replicas.some(({ name }) => name === server))
    .map(({ name }) => `stopped-early: ${server} still has a replica of ${name}`)

export const checkSize = ({ members, wanted, draining }: Size, servers: number): readonly string[] =>
  members === servers && wanted === servers && draining.length === 0
    ? []
    : [`size: ${members} members, ${wanted} wanted and ${draining.length} draining, instead of ${servers}`]

export const leaderOf = ({ replicas, leader }: ListedSpace): ListedSpace['replicas'][number] | undefined =>
  replicas.find(({ memberId }) => memberId === leader)

/** The space is led from `zone`, and each of its replicas has a zone of its own. */
export function checkZones(space: ListedSpace, zone: string): readonly string[] {
  const { name, wanted, replicas, leadZone } = space
  const ledFrom = leaderOf(space)?.zone
  const zones = new Set(replicas.map((replica) => replica.zone)).size
  return [
    ...(leadZone === zone && ledFrom === zone
      ? []
      : [`leader-zone: ${name} prefers ${leadZone} and is led from ${ledFrom}, instead of ${zone}`]),
    ...(zones < wanted ? [`spread: the replicas of ${name} are in ${zones} zones`] : []),
  ]
}
