/**
 * The last step of a rescue backup's restore. It stays open while parts are missing, which keeps `awaitRestore` waiting:
 * an application would recreate a missing space, and a later restore would then leave it alone.
 */
import { codecs, type Client } from '../../client/index.ts'
import { utf8 } from '../../platform/base/index.ts'
import { decodeMissingParts, encodeMissingParts, MISSING_PARTS_KEY } from '../../protocol/wire/index.ts'
import type { ClusterRestore, MissingPart, MissingParts } from '../../protocol/wire/index.ts'
import { isRejection } from './intents.ts'

export type AwaitedParts = MissingParts & { readonly step: number }

/** Keeps the record below the size limit of a request. */
const MAX_NAME_BYTES = 1_000_000
const NAME_OVERHEAD_BYTES = 8

/** `lost` are the names of the objects that a restore has left out, if they are known. */
export function missingObjectsOf(lost: readonly string[] | undefined): readonly MissingPart[] {
  const sizeBytes = (lost ?? []).reduce((sum, name) => sum + utf8(name).length + NAME_OVERHEAD_BYTES, 0)
  const isListed = lost !== undefined && sizeBytes <= MAX_NAME_BYTES
  return isListed ? lost.toSorted().map((name) => ({ type: 'object', name })) : [{ type: 'objects' }]
}

/** Undefined unless the cluster's restore waits for missing parts, and this user may restore them. */
export async function readAwaitedParts(client: Client): Promise<AwaitedParts | undefined> {
  try {
    const [stored] = (await client.range({ key: MISSING_PARTS_KEY })).kvs
    const decoded = stored && decodeMissingParts(stored.value)
    if (decoded?.ok !== true) return undefined
    // The first step is over, so this only reads the progress. It is rejected if the key is of an earlier restore.
    const { backup } = decoded.value
    const { cluster } = await client.maintenance.restore({ type: 'step', backup, step: 0, isFailed: false })
    const isAtLastStep = cluster !== undefined && cluster.done === cluster.steps - 1
    return isAtLastStep ? { ...decoded.value, step: cluster.done } : undefined
  } catch (error) {
    if (isRejection(error)) return undefined
    throw error
  }
}

/** Records what is still missing. If that is nothing, it completes the restore. */
export async function awaitParts(client: Client, { backup, parts, step }: AwaitedParts): Promise<void> {
  if (parts.length > 0) {
    await client.with({ codec: codecs.bytes }).put(MISSING_PARTS_KEY, encodeMissingParts({ backup, parts }))
    return
  }
  await client.maintenance.restore({ type: 'step', backup, step, isFailed: false })
  await client.delete(MISSING_PARTS_KEY)
}

/** Gives up the remaining steps of the cluster's restore, and with them any missing parts. */
export async function abandonRestore(client: Client): Promise<ClusterRestore | undefined> {
  const { cluster } = await client.maintenance.restore({ type: 'abandon' })
  await client.delete(MISSING_PARTS_KEY)
  return cluster
}
