/**
 * Repeatedly rolls one server of a healed cluster back to the same disk image. Its incarnations start from identical
 * state, like cloned VMs, yet their dots must never collide, and replicas must converge afterwards.
 *
 * Raft cannot tolerate a disk rollback, so the server must lead no group, and is rolled back only if the strong spaces
 * have been idle since the image.
 */
import { SkeinError } from '../../platform/base/index.ts'
import type { SimServer } from '../cluster.ts'
import type { Effect } from '../checkers/index.ts'
import { drawsOf, type Draws } from '../sim/keyed-random.ts'
import { PRESENT, type Route, type Value } from './crdt-history.ts'
import { awaitConvergence, awaitNoMoves, type PartitionContext } from './crdt-partitions.ts'

const TIMES = 3
/** Time limit for a restarted server to accept writes. */
const SERVES_MS = 10_000
const POLL_MS = 50
/** Maximum random delay between writing and rolling the disk back, so that peers have received some of the writes. */
const MAX_UPTIME_MS = 400
const ITEMS = 8

export type RollbackResult = {
  readonly problems: readonly string[]
  /** Number of times the server's disk was rolled back to the image. */
  readonly setBack: number
}

export async function checkDiskRollbacks(context: PartitionContext): Promise<RollbackResult> {
  const { stage } = context
  const draws = drawsOf(stage.seed, 'images', 'all')
  // Wait for the cluster to settle: there may be no leader yet right after a partition.
  const problems = [...(await awaitNoMoves(context))]
  const server = problems.length === 0 ? await chooseServer(context, draws) : undefined
  const id = server?.running?.memberId
  if (server === undefined || id === undefined) return { problems, setBack: 0 }
  const before = stage.cluster.persistedRaftState(id)
  const restore = server.process.disk.image()
  let setBack = 0
  while (setBack < TIMES && problems.length === 0) {
    const item = setBack * ITEMS
    problems.push(...(await use(context, server, `image-${setBack}`, (one) => draws.fraction(item + one))))
    await stage.simulation.sleep(draws.fraction(item + ITEMS - 1) * MAX_UPTIME_MS)
    // Nothing may be awaited between this check and the crash, or the server could acknowledge another entry.
    if (stage.cluster.persistedRaftState(id) !== before) break
    server.crash({ keepWrites: false, silent: draws.fraction(item + ITEMS - 2) < 0.5 })
    // The peers would refuse an older lineage. CRDTs must also survive a rollback that no peer notices.
    const keepLineage = server.process.disk.image('data/lineage')
    restore()
    keepLineage()
    server.start()
    setBack++
  }
  if (problems.length === 0) problems.push(...(await use(context, server, 'image-last', () => 0)))
  if (problems.length === 0) problems.push(...(await awaitNoMoves(context)))
  if (problems.length === 0)
    problems.push(...(await awaitConvergence(context, `${server.name} was rolled back to an old disk image`)))
  return { problems, setBack }
}

/** Draws a server that has a replica of an available space and leads no Raft group. */
async function chooseServer(
  { stage, ledger, spaces, client }: PartitionContext,
  draws: Draws,
): Promise<SimServer | undefined> {
  const leaders = new Set((await client.spaces.list()).map(({ leader }) => leader))
  const able = stage.cluster.servers.filter(
    (server) =>
      server.running !== undefined &&
      !leaders.has(server.running.memberId) &&
      spaces.some((space) => ledger.replicaAt(server, space) !== undefined),
  )
  return able[draws.integer(TIMES * ITEMS, Math.max(1, able.length))]
}

/** Writes a counter, a register and a set in each space through the server, retrying until it serves. */
async function use(
  { stage: { simulation }, ledger, spaces }: PartitionContext,
  server: SimServer,
  name: string,
  fraction: (item: number) => number,
): Promise<readonly string[]> {
  const line: Route = { process: `beside-${server.name}`, server }
  const endMs = simulation.nowMs + SERVES_MS
  const problems: string[] = []
  const write = async (value: Value, effect: Effect): Promise<void> => {
    for (;;) {
      try {
        return await ledger.write(line, value, effect)
      } catch (error) {
        if (!(error instanceof SkeinError)) throw error
        if (simulation.nowMs > endMs)
          return void problems.push(`writable: ${server.name} accepts no write in ${value.space}: ${error.message}`)
        await simulation.sleep(POLL_MS)
      }
    }
  }
  for (const space of spaces) {
    // A server without a replica forwards the write.
    await write({ space, type: 'counter', name: 'visits' }, { type: 'add', amount: 1 + Math.floor(fraction(0) * 9) })
    await write({ space, type: 'register', name: 'image' }, { type: 'put', value: `${name} ${space}` })
    const element = { space, type: 'set', name: 'contested', element: 'a' } as const
    await write(element, fraction(1) < 0.5 ? { type: 'put', value: PRESENT } : { type: 'remove' })
  }
  return problems
}
