/** Coalesces socket writes: a session with output marks itself, and is flushed once at the end of the turn. */
import type { World } from '../../platform/world/index.ts'

export interface Flushable {
  flush(): void
}

export interface Flusher {
  mark(session: Flushable): void
}

export function createFlusher(world: World): Flusher {
  let marked: Set<Flushable> = new Set()
  const flushAll = (): void => {
    const now = marked
    marked = new Set()
    for (const session of now) session.flush()
  }
  return {
    mark(session) {
      if (marked.size === 0) world.endOfTurn(flushAll)
      marked.add(session)
    },
  }
}
