/** Asks how many bytes a space can still take, for the dry run of an import and for `skein reclaim`. */
import { SkeinError } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { forecastQuota, readBounds } from './history.ts'
import { createCalls, type ClientOptions, inSpace } from '../rpc/index.ts'

/** More than any quota: only for writes that do not fit does a server work out what compaction would free. */
const OVERSIZED_BYTES = 2 ** 48

type FreeQuotaQuery = {
  readonly space: string | undefined
  readonly key: string
  /** Assumes a compaction at this revision. `isAfterCompaction` says whether the server did. */
  readonly compactsAt?: number
}

/**
 * Resolves with what the quota leaves once the history is compacted, as it would be under pressure. Undefined if the
 * user may not read `key`, and on etcd.
 */
export async function readFreeQuota(
  world: World,
  options: ClientOptions,
  { space, key, compactsAt }: FreeQuotaQuery,
): Promise<
  { readonly freeBytes: number; readonly quotaBytes: number; readonly isAfterCompaction: boolean } | undefined
> {
  const spaceOptions = space === undefined ? options : { ...options, metadata: inSpace(options.metadata, space) }
  const { call, invoker, direct } = createCalls(world, spaceOptions)
  const keys = key === '' ? {} : { key }
  try {
    const { newestRevision } = await readBounds(call, keys)
    const request = {
      addedBytes: OVERSIZED_BYTES,
      pinnedRevision: compactsAt ?? newestRevision,
      compacts: compactsAt !== undefined,
    }
    const { neededBytes, quotaBytes, isAfterCompaction } = await forecastQuota(call, keys, request)
    if (neededBytes === 0) return undefined
    const limitBytes = quotaBytes === 0 ? Number.POSITIVE_INFINITY : quotaBytes
    return { freeBytes: limitBytes - (neededBytes - OVERSIZED_BYTES), quotaBytes: limitBytes, isAfterCompaction }
  } catch (error) {
    if (error instanceof SkeinError && ['permission-denied', 'unimplemented'].includes(error.code)) return undefined
    throw error
  } finally {
    invoker.close()
    direct?.close()
  }
}
