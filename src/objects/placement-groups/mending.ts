/** Repairs one local blob, or marks it as lost. */
import type { ChunkStore } from '../../storage/blobs/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { FetchingContext, Missing } from './fetching.ts'
import { fetchAll } from './fetching.ts'
import type { BlobState, NotingContext } from './lost-blobs.ts'
import { noteLoss, noteReturn } from './lost-blobs.ts'

export type MendingContext = FetchingContext & NotingContext & { readonly world: Pick<World, 'clock' | 'diagnostics'> }

/** `lost`: some bytes are on no server. `late`: repair must be retried, for example because a server is unreachable. */
export type MendingOutcome = 'whole' | 'lost' | 'late'

export function mend(
  context: MendingContext,
  chunks: ChunkStore,
  { asked, missing }: { readonly asked: BlobState; readonly missing: readonly Missing[] },
  done: (outcome: MendingOutcome) => void,
): void {
  fetchAll(context, chunks, missing, ({ lost, late }) => {
    if (late.length > 0) return done('late')
    if (lost.length === 0) return noteReturn(context, asked, (isNoted) => done(isNoted ? 'whole' : 'late'))
    const lostBytes = lost.reduce((sum, { from, to }) => sum + to - from, 0)
    return noteLoss(context, asked, lostBytes, (isNoted) => {
      if (isNoted && asked.note.lost === undefined)
        context.world.diagnostics.log('error', 'files-lost', { part: asked.blob.id, bytes: lostBytes })
      done(isNoted ? 'lost' : 'late')
    })
  })
}
