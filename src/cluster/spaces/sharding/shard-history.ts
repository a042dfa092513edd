/** Builds the shard section of `/history`: each shard's size, write rate and origin. */
import type { HistoryShard, HistoryEvent } from '../../../protocol/wire/index.ts'
import { spaceNameOf } from '../../../replication/replica/index.ts'
import type { SpacesContext } from '../context.ts'

export function shardHistoryOf(
  { home, served }: SpacesContext,
  events: readonly HistoryEvent[],
): readonly HistoryShard[] {
  const spaces = home.spaces()
  const splits = new Map(events.flatMap((event) => (event.type === 'cut' ? [[event.part, event] as const] : [])))
  return spaces.flatMap((space): readonly HistoryShard[] => {
    const { name, part } = space
    if (part === undefined) return []
    const stats = served.statsOf(space)
    const splitEvent = splits.get(name)
    // The split event may have expired from the history, so fall back to the parent shard recorded in the catalogue.
    const parent = spaces.find(({ number }) => number === part.cutFrom?.parent)?.name
    const cut =
      splitEvent === undefined
        ? parent && { from: parent }
        : { from: splitEvent.from, why: splitEvent.why, atMs: splitEvent.atMs }
    return [{ space: spaceNameOf(space), part: name, ...stats, ...(cut && { cut }) }]
  })
}
