/**
 * Groups spaces with identical event histories, so that a cluster with a thousand spaces is analysed once per group.
 */
import { numbersIn, type HistoryEvent, type HistorySpace, type SpaceRanges } from '../../protocol/wire/index.ts'

/** A non-empty, sorted group of space numbers. */
export type SpaceGroup = readonly [number, ...number[]]

/** Maps each event's list of spaces to the groups of identical history in it. No group is only partly in a list. */
export function groupSpaces(
  events: readonly HistoryEvent[],
  spaces: ReadonlyMap<number, HistorySpace>,
): ReadonlyMap<SpaceRanges, readonly SpaceGroup[]> {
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
    // Group spaces by their replicas' servers too, because the cause of an outage depends on replica placement.
    const key = `${places.join()} ${spaces.get(number)?.servers.join()}`
    const group = groups.get(key)
    if (group === undefined) groups.set(key, { places, numbers: [number] })
    else group.numbers.push(number)
  }
  const found = [...lists].map((list) => [list, [] as SpaceGroup[]] as const)
  for (const { places, numbers } of groups.values()) for (const place of places) found[place]?.[1].push(numbers)
  return new Map(found)
}
