/**
 * A rescue backup (`--serializable`): all that the survivors of a lost quorum hold. Each space and shard comes from the
 * survivor with its highest revision. The survivors' replicas of an available space converge by anti-entropy.
 */
import type { Client, SpaceInfo } from '../../client/index.ts'
import { PHRASE, SkeinError } from '../../platform/base/index.ts'
import { saveAvailableSpace, shardedSpacesIn } from './formats/index.ts'
import { rescueObjectCalls } from './rescue-objects.ts'
import { rescueShards } from './rescue-shards.ts'
import type { BackupSource } from './save.ts'
import { ownerOf, serversMsOf, sourcesOf, stateOf, type SourceOptions } from './sources.ts'
import type { SpaceSource } from './spaces.ts'
import { ignoreRejection, newestFirst, type Survivor, type Survivors } from './survivors.ts'

/** The spaces and objects, for `saveCluster`. */
export async function rescueSource(survivors: Survivors, options: SourceOptions): Promise<Omit<BackupSource, 'owner'>> {
  const [{ client }] = survivors
  return {
    ...(await ownerOf(client, await client.spaces.list({ serializable: true }), true)),
    isSerializable: true,
    spaces: await rescueSpaces(survivors, options),
    files: rescueObjectCalls(survivors, options.checksums),
    serversMs: async () => serversMsOf(client).catch(ignoreRejection),
  }
}

export async function rescueSpaces(
  survivors: Survivors,
  options: SourceOptions,
): Promise<ReadonlyMap<string, SpaceSource>> {
  const [{ client }] = survivors
  const spaces = await client.spaces.list({ serializable: true })
  const sharded = shardedSpacesIn(spaces)
  const strong = new Set(spaces.flatMap(({ name, kind }) => (kind === 'strong' && name !== 'default' ? [name] : [])))

  async function* chunksOf(name: string, usual: SpaceSource): AsyncGenerator<Uint8Array> {
    const shards = sharded.get(name)
    const available = spaces.find((space) => space.name === name && space.kind === 'available')
    if (available !== undefined) yield* availableReplica(survivors, available, options)
    else if (strong.has(name)) yield* newestReplica(survivors, name, options)
    else if (shards === undefined || (await hasQuorums(survivors, shards))) yield* usual.chunks()
    else yield* rescueShards(survivors, { name, shards }, options)
  }
  const sources = new Map<string, SpaceSource>()
  for (const [name, usual] of sourcesOf(client, spaces, options))
    sources.set(name, { ...usual, chunks: () => chunksOf(name, usual) })
  return sources
}

async function* availableReplica(
  survivors: Survivors,
  space: SpaceInfo,
  { checksums, isFromArchives = false }: SourceOptions,
): AsyncGenerator<Uint8Array> {
  // Survivors may not reach each other, so one without a replica cannot forward the call.
  const holders = survivors.filter((one) =>
    space.replicas.some(({ memberId, state }) => memberId === one.memberId && state !== 'joining'),
  )
  // The backup's watch would wait for ever for a replica, whereas a read fails.
  const probe = async ({ client }: Survivor): Promise<Client> => {
    await client.space(space.name, { kind: 'available' }).counter('probe').get()
    return client
  }
  const probes = await Promise.allSettled((holders.length > 0 ? holders : [survivors[0]]).map(probe))
  const serving = probes.find((result) => result.status === 'fulfilled')
  if (serving !== undefined) return yield* saveAvailableSpace(checksums, serving.value, space)
  // An archive leaves out a replica that has no write, and without a quorum its member cannot create it again.
  const mayBeUnwritten = isFromArchives && holders.length > 0
  for (const { reason } of probes.filter((result) => result.status === 'rejected'))
    if (!mayBeUnwritten || !lacksReplica(reason)) throw reason
  return yield* saveAvailableSpace(checksums, survivors[0].client, space, true)
}

const lacksReplica = (error: unknown): boolean =>
  error instanceof SkeinError && error.code === 'no-leader' && error.message.includes(PHRASE.noReplicaReachable)

async function* newestReplica(survivors: Survivors, name: string, options: SourceOptions): AsyncGenerator<Uint8Array> {
  const [{ space }] = await newestFirst(survivors, async ({ client }) => {
    const replica = client.space(name)
    // A replica that rejects reads, as under a CORRUPT alarm, can still be saved.
    const read = await replica.range({ key: '/', countOnly: true, serializable: true }).catch(ignoreRejection)
    return { space: replica, position: read?.header?.revision ?? 0 }
  })
  yield* stateOf(space, options).chunks()
}

const hasHomeQuorum = async ([{ client }]: Survivors): Promise<boolean> =>
  (await client.spaces.list().catch(ignoreRejection)) !== undefined

/** Whether the shards can still be saved from a snapshot, which tears no transaction. */
async function hasQuorums(survivors: Survivors, shards: readonly SpaceInfo[]): Promise<boolean> {
  const [{ client }] = survivors
  const isReadable = async ({ name, shard }: SpaceInfo): Promise<boolean> => {
    const read = client.space(name).range({ key: shard?.from ?? Uint8Array.of(0), countOnly: true })
    return (await read.catch(ignoreRejection)) !== undefined
  }
  const open = shards.filter(({ shard }) => shard?.parent === undefined)
  return (await Promise.all([hasHomeQuorum(survivors), ...open.map(isReadable)])).every(Boolean)
}
