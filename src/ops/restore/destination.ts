/** Finds out what a cluster has where a backup is to go, for the planner (`plan.ts`). It changes nothing. */
import { codecs, type AvailableSpace, type Client, type SpaceInfo } from '../../client/index.ts'
import { SkeinError, text, type Failure } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { isShardedKey, MARKER_KEY } from '../backup/formats/index.ts'
import { findMerge, type SavedValues } from '../backup/index.ts'
import { count } from '../health/index.ts'
import { areAutoSettings } from './auto-settings.ts'
import type { Intent } from './intents.ts'
import type { Destination, OpenSpace } from './plan.ts'
import { probeRestore } from './revisions.ts'
import { readPairs, type SpaceBackup } from './space-backup.ts'
import { hasAuthEnabled, isAccessDenied, requiresAuth } from './users.ts'

export type Cluster = {
  readonly world: World
  readonly client: Client
  /** The client's endpoints. */
  readonly addresses: readonly string[]
}

type Wanted = {
  readonly name: string
  readonly file: SpaceBackup
  /** Set for the backup of an available space. */
  readonly values: SavedValues | undefined
  readonly bumpRevision: number
  readonly allowsPublic: boolean
  /** Whether it matters if a space's keys come from this backup. Finding that out costs a log entry, or some reads. */
  readonly checksOrigin: boolean
  /** The generation of the space, if this command has created it. What clients write to it is then a live write. */
  readonly created: bigint | undefined
  readonly intent: Intent | undefined
}

export async function observeSpace(cluster: Cluster, wanted: Wanted): Promise<Destination> {
  const { client } = cluster
  const { name, file, values } = wanted
  if (file.needsSharedUsers && !wanted.allowsPublic && !(await requiresAuth(client))) return { type: 'unprotected' }
  // The destination may be an etcd, which has no list of spaces.
  if (name === 'default')
    return file.kind === 'strong' ? observeOpen(client, wanted) : { type: 'other-kind', kind: 'strong' }
  const info = (await client.spaces.list()).find((one) => (one.shard?.of ?? one.name) === name)
  if (info === undefined) return { type: 'missing', denial: await denialOf(client) }
  if (info.kind !== file.kind) return { type: 'other-kind', kind: info.kind }
  // Anyone else could write the values, but would be rejected halfway, at the settings or the permissions.
  const denial = info.kind === 'strong' ? undefined : await denialOf(client)
  if (denial !== undefined) throw new SkeinError(denial)
  const isOurs = info.clusterId === wanted.created
  if (values !== undefined) return observeAvailable(cluster, info, values, isOurs)
  const found = info.kind === 'sharded' ? await observeSharded(cluster, wanted) : await observeStrong(cluster, wanted)
  // A shard's generation is not that of its space.
  const ignoresContent = info.kind === 'sharded' ? wanted.created !== undefined : isOurs
  return ignoresContent && 'content' in found ? { ...found, content: undefined } : found
}

/** Why the client is not root of a space, if it is not. Only root may list the users. */
export async function denialOf({ users }: Client): Promise<Failure | undefined> {
  try {
    await users.list()
    return undefined
  } catch (error) {
    if (isAccessDenied(error)) return error
    throw error
  }
}

async function isClosed(space: Client): Promise<boolean> {
  try {
    await space.get(MARKER_KEY)
    return false
  } catch (error) {
    if (error instanceof SkeinError && error.code === 'restoring') return true
    throw error
  }
}

async function observeStrong(cluster: Cluster, wanted: Wanted): Promise<Destination> {
  const { client } = cluster
  const { name, file } = wanted
  const space = client.space(name)
  try {
    if (await isClosed(space)) {
      const { type } = await probeRestore(space, file)
      if (type === 'begun') return { type: 'closed', backup: 'same' }
      if (type === 'other') return { type: 'closed', backup: 'other' }
      // If it is restored, another command has just completed it.
      if (type !== 'restored') return { type: 'closed', backup: 'none' }
    }
    const found = await observeOpen(space, wanted)
    // A space without users of its own has those of `default`.
    return found.hasAuth || !hasAuthEnabled(file.users) ? found : { ...found, hasAuth: await requiresAuth(client) }
  } catch (error) {
    const isRejected = error instanceof SkeinError && error.code === 'authentication-failed'
    if (!isRejected || (await requiresAuth(client))) throw error
    return { type: 'locked', isRestoring: (await wanted.intent?.isRecorded()) === true }
  }
}

/** A count of millions of keys would outlast the request's timeout. */
const MAX_COUNTED_KEYS = 1_000

async function observeOpen(space: Client, wanted: Wanted): Promise<Extract<Destination, { readonly type: 'strong' }>> {
  const { file, bumpRevision, checksOrigin } = wanted
  const stored = await space.get(MARKER_KEY)
  const { kvs, more, header } = await space.range({
    prefix: '',
    limit: MAX_COUNTED_KEYS,
    keysOnly: true,
    withoutCount: true,
  })
  const revision = header?.revision ?? 1
  const isRoot = (await denialOf(space)) === undefined
  const isEmpty = !more && (await areAutoSettings(space, kvs))
  // A skip depends on the time of its restore. The server knows the exact revision, and checks again.
  const isAtStart =
    bumpRevision === 0 ? revision === file.summary.revision : isEmpty && revision > file.summary.revision
  const mayBeUntouched = file.keys === 0 && isAtStart
  const probes = isRoot && revision > 1 && (mayBeUntouched || checksOrigin)
  const probe = probes ? await probeRestore(space, file) : undefined
  const wasRestored = probe === undefined || probe.type === 'unsupported' ? undefined : probe.type === 'restored'
  const isUnused = revision === 1 && isRoot && (await space.leases()).length === 0
  return {
    type: 'strong',
    marker: stored === undefined || stored.value.length === 0 ? undefined : text(stored.value),
    content: isEmpty ? undefined : `${more ? 'more than ' : ''}${count(kvs.length, 'key')}`,
    wasRestored,
    isRoot,
    hasAuth: await requiresAuth(space),
    history: isUnused ? 'unused' : mayBeUntouched && wasRestored === true ? 'restored' : 'used',
  }
}

async function observeSharded(cluster: Cluster, wanted: Wanted): Promise<Destination> {
  const space = cluster.client.space(wanted.name, { kind: 'sharded' })
  const marker = (await space.get(MARKER_KEY))?.value
  const some = await space.scan({ limit: 1, keysOnly: true }).all()
  const isInUse = marker === undefined && some.length > 0
  const isForeign = wanted.checksOrigin && isInUse && (await lacksSavedKeys(cluster, wanted))
  const content = some.length > 0 ? 'keys' : undefined
  return { type: 'sharded', marker, content, wasRestored: isForeign ? false : undefined }
}

const MAX_SAMPLED_KEYS = 100

/**
 * Whether a sharded space lacks most of an even sample of the backup's keys. A complete restore by value leaves no other
 * trace, and clients may have deleted some keys since.
 */
async function lacksSavedKeys({ world, client }: Cluster, { name, file }: Wanted): Promise<boolean> {
  const space = client.space(name, { kind: 'sharded' }).with({ codec: codecs.bytes })
  const stride = Math.ceil(file.keys / MAX_SAMPLED_KEYS)
  let [seen, found, missing] = [0, 0, 0]
  await readPairs(world, file.path, async (pairs) => {
    for (const { key } of pairs.filter(isShardedKey)) {
      if (seen++ % stride !== 0) continue
      if ((await space.get(key.subarray(1))) === undefined) missing++
      else found++
    }
  })
  return missing > found
}

async function observeAvailable(
  { world, client }: Cluster,
  { name, clusterId: generation }: SpaceInfo,
  saved: SavedValues,
  isOurs: boolean,
): Promise<Destination> {
  const space = client.space(name, { kind: 'available' })
  const silence = isOurs ? undefined : await catchUp(space)
  const isLinked = await hasLinks(space)
  const progress = await findMerge({ world, space, generation, saved })
  const merge =
    progress.type === 'other' ? undefined : { isBegun: progress.type === 'begun', round: progress.round, generation }
  const open: OpenSpace = {
    marker: await space.register(MARKER_KEY).get(),
    content: isOurs || !(await hasValues(space)) ? undefined : 'values',
    wasRestored: merge === undefined ? undefined : merge.round > 0,
  }
  return { type: 'available', ...open, isLinked, silence, merge }
}

/** Lets the replica catch up with the others. Resolves with the message that names those that do not answer, if any. */
async function catchUp(space: AvailableSpace): Promise<string | undefined> {
  try {
    await space.register(MARKER_KEY).get({ atMostStaleMs: 0 })
    return undefined
  } catch (error) {
    if (error instanceof SkeinError && error.code === 'stale') return error.message
    throw error
  }
}

async function hasLinks(space: AvailableSpace): Promise<boolean> {
  const exchange = await space.exchange()
  exchange.close()
  return exchange.markers.length > 0
}

async function hasValues(space: AvailableSpace): Promise<boolean> {
  for await (const { type } of space.watch({ existing: true, once: true })) if (type !== 'reset') return true
  return false
}
