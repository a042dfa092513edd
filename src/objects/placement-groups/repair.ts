/** Repairs one local blob, or marks it as lost. */
import type { ChunkStore } from '../../storage/blobs/index.ts'
import type { World } from '../../platform/world/index.ts'
import { fetchAll, type FetchingContext, type MissingChunk } from './fetch-chunks.ts'
import { recordLoss, recordRecovery, type BlobState, type LossContext } from './lost-blobs.ts'

export type RepairContext = FetchingContext & LossContext & { readonly world: Pick<World, 'clock' | 'diagnostics'> }

/** `lost`: some bytes are on no server. `late`: repair must be retried, for example because a server is unreachable. */
export type RepairOutcome = 'whole' | 'lost' | 'late'

export function repairBlob(
  context: RepairContext,
  chunks: ChunkStore,
  { asked: state, missing }: { readonly asked: BlobState; readonly missing: readonly MissingChunk[] },
  done: (outcome: RepairOutcome) => void,
): void {
  fetchAll(context, chunks, missing, ({ lost, late }) => {
    if (late.length > 0) return done('late')
    if (lost.length === 0) return recordRecovery(context, state, (isRecorded) => done(isRecorded ? 'whole' : 'late'))
    const lostBytes = lost.reduce((sum, { from, to }) => sum + to - from, 0)
    return recordLoss(context, state, lostBytes, (isRecorded) => {
      if (isRecorded && state.note.lost === undefined)
        context.world.diagnostics.log('error', 'files-lost', { part: state.blob.id, bytes: lostBytes })
      done(isRecorded ? 'lost' : 'late')
    })
  })
}
