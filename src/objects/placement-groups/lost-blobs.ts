/**
 * Marks blobs that have lost bytes on all servers. Without the marker, repair would wait forever, the loss would go
 * unreported, and a returning server would delete the last replica as surplus.
 */
import type { MemberId } from '../../platform/base/index.ts'
import type { BlobName } from '../../storage/blobs/index.ts'
import type { World } from '../../platform/world/index.ts'
import { requiredReplicas, completeReplicas, type PlacementGroupRecord } from './records.ts'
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
  readonly files: Pick<MetadataSpace, 'commit'>
}

/** The metadata records of a blob and its placement group, as read before repair asks other servers for the blob. */
export type BlobState = {
  readonly blob: BlobName
  readonly note: BlobInfo
  readonly shard: PlacementGroupRecord & { readonly revision: number }
}

/**
 * Records how many bytes of the blob are lost. `done` gets false if the blob or its placement group changed meanwhile:
 * a server may have been asked before it received the blob.
 */
export function recordLoss(
  context: LossContext,
  asked: BlobState,
  lostBytes: number,
  done: (isNoted: boolean) => void,
): void {
  const { self } = context
  const { lost } = asked.note
  const wholeOn = lost?.wholeOn.filter((server) => server !== self) ?? []
  if (lost?.lostBytes === lostBytes && lost.wholeOn.length === wholeOn.length) return done(true)
  return change(context, asked, { lostBytes, wholeOn }, done)
}

/** Records that this server has recovered a lost blob. The loss marker is deleted once enough replicas have it. */
export function recordRecovery(context: LossContext, asked: BlobState, done: (isNoted: boolean) => void): void {
  const { self } = context
  const { note, shard } = asked
  if (note.lost === undefined) return done(true)
  const whole = completeReplicas(shard).map(({ server }) => server)
  const others = note.lost.wholeOn.filter((server) => server !== self && whole.some((one) => one === server))
  const isSafe = others.length + 1 >= requiredReplicas(shard)
  if (!isSafe && note.lost.wholeOn.includes(self)) return done(true)
  return change(context, asked, isSafe ? undefined : { ...note.lost, wholeOn: [...others, self] }, done)
}

function change(
  { world, files }: LossContext,
  { blob, note, shard }: BlobState,
  lost: LostBlob | undefined,
  done: (isNoted: boolean) => void,
): void {
  const request = {
    compare: [
      unchanged(blobKey(blob), note.revision),
      unchanged(placementGroupKey(blob.shard), shard.revision),
      unchanged(lostKey(blob), note.lost?.revision ?? 0),
    ],
    success: [lost === undefined ? deleteOp(lostKey(blob)) : putOp(lostKey(blob), encodeLostBlob(lost))],
    failure: [],
  }
  files.commit(request, { untilMs: world.clock.monotonicMs() + TIMEOUT_MS }, (result) =>
    done(result.ok && result.value.succeeded),
  )
}
