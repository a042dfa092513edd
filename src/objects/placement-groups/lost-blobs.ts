/**
 * Marks blobs that have lost bytes on all servers. Without the marker, repair would wait forever, the loss would go
 * unreported, and a returning server would delete the last replica as surplus.
 */
import type { MemberId } from '../../platform/base/index.ts'
import type { BlobName } from '../../storage/blobs/index.ts'
import type { World } from '../../platform/world/index.ts'
import { requiredReplicas, establishedReplicas, type PlacementGroupRecord } from './records.ts'
import type { LostBlob, MetadataSpace } from '../metadata/index.ts'
import { deleteOp, encodeLostBlob, lostKey, blobKey, putOp, placementGroupKey, unchanged } from '../metadata/index.ts'

const TIMEOUT_MS = 15_000

/** A blob's record and its loss marker, if any, each with its mod revision. */
export type BlobInfo = {
  readonly sizeBytes: number
  readonly revision: number
  readonly lost: (LostBlob & { readonly revision: number }) | undefined
}

export type LossContext = {
  readonly world: Pick<World, 'clock'>
  readonly self: MemberId
  readonly metadata: Pick<MetadataSpace, 'commit'>
}

/** The metadata records of a blob and its placement group, as read before repair asks other servers for the blob. */
export type BlobState = {
  readonly blob: BlobName
  readonly note: BlobInfo
  readonly group: PlacementGroupRecord & { readonly revision: number }
}

/**
 * Records how many bytes of the blob are lost. `done` gets false if the blob or its placement group changed meanwhile:
 * a server may have been asked before it received the blob.
 */
export function recordLoss(
  context: LossContext,
  state: BlobState,
  lostBytes: number,
  done: (isRecorded: boolean) => void,
): void {
  const { self } = context
  const { lost } = state.note
  const wholeOn = lost?.wholeOn.filter((server) => server !== self) ?? []
  if (lost?.lostBytes === lostBytes && lost.wholeOn.length === wholeOn.length) return done(true)
  return change(context, state, { lostBytes, wholeOn }, done)
}

/** Records that this server has recovered a lost blob. The loss marker is deleted once enough replicas have it. */
export function recordRecovery(context: LossContext, state: BlobState, done: (isRecorded: boolean) => void): void {
  const { self } = context
  const { note: lossRecord, group } = state
  if (lossRecord.lost === undefined) return done(true)
  const completeServers = establishedReplicas(group).map(({ server }) => server)
  const others = lossRecord.lost.wholeOn.filter(
    (server) => server !== self && completeServers.some((complete) => complete === server),
  )
  const isSafe = others.length + 1 >= requiredReplicas(group)
  if (!isSafe && lossRecord.lost.wholeOn.includes(self)) return done(true)
  return change(context, state, isSafe ? undefined : { ...lossRecord.lost, wholeOn: [...others, self] }, done)
}

function change(
  { world, metadata }: LossContext,
  { blob, note: lossRecord, group }: BlobState,
  lost: LostBlob | undefined,
  done: (isRecorded: boolean) => void,
): void {
  const request = {
    compare: [
      unchanged(blobKey(blob), lossRecord.revision),
      unchanged(placementGroupKey(blob.group), group.revision),
      unchanged(lostKey(blob), lossRecord.lost?.revision ?? 0),
    ],
    success: [lost === undefined ? deleteOp(lostKey(blob)) : putOp(lostKey(blob), encodeLostBlob(lost))],
    failure: [],
  }
  // A full store must take the marker too, or no replica of this placement group could move.
  metadata.commit(request, { untilMs: world.clock.monotonicMs() + TIMEOUT_MS, frees: 'later' }, (result) =>
    done(result.ok && result.value.succeeded),
  )
}
