/** Names the load that more servers would not help. The texts appear at `GET /scale`, so they contain no key. */
import type { ScalingNote } from '../../protocol/wire/index.ts'
import { OVERLOADED, WAITING_MS, type ClusterLoad, type LoadLimit, type ServerLoad } from './cluster-load.ts'

const MAX_GROUPS = 5

/** Whether moves could take enough load off the server. */
export const isSpreadable = ({ load, fixedLoad, isMachineFull }: ServerLoad): boolean =>
  !isMachineFull && fixedLoad <= load / 2

export function bottlenecksOf({ servers, groups }: ClusterLoad): readonly ScalingNote[] {
  // An idle server also waits if other programs take its core.
  const stuck = servers.filter((load) => load.load > OVERLOADED && load.waitMs > WAITING_MS && !isSpreadable(load))
  const ids = new Set(stuck.map(({ server }) => server))
  const notes: ScalingNote[] = groups
    .flatMap(({ name, server, limit }) =>
      limit !== undefined && ids.has(server) ? [{ kind: limit.type, text: `${name}: ${describe(limit)}` }] : [],
    )
    .slice(0, MAX_GROUPS)
  const addNote = (kind: string, matches: (server: ServerLoad) => boolean, why: string): void => {
    const { length } = stuck.filter(matches)
    if (length > 0) notes.push({ kind, text: `${length} of them: ${why}` })
  }
  addNote('machine', (load) => load.isMachineFull && load.busyShare > 0.5, 'their machines have no free core')
  addNote(
    'forwarding',
    (load) => load.relayLoad > load.load / 4,
    'they forward calls, so give the clients more endpoints',
  )
  addNote(
    'other',
    (load) => load.otherLoad > load.load / 4 && !load.isMachineFull,
    'objects, watches or an embedding program keep them busy',
  )
  return notes
}

function describe(limit: LoadLimit): string {
  switch (limit.type) {
    case 'default':
      return 'it stays on the home servers, so move keys to other spaces'
    case 'unsharded':
      return 'it is not sharded'
    case 'partition-key':
      return `one partition key has ${Math.round(limit.share * 100)} % of its load`
    case 'unsplittable':
      return 'no split would divide its load'
    default:
      return limit satisfies never
  }
}
