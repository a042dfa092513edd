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
  const positionsOf = new Map<number, number[]>()
  for (const [position, list] of [...lists].entries())
    for (const number of numbersIn(list)) {
      const positions = positionsOf.get(number)
      if (positions === undefined) positionsOf.set(number, [position])
      else positions.push(position)
    }
  const groups = new Map<string, { readonly positions: readonly number[]; readonly numbers: [number, ...number[]] }>()
  for (const number of [...positionsOf.keys()].toSorted((a, b) => a - b)) {
    const positions = positionsOf.get(number) ?? []
    // Group spaces by their replicas' servers too, because the cause of an outage depends on replica placement.
    const key = `${positions.join()} ${spaces.get(number)?.servers.join()}`
    const group = groups.get(key)
    if (group === undefined) groups.set(key, { positions, numbers: [number] })
    else group.numbers.push(number)
  }
  const groupsByList = [...lists].map((list) => [list, [] as SpaceGroup[]] as const)
  for (const { positions, numbers } of groups.values())
    for (const position of positions) groupsByList[position]?.[1].push(numbers)
  return new Map(groupsByList)
}
