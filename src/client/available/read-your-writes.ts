/**
 * Read-your-writes for available spaces. The client sends the dots of its latest writes with each call, and a replica
 * that lacks one waits briefly for it, so the client sees its writes even after a failover.
 */
import type { AvailableWriteResponse, Dot } from '../../protocol/wire/index.ts'

/** The client keeps the dot (actor id, sequence number) of its latest write for at most this many actors. */
const MAX_ACTORS = 16

export interface OwnWrites {
  /** Returns the latest dot per actor. A replica that has a dot also has that actor's earlier ones. */
  names(): readonly Dot[]
  /** Records the dot of this client's write from a server's response. */
  record(answer: Partial<AvailableWriteResponse>): void
}

export function createOwnWrites(): OwnWrites {
  /** The sequence number of this client's latest write, by actor id, least recently written first. */
  const sequenceByActor = new Map<bigint, number>()

  return {
    names: () => Array.from(sequenceByActor, ([actorId, sequence]) => ({ run: actorId, number: sequence })),
    record({ name, lacking = [] }) {
      // Drop dots that the replica timed out waiting for, or every later call would wait too.
      for (const dot of lacking) if (sequenceByActor.get(dot.run) === dot.number) sequenceByActor.delete(dot.run)
      if (name === undefined || name.number <= (sequenceByActor.get(name.run) ?? 0)) return
      sequenceByActor.delete(name.run)
      sequenceByActor.set(name.run, name.number)
      const [oldest] = sequenceByActor.keys()
      if (sequenceByActor.size > MAX_ACTORS && oldest !== undefined) sequenceByActor.delete(oldest)
    },
  }
}
