/**
 * Ground truth about the generations of spaces, for the invariant of the deletion fence (`scenarios/space-fence.ts`).
 * A deletion cannot stop a quorum that it does not reach, or that loses it in a crash.
 */
import { generationIdOf } from '../../cluster/member/index.ts'
import { clusterId, groupId, LEVELS, memberId, type GroupId, type MemberId } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { SpaceRecord } from '../../protocol/wire/index.ts'
import type { SimServer } from '../sim-server.ts'
import type { HomeState } from './home-state.ts'

export interface DeletedSpaces {
  /** The space's past and present generations, by the cluster id that their responses carry. */
  generationsOf(name: string): ReadonlyMap<bigint, GroupId>
  /** Whether SPACE-6 lets this generation serve after its deletion has returned. */
  mayOutliveDeletion(space: GroupId): boolean
  /** The names that tombstones hold. */
  tombstones(): readonly string[]
}

type Generation = {
  /** Its last record in the catalogue. */
  record: SpaceRecord
  readonly hasFence: boolean
  /** The servers that a fence gave up on, or that have restarted since the deletion. */
  readonly missed: Set<MemberId>
}

export function trackDeletedSpaces(servers: readonly SimServer[]): {
  readonly facts: DeletedSpaces
  readonly onHomeState: (state: HomeState) => void
  /** Wraps the World of a server that starts. */
  readonly listen: (name: string, world: World) => World
} {
  const generations = new Map<GroupId, Generation>()
  let home: HomeState | undefined
  return {
    onHomeState(state) {
      home = state
      for (const record of state.spaces) {
        const known = generations.get(record.number)
        if (known !== undefined) known.record = record
        else generations.set(record.number, { record, hasFence: state.level >= LEVELS.tombstones, missed: new Set() })
      }
    },
    listen(name, world) {
      const self = servers.find((server) => server.name === name)?.member?.id
      const existing = new Set(home?.spaces.map(({ number }) => number))
      for (const [number, { missed }] of generations) if (self !== undefined && !existing.has(number)) missed.add(self)
      return {
        ...world,
        diagnostics: {
          enabled: (level) => world.diagnostics.enabled(level),
          log(level, event, fields) {
            if (event === 'deletion-unconfirmed')
              generations
                .get(groupId(Number(fields?.['number'])))
                ?.missed.add(memberId(BigInt(fields?.['member'] ?? 0)))
            world.diagnostics.log(level, event, fields)
          },
        },
      }
    },
    facts: {
      generationsOf(name) {
        const cluster = servers.find(({ running }) => running !== undefined)?.running?.clusterId
        if (cluster === undefined) return new Map()
        const named = Array.from(generations.values(), ({ record }) => record).filter((one) => one.name === name)
        return new Map(named.map(({ number }) => [generationIdOf(clusterId(cluster), number, home?.identity), number]))
      },
      mayOutliveDeletion(space) {
        const generation = generations.get(space)
        return generation !== undefined && (!generation.hasFence || mayBeQuorum(generation))
      },
      tombstones: () => home?.tombstones ?? [],
    },
  }
}

/** A joining or leaving replica may or may not vote, so it counts only if it has missed the deletion. */
function mayBeQuorum({ record, missed }: Generation): boolean {
  const unaware = record.copies.filter(({ server }) => missed.has(server))
  const stopped = record.copies.filter(({ server, state }) => !missed.has(server) && state === 'stays')
  return unaware.length > stopped.length
}
