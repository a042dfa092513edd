/**
 * The invariant of the deletion fence: once a space's deletion, or the next creation of its name, has returned, the old
 * generation answers no new call at any server. The exceptions are a quorum that has missed the deletion (SPACE-6), and
 * for lease reads a wrong monotonic clock (CONSISTENCY-15).
 */
import { connectClient, type Client } from '../../client/index.ts'
import { SkeinError, utf8, type GroupId } from '../../platform/base/index.ts'
import type { SimServer } from '../cluster.ts'
import type { Stage } from '../run-case.ts'

const KEY = 'probe'
/** How far a clock may be off, in leases. A leader's lease allows for twice that between two servers. */
const MAX_CLOCK_ERROR = 0.1

export type SpaceCall = 'write' | 'read' | 'lease read'
type Response = { readonly header?: { readonly clusterId: bigint } | undefined }

export interface FenceChecker {
  /** The length of a leader lease in a space, at most. */
  readonly leaseMs: number
  /** Runs a deletion or creation. If that resolves, the generations that preceded it must be fenced. */
  fencing<T>(name: string, call: () => Promise<T>): Promise<T>
  /** Runs a call in the space, and checks which generation has answered. */
  checked<T extends Response>(name: string, kind: SpaceCall, call: () => Promise<T>): Promise<T>
  /** Sends a checked call to one server. Resolves with the generation that has answered, if any. */
  probeAt(server: SimServer, name: string, kind: SpaceCall): Promise<GroupId | undefined>
  /** Sends checked calls to all servers, in the background. */
  probe(name: string, kinds: readonly SpaceCall[]): void
  awaitProbes(): Promise<void>
  readonly problems: readonly string[]
}

export function clientAt({ simulation, access }: Stage, { address }: SimServer, timeoutMs: number): Client {
  const options = { ...access, endpoints: [address], dialLeaders: false, timeoutMs }
  return connectClient(simulation.process('prober').world, options)
}

export function createFenceChecker(stage: Stage, leaseMs: number): FenceChecker {
  const { simulation, cluster } = stage
  const problems: string[] = []
  const probes: Promise<unknown>[] = []
  /** The generations that must be fenced, by cluster id. Replaced on each change, so that a call can keep it. */
  let fenced: ReadonlyMap<bigint, GroupId> = new Map()
  /** The servers' clock offsets before each generation was created, and so before any of its leases. */
  const offsets = new Map<GroupId, readonly number[]>()
  /** The same at each name's latest creation or deletion, for the generation that may follow. */
  const lastOffsets = new Map<string, readonly number[]>()

  const clockOffsets = (): readonly number[] =>
    cluster.servers.map(({ process }) => process.clock.localMs(simulation.nowMs) - simulation.nowMs)
  const hasClockErred = (space: GroupId): boolean => {
    const before = offsets.get(space) ?? []
    return clockOffsets().some((nowMs, i) => Math.abs(nowMs - (before[i] ?? 0)) > MAX_CLOCK_ERROR * leaseMs)
  }

  const checker: FenceChecker = {
    leaseMs,
    problems,
    async fencing(name, call) {
      const earlier = cluster.deletedSpaces.generationsOf(name)
      for (const space of earlier.values()) if (!offsets.has(space)) offsets.set(space, lastOffsets.get(name) ?? [])
      lastOffsets.set(name, clockOffsets())
      const result = await call()
      fenced = new Map([...fenced, ...earlier])
      return result
    },
    async checked(name, kind, call) {
      const fencedAtStart = fenced
      const response = await call()
      const space = response.header && fencedAtStart.get(response.header.clusterId)
      if (space === undefined || cluster.deletedSpaces.mayOutliveDeletion(space)) return response
      if (kind === 'lease read' && hasClockErred(space)) return response
      problems.push(
        `space-fence: ${name} (space ${space}) answers a ${kind} that began after its deletion had returned`,
      )
      return response
    },
    async probeAt(server, name, kind) {
      const client = clientAt(stage, server, leaseMs)
      const call = async (): Promise<Response> =>
        kind === 'write'
          ? client.space(name).put(KEY, server.name)
          : client.space(name).range({ key: utf8(KEY) }, { trustClocks: kind === 'lease read' })
      try {
        const { header } = await checker.checked(name, kind, call)
        return header && cluster.deletedSpaces.generationsOf(name).get(header.clusterId)
      } catch (error) {
        if (error instanceof SkeinError) return undefined
        throw error
      } finally {
        client.close()
      }
    },
    probe(name, kinds) {
      for (const server of cluster.servers.filter(({ up }) => up))
        for (const kind of kinds) probes.push(checker.probeAt(server, name, kind))
    },
    awaitProbes: async () => void (await Promise.all(probes.splice(0))),
  }
  return checker
}
