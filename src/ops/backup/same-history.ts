/** Tells a cluster from another with the same id by its data, where the snapshots have no identity. */
import { equalBytes, SkeinError } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { createBackupDecoder, type BackupPair } from '../../protocol/wire/index.ts'
import { liveRecordOf } from '../../storage/mvcc/index.ts'
import { isDamage, type BackupContext } from './context.ts'
import type { Manifest, SavedSpace } from './manifest.ts'
import { readSpace } from './spaces.ts'

/** How many spaces besides `default`, and how many keys of each, are compared. */
const SAMPLE_SPACES = 8
const SAMPLE_KEYS = 32

/** Linearizable reads of a strong space. */
export type SpaceHistory = {
  readonly revision: () => Promise<number>
  /** A key as of `revision`, or its present version if that revision is compacted. */
  readonly read: (key: Uint8Array, revision: number) => Promise<{ kv: KeyValue | undefined; isPresent: boolean }>
}

export type LiveSpace = {
  /** The space's `clusterId`. Undefined if it is sharded: each shard has its own. */
  readonly generation: bigint | undefined
  /** Undefined unless it is strong. */
  readonly history: SpaceHistory | undefined
}

export type ClusterHistory = {
  readonly home: SpaceHistory
  /** The spaces besides `default`, by name. */
  readonly spaces: ReadonlyMap<string, LiveSpace>
  readonly hasBuckets: () => Promise<boolean>
}

/** Resolves with why the cluster does not continue the snapshot, or undefined if it may. */
export async function findDifference(
  context: BackupContext,
  snapshot: Manifest,
  cluster: ClusterHistory,
): Promise<string | undefined> {
  const home = snapshot.spaces.find(({ name }) => name === 'default')
  const homeKeys = home === undefined ? [] : (await sampleOf(context, home, SAMPLE_KEYS)).keys
  if (home !== undefined && !(await hadKeys(cluster.home, home, homeKeys)))
    return `this one had other keys at revision ${home.revision}`

  const others = snapshot.spaces.filter((space) => space !== home)
  let compared = 0
  for (const saved of others) {
    const live = cluster.spaces.get(saved.name)
    if (live === undefined) continue
    const { history } = live
    const { generation, keys } = await sampleOf(context, saved, history === undefined ? 0 : SAMPLE_KEYS)
    const isRecreated = generation !== undefined && live.generation !== undefined && generation !== live.generation
    if (isRecreated) continue
    const difference = history && (await differenceIn(history, saved, keys).catch(noEvidence))
    if (difference !== undefined) return difference
    if (++compared === SAMPLE_SPACES) break
  }
  if (homeKeys.length > 0 || compared > 0) return undefined

  // Servers on empty disks contradict nothing if the applications never wrote to `default`.
  const hadObjects = (snapshot.files?.count ?? 0) > 0
  if (others.length === 0 && !hadObjects) return undefined
  const lacksObjects = !hadObjects || (await cluster.hasBuckets().catch(noEvidence)) === false
  return lacksObjects ? 'this one has none of the spaces and objects of the newest snapshot' : undefined
}

/** A space that cannot be read, as without a quorum, must not cost the others their backup. */
function noEvidence(error: unknown): undefined {
  if (!(error instanceof SkeinError)) throw error
}

async function differenceIn(
  history: SpaceHistory,
  saved: SavedSpace,
  keys: readonly KeyValue[],
): Promise<string | undefined> {
  const revision = await history.revision()
  if (revision < saved.revision)
    return `the space ${saved.name} was saved at revision ${saved.revision}, and this one has only ${revision}`
  if (await hadKeys(history, saved, keys)) return undefined
  return `the space ${saved.name} of this one had other keys at revision ${saved.revision}`
}

/** Whether nothing in a space contradicts these saved keys. */
async function hadKeys(history: SpaceHistory, saved: SavedSpace, keys: readonly KeyValue[]): Promise<boolean> {
  for (const expected of keys) {
    const { kv, isPresent } = await history.read(expected.key, saved.revision)
    const hasChangedSince = isPresent && (kv === undefined || kv.modRevision > saved.revision)
    if (hasChangedSince) continue
    if (kv?.modRevision !== expected.modRevision || !equalBytes(kv.value, expected.value)) return false
  }
  return true
}

type Sample = { generation: bigint | undefined; readonly keys: KeyValue[] }

/** Reads a saved space's generation and first keys, or less if it is damaged: that must not block the next backup. */
async function sampleOf(context: BackupContext, saved: SavedSpace, maxKeys: number): Promise<Sample> {
  const sample: Sample = { generation: undefined, keys: [] }
  const onPairs = (pairs: readonly BackupPair[]): void => {
    for (const { key, value } of pairs) {
      const record = sample.keys.length < maxKeys ? liveRecordOf(key, value.slice()) : undefined
      if (record?.type === 'pair') sample.keys.push(record.pair)
    }
  }
  const decoder = createBackupDecoder(context.world, {
    onHeader: ({ clusterId }) => void (sample.generation = clusterId),
    onPairs,
  })
  try {
    for await (const bytes of readSpace(context, saved)) {
      if (decoder.push(bytes) !== undefined) break
      if (sample.generation !== undefined && sample.keys.length === maxKeys) break
    }
  } catch (error) {
    if (!isDamage(error)) throw error
  }
  return sample
}
