/**
 * Helpers for scripted replica moves in an available space: partitions, slow links, and continuous readers and writers.
 */
import { SkeinError } from '../../platform/base/index.ts'
import type { SpaceInfo } from '../../client/index.ts'
import type { SimServer } from '../cluster.ts'
import type { Draws } from '../sim/keyed-random.ts'
import { PRESENT, type Value } from './crdt-history.ts'
import { awaitConvergence, type PartitionContext } from './crdt-partitions.ts'

/** Ample time for a new replica to catch up on a healthy network. */
const CATCH_UP_MS = 12_000
export const POLL_MS = 50
const ELECTION_MS = 1_000
const MAX_ELECTIONS = 6
const PAUSE_MS = 40
const OFTEN_MS = 5
const WRITE_MS = 1_000
/** Latency added to the new replica's links, to prolong its catch-up. */
const SLOWER_MS = 100
/** Set elements that all replicas have before new ones are added. */
const KNOWN = ['a', 'b', 'c', 'd', 'e', 'f'] as const

export type Trial = PartitionContext & {
  readonly space: string
  readonly draws: Draws
  readonly servers: readonly SimServer[]
}
export type Pair = readonly [SimServer, SimServer]

/**
 * Moves the home group's leadership to a server without a replica, so that placement changes still arrive while the
 * replicas are partitioned from each other. Returns the servers with replicas.
 */
export async function letOthersLead({ stage, ledger, space, servers }: Trial): Promise<readonly SimServer[]> {
  const { simulation, cluster } = stage
  const having = servers.filter((server) => ledger.replicaAt(server, space) !== undefined)
  for (let turn = 0; turn < MAX_ELECTIONS; turn++) {
    const leader = cluster.leader()
    if (leader !== undefined && !having.includes(leader)) break
    leader?.crash()
    await simulation.sleep(ELECTION_MS)
    leader?.start()
    await simulation.sleep(ELECTION_MS)
  }
  return having
}

/** Adds latency to all of the server's links. Returns an undo function. */
export function slow({ stage: { simulation }, servers }: Trial, server: SimServer): () => void {
  const undos = servers.flatMap((other) =>
    other === server
      ? []
      : [
          simulation.link(other.name, server.name).impair({ addedMs: SLOWER_MS }),
          simulation.link(server.name, other.name).impair({ addedMs: SLOWER_MS }),
        ],
  )
  return () => {
    for (const undo of undos) undo()
  }
}

const knownIn = (space: string, element: string): Value => ({ space, type: 'set', name: 'known', element })

/**
 * Writes the set elements that new replicas must later serve, and waits for convergence. Returns the problems found.
 */
export async function writeKnown(trial: Trial, server: SimServer): Promise<readonly string[]> {
  for (const element of KNOWN)
    await trial.ledger.write({ process: 'known', server }, knownIn(trial.space, element), {
      type: 'put',
      value: PRESENT,
    })
  return awaitConvergence(trial, 'a few writes')
}

/** Writes through every server until the returned function is called, which awaits the last write. */
export function writeContinuously(
  { stage: { simulation }, ledger, space, servers }: Trial,
  name: string,
): () => Promise<void> {
  const until = { isOver: false }
  const work = servers.map(async (server) => {
    const line = { process: `beside-${server.name}`, server, timeoutMs: WRITE_MS }
    for (let i = 0; !until.isOver; i++) {
      const value = { space, type: 'set', name, element: `${server.name}-${i}` } as const
      await ledger.write(line, value, { type: 'put', value: PRESENT }).catch(ignoreRefusal)
      await simulation.sleep(PAUSE_MS)
    }
  })
  return async () => {
    until.isOver = true
    await Promise.all(work)
  }
}

/**
 * Reads the pre-written set elements from a new replica as soon as it serves, until the returned function is called.
 * The reads are recorded for the checker.
 */
export function readContinuously(
  { stage: { simulation }, ledger, space }: Trial,
  server: SimServer,
): () => Promise<void> {
  const until = { isOver: false }
  const look = async (): Promise<void> => {
    const line = { process: 'looking', server, timeoutMs: WRITE_MS }
    while (!until.isOver) {
      if (ledger.replicaAt(server, space) !== undefined)
        await Promise.all(KNOWN.map(async (element) => ledger.read(line, knownIn(space, element)).catch(ignoreRefusal)))
      await simulation.sleep(OFTEN_MS)
    }
  }
  const looking = look()
  return async () => {
    until.isOver = true
    await looking
  }
}

function ignoreRefusal(error: unknown): void {
  if (!(error instanceof SkeinError)) throw error
}

/** Partitions each pair of servers. Returns a function that heals them. */
export function partition({ stage: { simulation } }: Trial, pairs: readonly Pair[]): () => void {
  const undos = pairs.flatMap(([one, other]) => [
    simulation.link(one.name, other.name).impair({ blocked: true }),
    simulation.link(other.name, one.name).impair({ blocked: true }),
  ])
  return () => {
    for (const undo of undos.splice(0)) undo()
  }
}

/** Waits until the space satisfies `isRight`. On timeout, returns a description of its replicas. */
export async function awaitReplicas(
  { stage: { simulation }, client, space }: Trial,
  isRight: (space: SpaceInfo) => boolean,
): Promise<string | undefined> {
  const endMs = simulation.nowMs + CATCH_UP_MS
  for (;;) {
    const found = await client.spaces.list().catch(ignoreRefusal)
    const info = found?.find(({ name }) => name === space)
    if (info !== undefined && isRight(info)) return undefined
    if (simulation.nowMs > endMs) {
      const replicas = info?.replicas.map(({ name, state = 'stays' }) => `${name} ${state}`) ?? []
      return `${CATCH_UP_MS} ms later the replicas are ${replicas.join(', ')}, while all clients write`
    }
    await simulation.sleep(POLL_MS)
  }
}
