/** Checks that membership converges at the end of a run with joins and removals. */
import { SkeinError } from '../platform/base/index.ts'
import { connectClient } from '../client/index.ts'
import type { Member } from '../protocol/etcd/index.ts'
import type { World } from '../platform/world/index.ts'
import type { SimCluster, SimServer } from './cluster.ts'
import { examine } from './doctor.ts'
import type { Simulation } from './sim/simulation.ts'

const CALL_MS = 4_000
/** Time limit for membership to converge after all faults have healed. */
const CONVERGENCE_TIMEOUT_MS = 60_000

/**
 * Waits until every joined server is a voter, every removed server has stopped, and no join is pending; a late joiner
 * could get replicas that the checkers do not know. Returns the members, and the remaining problems on timeout.
 */
export async function awaitStableMembership(
  simulation: Simulation,
  cluster: SimCluster,
): Promise<{
  readonly servers: readonly SimServer[]
  readonly withSuccessor: readonly string[]
  readonly problems: readonly string[]
}> {
  const { world } = simulation.process('settle')
  const end = simulation.nowMs + CONVERGENCE_TIMEOUT_MS
  let servers: readonly SimServer[] = []
  let withSuccessor: readonly string[] = []
  let problems: readonly string[] = ['members-converge: no server returns the member list']
  const hasAskedOthers = new Set<string>()
  /**
   * Servers that are not cluster members. This loop has started each once, and leaves it down if the cluster rejected
   * it.
   */
  let outside: readonly SimServer[] = []
  while (problems.length > 0 && simulation.nowMs < end) {
    await simulation.sleep(200)
    for (const server of cluster.servers) if (server.up || !outside.includes(server)) server.start()
    const leader = cluster.leader()
    const members = leader === undefined ? undefined : await listOf(world, cluster, leader.address)
    if (members === undefined) continue
    const isStuck = simulation.nowMs > end - CONVERGENCE_TIMEOUT_MS / 2
    const unadvised = isStuck ? await cancelAbandonedReplacement(world, cluster, members) : []
    const names = new Set(members.map(({ name }) => name))
    const joining = members.filter(isJoining).flatMap((member) => nameOf(member, cluster) ?? [])
    for (const server of cluster.servers) {
      if (names.has(server.name) || server.removed || server.running === undefined) continue
      // If all the peers a server knew were removed while it was down, it never learns of its own removal, and the
      // operator must stop it.
      const known = await listOf(world, cluster, server.address)
      if (known?.every(({ id }) => !members.some((member) => member.id === id)) === true) server.member?.retire()
    }
    for (const member of members) {
      const name = isJoining(member) ? nameOf(member, cluster) : undefined
      if (name === undefined || hasAskedOthers.has(name)) continue
      // The server's join was committed but the response was lost, so make it ask the other members again.
      hasAskedOthers.add(name)
      cluster.servers.find((server) => server.name === name)?.member?.askOthers()
    }
    servers = cluster.servers.filter((server) => names.has(server.name))
    withSuccessor = members.filter(({ id }) => members.some(({ replaces }) => replaces === id)).map(({ name }) => name)
    outside = cluster.servers.filter(({ name, removed }) => !removed && !names.has(name) && !joining.includes(name))
    problems = [
      ...unadvised,
      ...(leader?.member?.id !== undefined && cluster.facts.isBetween(leader.member.id)
        ? [`members-converge: ${leader.name} leads, but a membership change does not complete`]
        : []),
      ...joining.map((name) => `members-converge: ${name} is still joining`),
      ...outside
        .filter(({ up, running }) => up && running === undefined)
        .map(({ name }) => `members-converge: ${name} still asks to join`),
      ...members
        .filter(({ leaves }) => leaves === true)
        .map(({ name }) => `members-converge: ${name} was replaced, and does not leave`),
      ...outside
        .filter(({ running }) => running !== undefined)
        .map(({ name }) => `members-converge: ${name} is not a member, but is running`),
      ...servers
        .filter((server) => server.running?.status().leader !== leader?.running?.memberId)
        .map(({ name }) => `members-converge: ${name} does not follow`),
    ]
  }
  return { servers, withSuccessor, problems }
}

/**
 * A replaced server keeps its replicas until another can take them, which may be a replacement that the operator never
 * started, because the response was lost. The operator removes it only on `doctor`'s advice, or else returns a problem.
 */
export async function cancelAbandonedReplacement(
  world: World,
  cluster: SimCluster,
  members: readonly Member[],
): Promise<readonly string[]> {
  const abandoned = members.find((member) => member.replaces !== undefined && nameOf(member, cluster) === undefined)
  if (abandoned === undefined) return []
  const options = { ...cluster.access, endpoints: cluster.endpoints, timeoutMs: CALL_MS }
  const addresses = cluster.servers.flatMap(({ address, removed }) => (removed ? [] : [address]))
  const command = `skein member remove ${abandoned.id.toString(16)}`
  const client = connectClient(world, options)
  try {
    const findings = await examine({ world, options }, addresses)
    if (!findings.some(({ fix }) => fix.endsWith(command)))
      return [`doctor-advice: no finding advises ${command}: ${findings.map(({ what }) => what).join(' ')}`]
    await client.memberRemove(abandoned.id)
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
  } finally {
    client.close()
  }
  return []
}

/** Restarts the data servers that faults kept from joining, and waits for them. */
export async function awaitJoined(simulation: Simulation, { servers }: SimCluster): Promise<void> {
  const end = simulation.nowMs + CONVERGENCE_TIMEOUT_MS
  while (servers.some(({ running }) => running === undefined) && simulation.nowMs < end) {
    for (const server of servers) server.start()
    await simulation.sleep(200)
  }
}

const isJoining = ({ joining, isData, unstarted, leaves }: Member): boolean =>
  joining === true || (isData === true && unstarted === true && leaves !== true)

/**
 * A member is unnamed until it connects, so fall back to the server at its address. Undefined if there is none: the
 * member was only announced.
 */
function nameOf({ name, peerUrls }: Member, cluster: SimCluster): string | undefined {
  if (name !== '') return name
  return cluster.servers.find(({ address, removed }) => !removed && peerUrls.includes(`http://${address}`))?.name
}

/** Lists members through one server; undefined if it does not respond. */
async function listOf(world: World, { access }: SimCluster, address: string): Promise<readonly Member[] | undefined> {
  const client = connectClient(world, { ...access, endpoints: [address], timeoutMs: CALL_MS })
  try {
    return (await client.memberList()).members
  } catch (error) {
    if (error instanceof SkeinError) return undefined
    throw error
  } finally {
    client.close()
  }
}
