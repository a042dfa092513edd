/**
 * Predicts whether a space can take a large number of writes while its history stays pinned, so that an undo that
 * cannot fit the quota stops before its first write, and `skein reclaim` before its compaction.
 * It compacts nothing and raises no alarm.
 */
import type { SpaceId } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { removedByCompaction } from '../../../replication/replica/index.ts'
import type { Engine } from '../../../storage/engine/index.ts'
import { countStored } from './stored-bytes.ts'

/** After this long the scan stops, and the history that it has not seen counts as kept. */
const MAX_SCAN_MS = 2_000
/** An operator who is about to discard the history waits for all of it. */
const MAX_RECLAIM_SCAN_MS = 240_000

/** `compacts`: the caller will compact at `pinnedRevision` itself. */
export type QuotaQuery = { readonly addedBytes: number; readonly pinnedRevision: number; readonly compacts?: boolean }

/** `quotaBytes` is 0 if there is no quota. A `neededBytes` below it is only an upper bound. */
export type QuotaForecast = {
  readonly neededBytes: number
  readonly quotaBytes: number
  readonly isAfterCompaction?: boolean
}

export type QuotaForecastHost = {
  readonly space: SpaceId
  readonly engine: Pick<Engine, 'scan' | 'checkpoint'>
  readonly limitBytes: number
  /** The bytes in use in the whole database. */
  readonly usedBytes: () => number
  /** Whether the database has other spaces, so that only this one's records count. */
  readonly isShared: () => boolean
  /** The newest revision at which history is compacted when space runs low, given a pin. */
  readonly compactableTo: (pinnedRevision: number) => number
}

export function forecastQuota(
  world: Pick<World, 'clock'>,
  host: QuotaForecastHost,
  { addedBytes, pinnedRevision, compacts = false }: QuotaQuery,
  done: (forecast: QuotaForecast) => void,
): void {
  const { limitBytes } = host
  const respond = (retainedBytes: number, isComplete: boolean = false): void =>
    done({
      neededBytes: Math.ceil(retainedBytes + addedBytes),
      quotaBytes: Number.isFinite(limitBytes) ? limitBytes : 0,
      ...(compacts && { isAfterCompaction: isComplete }),
    })
  if (host.usedBytes() + addedBytes < limitBytes) return respond(host.usedBytes())
  const scan = compacts
    ? { revision: pinnedRevision, limitMs: MAX_RECLAIM_SCAN_MS }
    : { revision: host.compactableTo(pinnedRevision), limitMs: MAX_SCAN_MS }
  // A deleted value counts twice until the next checkpoint.
  return host.engine.checkpoint(() => measureRetained(world, host, scan, respond))
}

/** Calls back with the space's size after a compaction at `revision`. */
function measureRetained(
  world: Pick<World, 'clock'>,
  host: QuotaForecastHost,
  { revision, limitMs }: { readonly revision: number; readonly limitMs: number },
  respond: (retainedBytes: number, isComplete: boolean) => void,
): void {
  const usedBytes = host.usedBytes()
  const isRemoved = removedByCompaction(revision)
  let [seenBytes, removedBytes] = [0, 0]
  const visit = (key: Uint8Array, value: Uint8Array): void => {
    seenBytes += key.length + value.length
    if (isRemoved(key, value)) removedBytes += key.length + value.length
  }
  const finish = (isComplete: boolean): void => {
    stopScan()
    timer.cancel()
    if (host.isShared()) return respond(seenBytes - removedBytes, isComplete)
    // A record takes more room in the database than its bytes, which a complete scan can allow for.
    const overhead = isComplete && seenBytes > 0 ? usedBytes / seenBytes : 1
    return respond(Math.max(0, usedBytes - removedBytes * overhead), isComplete)
  }
  const stopScan = countStored(world, host.engine, host.space, () => finish(true), visit)
  const timer = world.clock.setTimer(limitMs, () => finish(false))
}
