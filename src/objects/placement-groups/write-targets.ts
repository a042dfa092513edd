/** Resolves the replicas that a new blob is written to. */
import type { MemberId } from '../../platform/base/index.ts'
import type { ChunkStore } from '../../storage/blobs/index.ts'
import type { AddressedServer } from '../../cluster/placement/index.ts'
import type { Target } from './blob-upload.ts'
import type { Peers } from './peer-client.ts'
import { writableReplicas, type PlacementGroupRecord } from './records.ts'
import type { GroupChooser } from './group-chooser.ts'

export type TargetsContext = {
  readonly self: MemberId
  readonly places: () => readonly AddressedServer[]
  readonly peers: Pick<Peers, 'write'>
}

/** Returns the placement group's reachable replicas. `own` is the local chunk store, if it is open. */
export function targetsOf(
  { self, places, peers }: TargetsContext,
  { onFull }: Pick<GroupChooser, 'onFull'>,
  group: PlacementGroupRecord,
  localChunks: Pick<ChunkStore, 'begin'> | undefined,
  rewriteBytes?: number,
): readonly Target[] {
  const trackingFull =
    (server: MemberId, begin: ChunkStore['begin']): Target['begin'] =>
    (blob, events) =>
      begin(blob, {
        ...events,
        rewriteBytes,
        onFailure(reason) {
          if (reason.code === 'disk-full') onFull(server)
          events.onFailure(reason)
        },
      })
  return writableReplicas(group).flatMap(({ id, server }): Target[] => {
    if (server === self) return localChunks === undefined ? [] : [{ id, begin: trackingFull(self, localChunks.begin) }]
    const place = places().find((candidate) => candidate.server === server)
    if (place?.address === undefined || place.awayMs > 0) return []
    const { address } = place
    return [{ id, begin: trackingFull(server, (blob, events) => peers.write(address, blob, events)) }]
  })
}
