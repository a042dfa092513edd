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
  heard(answer: Partial<AvailableWriteResponse>): void
}

export function createOwnWrites(): OwnWrites {
  /** The sequence number of this client's latest write, by actor id, least recently written first. */
  const numbers = new Map<bigint, number>()

  return {
    names: () => Array.from(numbers, ([run, number]) => ({ run, number })),
    heard({ name, lacking = [] }) {
      // Drop dots that the replica timed out waiting for, or every later call would wait too.
      for (const dot of lacking) if (numbers.get(dot.run) === dot.number) numbers.delete(dot.run)
      if (name === undefined || name.number <= (numbers.get(name.run) ?? 0)) return
      numbers.delete(name.run)
      numbers.set(name.run, name.number)
      const [oldest] = numbers.keys()
      if (numbers.size > MAX_ACTORS && oldest !== undefined) numbers.delete(oldest)
    },
  }
}
