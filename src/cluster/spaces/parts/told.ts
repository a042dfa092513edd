/** Builds the shard section of `/history`: each shard's size, write rate and origin. */
import type { PartOfPast, PastEvent } from '../../../protocol/wire/index.ts'
import { spaceNameOf } from '../../../replication/replica/index.ts'
import type { SpaceKeeping } from '../keeping.ts'

export function partsOfPast({ home, served }: SpaceKeeping, events: readonly PastEvent[]): readonly PartOfPast[] {
  const spaces = home.spaces()
  const cuts = new Map(events.flatMap((event) => (event.type === 'cut' ? [[event.part, event] as const] : [])))
  return spaces.flatMap((space): readonly PartOfPast[] => {
    const { name, part } = space
    if (part === undefined) return []
    const figures = served.figuresOf(space)
    const told = cuts.get(name)
    // Events expire, but the catalogue always knows the parent shard.
    const giver = spaces.find(({ number }) => number === part.cutFrom?.giver)?.name
    const cut = told === undefined ? giver && { from: giver } : { from: told.from, why: told.why, atMs: told.atMs }
    return [{ space: spaceNameOf(space), part: name, ...figures, ...(cut && { cut }) }]
  })
}
