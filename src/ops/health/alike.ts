/**
 * Finds spaces to which the same has happened. A cluster may have a thousand spaces, and most of their events are about many at once, so
 * their past is worked out once for all that are alike.
 */
import type { PastEvent, SpaceOfPast, SpaceRanges } from '../../protocol/wire/index.ts'
import { numbersIn } from '../../protocol/wire/index.ts'

/** At least one space, in order. */
export type Alike = readonly [number, ...number[]]

/** Returns for each list of spaces in the events which groups it has. A group is in a list as a whole, or not at all. */
export function spacesAlike(
  events: readonly PastEvent[],
  spaces: ReadonlyMap<number, SpaceOfPast>,
): ReadonlyMap<SpaceRanges, readonly Alike[]> {
  const lists = new Set(events.flatMap((event) => ('spaces' in event ? [event.spaces] : [])))
  const placesOf = new Map<number, number[]>()
  for (const [place, list] of [...lists].entries())
    for (const number of numbersIn(list)) {
      const places = placesOf.get(number)
      if (places === undefined) placesOf.set(number, [place])
      else places.push(place)
    }
  const groups = new Map<string, { readonly places: readonly number[]; readonly numbers: [number, ...number[]] }>()
  for (const number of [...placesOf.keys()].toSorted((one, other) => one - other)) {
    const places = placesOf.get(number) ?? []
    // Why nothing could be written also depends on where the copies are.
    const key = `${places.join()} ${spaces.get(number)?.servers.join()}`
    const group = groups.get(key)
    if (group === undefined) groups.set(key, { places, numbers: [number] })
    else group.numbers.push(number)
  }
  const found = [...lists].map((list) => [list, [] as Alike[]] as const)
  for (const { places, numbers } of groups.values()) for (const place of places) found[place]?.[1].push(numbers)
  return new Map(found)
}
