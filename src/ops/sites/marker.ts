/**
 * The marker: one write that every site of a space shares. A restored backup has the same values under new dots, and
 * linking it would double counters and resurrect deleted values. Backups omit the marker, so agents can tell.
 */
import { EMPTY, refuse } from '../../platform/base/index.ts'
import type { Exchange } from '../../client/index.ts'
import { encodeCrdtMessage, SITE_MARKER_KEY, type Dot } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import { covers } from '../../replication/crdt/index.ts'
import { drawId, tuningOf, vectorOf } from './context.ts'
import { streamOn, type ReplicaStream } from './replica-stream.ts'

/** Returns the space's marker, and writes one if it has none. Closes the stream. */
export async function markSpace(world: Pick<World, 'random'>, exchange: Exchange): Promise<Dot> {
  // The marker has an actor of its own, so it depends on no other write and an empty space can take it first.
  const [marker = { run: drawId(world), number: 1 }] = exchange.markers
  await withStream(exchange, (stream) => writeMarker(stream, marker))
  return marker
}

/** Writes another site's marker into a space that is empty or has it already. Closes the stream. */
export async function joinSpace(exchange: Exchange, marker: Dot): Promise<void> {
  await withStream(exchange, async (stream) => {
    const vector = await stream.vector()
    if (vector.size > 0 && !covers(vector, vectorOf(marker)))
      refuse(
        'already-exists',
        'the space has been written to, and is not linked with the inviting site',
        'Join with a new, empty space. Values restored from a backup would count twice.',
      )
    await writeMarker(stream, marker)
  })
}

async function writeMarker(stream: ReplicaStream, dot: Dot): Promise<void> {
  const effect = { type: 'put', timeMs: 0, bytes: EMPTY } as const
  await stream.importDelta(
    encodeCrdtMessage({ type: 'changes', changes: [{ dot, cell: SITE_MARKER_KEY, replaces: [], effect }] }),
  )
}

async function withStream(exchange: Exchange, task: (stream: ReplicaStream) => Promise<void>): Promise<void> {
  try {
    await task(streamOn(exchange, tuningOf({}).timeoutMs))
  } finally {
    exchange.close()
  }
}
