/**
 * Partitions a healed cluster and checks availability on each side: a server with a replica accepts writes at once, and
 * any other forwards them to a replica on its side. After healing, replicas must converge. Writes on different sides
 * are certainly concurrent, so the checker knows the exact merged result.
 */
import { SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import type { SimServer } from '../cluster.ts'
import type { Effect, Part } from '../checkers/index.ts'
import type { Stage } from '../run-case.ts'
import { drawsOf, type Draws } from '../sim/keyed-random.ts'
import { PRESENT, type Ledger, type Route, type Shown, type Value } from './crdt-history.ts'
import { awaitStablePlacement } from './stable-placement.ts'

const PARTITION_ROUNDS = 2
const MAX_SIDES = 3
/** Time for servers to detect unreachable peers. */
const FAILURE_DETECTION_MS = 4_500
/** Timeouts for a write to a server with a replica, and for one forwarded, possibly to another continent. */
const WRITE_MS = 2_000
const FORWARDED_WRITE_MS = 10_000
/**
 * Time limit for convergence: allows for reconnecting, anti-entropy, and a retry if the first attempt started before
 * healing.
 */
const CONVERGENCE_MS = 10_000
const POLL_MS = 300
/** Time limit for an election after a partition. */
const LEADER_MS = 15_000
/** Set elements that several sides of a partition add and remove concurrently. */
const CONTESTED = ['a', 'b', 'c', 'd'] as const
/** Minimum and maximum Earth-Mars round trip. */
const FAR_MS = [364_000, 2_675_000] as const

export type PartitionContext = {
  readonly stage: Pick<Stage, 'seed' | 'simulation' | 'cluster'>
  readonly ledger: Ledger
  readonly spaces: readonly string[]
  /** A client with all servers as endpoints. */
  readonly client: Client
  /** True if the cluster re-creates a partitioned server's replicas on other servers. */
  readonly doMove: boolean
}

/**
 * Partitions the cluster several times, writes on each side, and checks convergence after healing. Returns the problems
 * found.
 */
export async function checkPartitions(context: PartitionContext): Promise<readonly string[]> {
  const { stage, spaces } = context
  const problems = [...(await awaitNoMoves(context)), ...(await awaitConvergence(context, 'the end of all faults'))]
  for (let cut = 1; cut <= PARTITION_ROUNDS && problems.length === 0; cut++) {
    const draws = drawsOf(stage.seed, 'cut', String(cut))
    // Include servers that are still joining, or they would bridge the partition.
    const servers = stage.cluster.servers.filter(({ removed }) => !removed)
    if (servers.length < 2) return problems
    const parts = drawSides(servers, draws)
    const heal = separate(context, servers, parts, draws)
    const act = async (server: SimServer, place: number): Promise<void> => {
      const part = { cut, part: parts[place] ?? 0 }
      const own = drawsOf(stage.seed, `cut ${cut}`, server.name)
      const reached = servers.filter((_, other) => parts[other] === part.part)
      for (const [number, space] of spaces.entries())
        problems.push(
          ...(await writeAlone(context, { server, part, reached, space }, (item) => own.fraction(number * 64 + item))),
        )
    }
    await Promise.all(servers.map(act))
    heal()
    if (context.doMove) problems.push(...(await awaitNoMoves(context)))
    problems.push(...(await awaitConvergence(context, `the end of partition ${cut}`)))
  }
  return problems
}

/** Waits until no replica is moving. */
export async function awaitNoMoves({ stage, client }: PartitionContext): Promise<readonly string[]> {
  const { simulation, cluster } = stage
  const endMs = simulation.nowMs + LEADER_MS
  for (;;) {
    try {
      // Every server applies this write, which lets the lab's observers see each server's current replicas.
      await client.put('all', 'mended')
      return await awaitStablePlacement(client, async (ms) => simulation.sleep(ms), { cluster })
    } catch (error) {
      // There may be no leader yet right after a partition.
      if (!(error instanceof SkeinError) || simulation.nowMs > endMs) throw error
      await simulation.sleep(POLL_MS)
    }
  }
}

/** Randomly assigns each server to one of at least two sides of a network partition. */
function drawSides(servers: readonly SimServer[], draws: Draws): readonly number[] {
  const count = 2 + draws.integer(0, MAX_SIDES - 1)
  const parts = servers.map((_, place) => draws.integer(1 + place, count))
  return parts.every((part) => part === parts[0]) ? parts.map((part, place) => (place === 0 ? part + 1 : part)) : parts
}

/** Partitions the sides, by blocking links or by delays longer than the run. Returns a function that heals them. */
function separate(
  { stage: { simulation } }: PartitionContext,
  servers: readonly SimServer[],
  parts: readonly number[],
  draws: Draws,
): () => void {
  const [nearestMs, farthestMs] = FAR_MS
  const how = draws.fraction(32)
  const addedMs = (nearestMs + draws.fraction(33) * (farthestMs - nearestMs)) / 2
  const undos: (() => void)[] = []
  for (const [place, from] of servers.entries())
    for (const [other, to] of servers.entries()) {
      if (parts[place] === parts[other]) continue
      undos.push(simulation.link(from.name, to.name).impair(how < 0.3 ? { addedMs } : { blocked: true }))
      if (how > 0.7) simulation.resetConnections(from.name, to.name)
    }
  return () => {
    for (const undo of undos) undo()
  }
}

type Alone = {
  readonly server: SimServer
  readonly part: Part
  /** The servers on the same side of the partition. */
  readonly reached: readonly SimServer[]
  readonly space: string
}

async function writeAlone(
  { stage: { simulation }, ledger }: PartitionContext,
  { server, part, reached, space }: Alone,
  fraction: (item: number) => number,
): Promise<readonly string[]> {
  const hasReplica = ledger.replicaAt(server, space) !== undefined
  if (server.running === undefined) return []
  if (!hasReplica && !reached.some((other) => ledger.replicaAt(other, space) !== undefined)) return []
  if (!hasReplica) await simulation.sleep(FAILURE_DETECTION_MS)
  const line: Route = { process: `beside-${server.name}`, server, part, timeoutMs: WRITE_MS }
  const problems: string[] = []
  const endMs = simulation.nowMs + FORWARDED_WRITE_MS
  const must = async (call: () => Promise<unknown>): Promise<void> => {
    try {
      await call()
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      // Retry: the forwarding connection may predate the target server's power loss.
      if (!hasReplica && simulation.nowMs < endMs) return must(call)
      // A failed write is no violation if the server's replica was meanwhile scheduled for removal.
      if (hasReplica && ledger.replicaAt(server, space) === undefined) return
      const what = hasReplica ? `has a replica of ${space}` : `reaches a replica of ${space}`
      problems.push(`writable: ${server.name} ${what} but does not accept a write: ${error.code}: ${error.message}`)
    }
  }
  const write = (value: Omit<Value, 'space'>, effect: Effect): Promise<void> =>
    must(async () => ledger.write(line, { space, ...value }, effect))
  const name = `cut-${part.cut}`
  await write({ type: 'register', name }, { type: 'put', value: `${name} ${server.name}` })
  await write({ type: 'counter', name: 'visits' }, { type: 'add', amount: 1 + Math.floor(fraction(0) * 9) })
  for (const [item, element] of CONTESTED.entries()) {
    const value = { type: 'set', name: 'contested', element } as const
    const drawn = fraction(1 + item)
    if (drawn < 0.3) await write(value, { type: 'put', value: PRESENT })
    else if (drawn < 0.6) {
      await must(async () => ledger.read(line, { space, ...value }))
      await write(value, { type: 'remove' })
    }
  }
  return problems
}

/** Waits until all replicas of each space have converged. */
export async function awaitConvergence(context: PartitionContext, since: string): Promise<string[]> {
  const found = await Promise.all(context.spaces.map(async (space) => equal(context, space, since)))
  return found.flat()
}

async function equal(
  { stage: { simulation, cluster }, ledger }: PartitionContext,
  space: string,
  since: string,
): Promise<readonly string[]> {
  const endMs = simulation.nowMs + CONVERGENCE_MS
  for (;;) {
    await simulation.sleep(POLL_MS)
    const isLate = simulation.nowMs > endMs
    const seen: { readonly name: string; readonly all: ReadonlyMap<string, Shown> }[] = []
    for (const server of cluster.servers) {
      if (ledger.replicaAt(server, space) === undefined) continue
      const line = { process: `beside-${server.name}`, server }
      seen.push({ name: server.name, all: await ledger.readAll(line, space) })
    }
    const [first] = seen
    if (first === undefined) return [`replicas: no server knows that it has a replica of ${space} after ${since}`]
    const differences = seen.flatMap(({ name, all }) =>
      Array.from(all).flatMap(([cell, shown]) =>
        JSON.stringify(shown) === JSON.stringify(first.all.get(cell))
          ? []
          : [
              `${name} shows ${JSON.stringify(shown)} as ${cell}, and ${first.name} ${JSON.stringify(first.all.get(cell))}`,
            ],
      ),
    )
    if (differences.length === 0) {
      ledger.settled(space, first.all)
      return []
    }
    if (isLate) return [`equal: ${CONVERGENCE_MS} ms after ${since}, ${differences[0]}`]
  }
}
