/** What a backup reads from a running cluster: each kind of space as a byte stream, and the cluster's identity. */
import { internalsOf, type Client, type SpaceInfo } from '../../client/index.ts'
import { refuse, SkeinError } from '../../platform/base/index.ts'
import type { HashFunctions } from '../../protocol/wire/index.ts'
import { saveAvailableSpace, saveShardedSpace, shardedCapture, shardedSpacesIn } from './formats/index.ts'
import type { ClusterHistory, LiveSpace, SpaceHistory } from './same-history.ts'
import type { BackupSource } from './save.ts'
import { sessionCapture, type SpaceSource } from './spaces.ts'
import type { TargetOwner } from './target-owner.ts'

export type SourceOptions = {
  /** Whether the servers run on directories that were restored from archives. */
  readonly isFromArchives?: boolean
  readonly checksums: HashFunctions
  /** Takes one server's local state, which works without a quorum. */
  readonly serializable: boolean
  readonly format: 'skein' | 'etcd'
  /** Resolves with an address for each member. */
  readonly servers: (client: Client) => Promise<readonly string[]>
  /** Called for a sharded space that was saved, but not at one instant, and for what etcd's format omits. */
  readonly warn: (message: string) => void
}

export const NO_QUORUM_HINT: string =
  'Use servers that have a leader. If the quorum is permanently lost, add --serializable to save what this server has.'

/** All spaces of a cluster that has a quorum, for `saveCluster`. */
export async function clusterSource(
  client: Client,
  options: SourceOptions,
): Promise<Pick<BackupSource, keyof TargetOwner | 'history' | 'spaces' | 'serversMs' | 'spaceNames'>> {
  const found = await listSpaces(client)
  return {
    ...(await ownerOf(client, found, false)),
    history: historyOf(client, found),
    spaceNames: async () => spaceNamesOf(client),
    spaces: sourcesOf(client, found, options),
    serversMs: async () => serversMsOf(client),
  }
}

export async function serversMsOf(client: Client): Promise<number | undefined> {
  const time = internalsOf(client)?.time
  await time?.synced()
  return time?.wallMs()
}

/** With `serializable` the cluster may have no quorum, without which an older one cannot confirm that it has no identity. */
export async function ownerOf(
  client: Client,
  spaces: readonly SpaceInfo[],
  serializable: boolean,
): Promise<TargetOwner> {
  const identity = await client.maintenance.identity().catch((error: unknown) => {
    if (!serializable || !(error instanceof SkeinError)) throw error
    return undefined
  })
  return { cluster: (spaces.find(({ name }) => name === 'default')?.clusterId ?? 0n).toString(16), identity }
}

export const spaceNamesOf = async (client: Client): Promise<readonly string[]> =>
  (await client.spaces.list()).map(({ name, shard }) => shard?.of ?? name)

const noOtherServers: SpaceSource['servers'] = async () => Promise.resolve([])

export function sourcesOf(
  client: Client,
  spaces: readonly SpaceInfo[],
  options: SourceOptions,
): ReadonlyMap<string, SpaceSource> {
  const sharded = Array.from(shardedSpacesIn(spaces), ([name, shards]) => {
    const source = {
      minRevision: async () => Promise.resolve(0),
      chunks: () => saveShardedSpace(options.checksums, client, name, shards, options.warn),
      servers: noOtherServers,
      capture: () => ({
        ...shardedCapture(options.checksums, client, { name, shards }, options.warn),
        revision: () => 0,
      }),
    }
    return [name, source] as const
  })
  const unsharded = spaces.flatMap((space) => {
    if (space.kind === 'sharded') return []
    const spaceClient = space.name === 'default' ? client : client.space(space.name)
    return [
      [
        space.name,
        space.kind === 'available' ? valuesOf(client, space, options) : stateOf(spaceClient, options),
      ] as const,
    ]
  })
  return new Map<string, SpaceSource>([...unsharded, ...sharded])
}

export const stateOf = (client: Client, { serializable, format, servers, warn }: SourceOptions): SpaceSource => ({
  minRevision: async () => (serializable ? 0 : revisionNow(client)),
  async *chunks(server) {
    // The listing needs a quorum.
    if (format === 'etcd' && !serializable) await warnOfIndexes(client, warn)
    for await (const { bytes } of client.maintenance.snapshot(server, format)) yield bytes
  },
  servers: async () => servers(client),
  capture: () => sessionCapture(client.maintenance.backupSession()),
  hasQueues: async (signal) => (await client.queues({ signal })).length > 0,
})

async function warnOfIndexes(client: Client, warn: SourceOptions['warn']): Promise<void> {
  const indexes = await client.indexes().catch((error: unknown) => {
    // An etcd has none, and the snapshot reports any other problem.
    if (!(error instanceof SkeinError)) throw error
    return []
  })
  for (const { prefix, fields, state } of indexes)
    if (state !== 'dropped')
      warn(`etcd has no indexes, so the snapshot omits that of ${JSON.stringify(prefix)} by ${fields.join(', ')}`)
}

const valuesOf = (client: Client, space: SpaceInfo, { checksums }: SourceOptions): SpaceSource => ({
  minRevision: async () => Promise.resolve(0),
  chunks: () => saveAvailableSpace(checksums, client, space),
  servers: noOtherServers,
})

/** The current revision, by a linearizable read. The backup must reach it to include all acknowledged writes. */
async function revisionNow(client: Client): Promise<number> {
  return (await client.range({ key: '/', countOnly: true }).catch(adviseSerializable)).header?.revision ?? 0
}

export const listSpaces = (client: Client): Promise<readonly SpaceInfo[]> =>
  client.spaces.list().catch(adviseSerializable)

function adviseSerializable(error: unknown): never {
  if (!(error instanceof SkeinError) || error.code !== 'no-leader') throw error
  return refuse('no-leader', error.message, NO_QUORUM_HINT)
}

function historyOf(client: Client, found: readonly SpaceInfo[]): ClusterHistory {
  const spaces = new Map<string, LiveSpace>()
  for (const { name, kind, clusterId, shard } of found) {
    if (name === 'default') continue
    const history = kind === 'strong' ? spaceHistoryOf(client.space(name)) : undefined
    spaces.set(shard?.of ?? name, { generation: kind === 'sharded' ? undefined : clusterId, history })
  }
  return { home: spaceHistoryOf(client), spaces, hasBuckets: async () => (await client.buckets.list()).length > 0 }
}

const spaceHistoryOf = (client: Client): SpaceHistory => ({
  revision: async () => revisionNow(client),
  async read(key, revision) {
    try {
      return { kv: (await client.range({ key, revision })).kvs[0], isPresent: false }
    } catch (error) {
      if (!(error instanceof SkeinError) || error.code !== 'compacted') throw error
      return { kv: (await client.range({ key })).kvs[0], isPresent: true }
    }
  },
})
