/**
 * Watches the blob records of the placement groups that list this server. If every server watched all records, each
 * upload would cost the metadata space one event per server in the cluster.
 */
import type { MemberId } from '../../platform/base/index.ts'
import { BLOB_RECORDS, groupBlobPrefix, type MetadataSpace } from '../metadata/index.ts'
import type { PlacementMap } from './placement-map.ts'
import type { Reconciler } from './reconciler.ts'
import type { PlacementGroup } from './records.ts'

/** Up to this size a server is in half of the groups or more, and one watch is cheaper than hundreds. */
const MAX_SERVERS_FOR_ONE_WATCH = 6

export interface BlobWatches {
  /** Starts and stops watches. Call it with the placement groups that have changed. */
  update(changed: readonly PlacementGroup[]): void
  close(): void
}

type BlobWatchesContext = {
  readonly self: MemberId
  readonly metadata: Pick<MetadataSpace, 'follow'>
  readonly map: Pick<PlacementMap, 'all'>
  readonly expected: () => number
  readonly reconciler: Pick<Reconciler, 'onBlob' | 'compare' | 'compareAll'>
}

export function watchBlobs({ self, metadata, map, expected, reconciler }: BlobWatchesContext): BlobWatches {
  const stops = new Map<number | 'all', () => void>()
  let isClosed = false

  // Each watch lists only one record at first, because the anti-entropy pass that follows lists them itself.
  const start = (key: number | 'all', prefix: string, onRead: () => void): void => {
    if (!stops.has(key)) stops.set(key, metadata.follow({ prefix, limit: 1, onRead, onChange: reconciler.onBlob }))
  }
  const stop = (key: number | 'all'): void => {
    stops.get(key)?.()
    stops.delete(key)
  }
  const stopAll = (): void => {
    for (const key of stops.keys()) stop(key)
  }

  return {
    update(changed) {
      if (isClosed) return
      const watchesAll = stops.has('all')
      if (expected() <= MAX_SERVERS_FOR_ONE_WATCH) {
        if (!watchesAll) stopAll()
        return start('all', BLOB_RECORDS, reconciler.compareAll)
      }
      stop('all')
      for (const { number, copies } of watchesAll ? map.all() : changed)
        if (copies.some(({ server }) => server === self))
          start(number, groupBlobPrefix(number), () => reconciler.compare(number))
        else stop(number)
    },
    close() {
      isClosed = true
      stopAll()
    },
  }
}
