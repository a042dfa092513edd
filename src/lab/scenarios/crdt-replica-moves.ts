/**
 * Scripted replica moves of an available space, in a healed cluster under continuous writes. Checks that:
 *
 * - a departing replica is deleted only after others have all its writes;
 * - a new replica serves only once it has all previously converged data (`incomplete`);
 * - a new replica catches up in bounded time (`catches-up`).
 */
import { drawsOf } from '../sim/keyed-random.ts'
import { awaitConvergence, awaitNoMoves, type PartitionContext } from './crdt-partitions.ts'
import type { Pair, Trial } from './crdt-move-helpers.ts'
import {
  awaitReplicas,
  partition,
  letOthersLead,
  POLL_MS,
  readContinuously,
  slow,
  writeContinuously,
  writeKnown,
} from './crdt-move-helpers.ts'
import { isDataServer, type SimServer } from '../cluster.ts'

/** How long the new replica's server stays partitioned from the existing replicas. */
const APART_MS = 1_200
/** Time for servers to detect unreachable peers. */
const FAILURE_DETECTION_MS = 4_500
/** Number of replicas added at once. */
const NEW_REPLICAS = 2
/** Filler values that total more data than fits in one anti-entropy message. */
const BALLAST = { count: 40, bytes: 40_000 } as const

/** Runs the scripted replica moves (move one, shrink to one, add several) and returns the problems found. */
export async function checkReplicaMoves(context: PartitionContext): Promise<readonly string[]> {
  const [space = ''] = context.spaces
  const ballast = context.client.space(space, { kind: 'available' })
  for (let i = 0; i < BALLAST.count; i++) await ballast.register(`ballast-${i}`).put('x'.repeat(BALLAST.bytes))
  for (const [number, move] of [moveOne, shrinkToOne, addSeveral].entries()) {
    const problems = [
      ...(await awaitNoMoves(context)),
      ...(await awaitConvergence(context, `the end of ${number} moves`)),
    ]
    const servers = context.stage.cluster.servers.filter(({ removed, running }) => !removed && running !== undefined)
    const draws = drawsOf(context.stage.seed, 'move', String(number))
    if (problems.length === 0) problems.push(...(await move({ ...context, space, draws, servers })))
    if (problems.length > 0) return problems
  }
  return [...(await awaitNoMoves(context)), ...(await awaitConvergence(context, 'the end of all moves'))]
}

/**
 * Moves a replica to a server that at first reaches no existing replica. The old replica stays isolated, accepting
 * writes that only it has, until the new one has caught up.
 */
async function moveOne(trial: Trial): Promise<readonly string[]> {
  const { stage, client, space, draws, servers } = trial
  const { simulation, cluster } = stage
  const having = await letOthersLead(trial)
  const from = having[draws.integer(0, having.length)]
  const targets = await possibleTargets(trial)
  const free = targets.filter((server) => !having.includes(server) && server !== cluster.leader())
  // Prefer a data server: three home servers lose their quorum if one is isolated and the other two are partitioned.
  const to = free.find(isDataServer) ?? free[0]
  const [old, member] = [from?.running?.memberId, to?.running?.memberId]
  // Skip the check if the cluster is too small to move a replica.
  if (from === undefined || to === undefined || old === undefined || member === undefined || having.length < 2)
    return []
  const isolation = servers.filter((server) => server !== from).map((other): Pair => [from, other])
  const separation = having.map((server): Pair => [server, to])
  // The move is a write to the catalogue.
  if (!keepsQuorum(servers, [...isolation, ...separation])) return []
  const problems = await writeKnown(trial, from)
  if (problems.length > 0) return problems

  const endWrites = writeContinuously(trial, 'come')
  const endLooks = readContinuously(trial, to)
  const hurry = slow(trial, to)
  const comeBack = partition(trial, isolation)
  const heal = partition(trial, separation)
  await simulation.sleep(POLL_MS)
  await client.spaces.move(space, old, member)
  await simulation.sleep(APART_MS)
  heal()
  const why = await awaitReplicas(trial, ({ replicas }) =>
    replicas.some((replica) => replica.memberId === member && replica.state === undefined),
  )
  comeBack()
  await Promise.all([endWrites(), endLooks()])
  hurry()
  return why === undefined ? [] : [`catches-up: ${to.name} should have a replica, and ${why}`]
}

/**
 * Shrinks to one replica while the departing ones reach each other but not the survivor. None may be deleted before the
 * survivor has its last writes.
 */
async function shrinkToOne(trial: Trial): Promise<readonly string[]> {
  const { stage, client, space, servers } = trial
  const having = await letOthersLead(trial)
  if (having.length < 3 || !keepsQuorum(servers, pairsOf(having))) return []
  const endWrites = writeContinuously(trial, 'go')
  const heals = new Map(pairsOf(having).map((pair) => [pair, partition(trial, [pair])]))
  await stage.simulation.sleep(POLL_MS)
  await client.spaces.resize(space, 1)
  let staying: readonly string[] = []
  await awaitReplicas(trial, ({ replicas }) => {
    staying = replicas.flatMap(({ name, state }) => (state === undefined ? [name] : []))
    return staying.length === 1
  })
  for (const [pair, heal] of heals) if (pair.every(({ name }) => !staying.includes(name))) heal()
  await stage.simulation.sleep(FAILURE_DETECTION_MS)
  for (const heal of heals.values()) heal()
  const why = await awaitReplicas(trial, ({ replicas }) => replicas.length === 1)
  await endWrites()
  if (why !== undefined) return [`replica-removal: one replica should remain, and ${why}`]
  // The surviving replica must now have every write of the deleted ones.
  return awaitConvergence(trial, 'the removal of all replicas but one')
}

/** A replaced server takes no replicas. It keeps running if the faults left its successor unstarted. */
async function possibleTargets({ client, servers }: Trial): Promise<readonly SimServer[]> {
  const { members } = await client.memberList({ linearizable: true })
  const replaced = members.flatMap(({ replaces }) => replaces ?? [])
  return servers.filter(({ member }) => !replaced.some((id) => id === member?.id))
}

/** Whether a voter of the home group still reaches a quorum while these pairs are partitioned. */
function keepsQuorum(servers: readonly SimServer[], partitioned: readonly Pair[]): boolean {
  const voters = servers.filter((server) => !isDataServer(server) && server.running?.status().isLearner !== true)
  const reaches = (one: SimServer, other: SimServer): boolean =>
    one === other || !partitioned.some((pair) => pair.includes(one) && pair.includes(other))
  return voters.some((one) => voters.filter((other) => reaches(one, other)).length > voters.length / 2)
}

const pairsOf = (servers: readonly SimServer[]): readonly Pair[] =>
  servers.flatMap((one, place) => servers.slice(place + 1).map((other): Pair => [one, other]))

/**
 * Adds several replicas while the only populated one is partitioned away. The new ones reach each other, and must not
 * conclude that the space is empty.
 */
async function addSeveral(trial: Trial): Promise<readonly string[]> {
  const { stage, client, space, servers } = trial
  const having = await letOthersLead(trial)
  const [from] = having
  const others = servers.filter((server) => server !== from)
  const targets = (await possibleTargets(trial)).filter((server) => server !== from)
  if (from === undefined || having.length > 1 || targets.length < NEW_REPLICAS) return []
  const isolation = others.map((other): Pair => [from, other])
  if (!keepsQuorum(servers, isolation)) return []
  const problems = await writeKnown(trial, from)
  if (problems.length > 0) return problems
  const comeBack = partition(trial, isolation)
  const looks = others.map((server) => readContinuously(trial, server))
  await stage.simulation.sleep(POLL_MS)
  await client.spaces.resize(space, 1 + NEW_REPLICAS)
  await stage.simulation.sleep(FAILURE_DETECTION_MS)
  comeBack()
  const why = await awaitReplicas(
    trial,
    ({ replicas }) => replicas.length > NEW_REPLICAS && replicas.every(({ state }) => state === undefined),
  )
  await Promise.all(looks.map(async (end) => end()))
  return why === undefined ? [] : [`catches-up: ${NEW_REPLICAS} servers should have replicas, and ${why}`]
}
