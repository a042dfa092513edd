/** Waits until every space is at its replication factor and rebalancing has stopped; reports problems on timeout. */
import { SkeinError } from '../../platform/base/index.ts'
import type { Client, SpaceInfo } from '../../client/index.ts'
import { OBJECT_METADATA_SPACE } from '../../protocol/wire/index.ts'
import type { SimCluster } from '../cluster.ts'
import { deadlineAfter } from './deadline.ts'

/** Time limit for re-replication and pending moves after faults. */
const REPAIR_TIMEOUT_MS = 60_000
/**
 * How long replica placement must stay unchanged to count as stable. Servers check each other at least this often, so
 * any further move would have started.
 */
const STABLE_MS = 2_500
const POLL_MS = 250
/** Time limit for space size metrics, which servers update every five seconds. */
const MEASURED_MS = 20_000

type Options = {
  /** A server that stays down, whose replicas must be re-created elsewhere. */
  readonly dead?: string
  /** Needed if the cluster stores objects. */
  readonly cluster?: Pick<SimCluster, 'catalogue'>
}

/** Waits until every space is fully replicated and no replica moves. */
export async function awaitStablePlacement(
  client: Client,
  sleep: (ms: number) => Promise<void>,
  { dead, cluster }: Options = {},
): Promise<readonly string[]> {
  let before = ''
  let restedMs = 0
  const isLate = deadlineAfter(REPAIR_TIMEOUT_MS, sleep)
  for (;;) {
    const found = await look(client, dead !== undefined)
    if (found === undefined) {
      if (isLate()) return [`leader: the home group has none ${REPAIR_TIMEOUT_MS} ms after the crash of ${dead}`]
      await sleep(POLL_MS)
      continue
    }
    const spaces = found.spaces.slice(1).map((space) => withoutBlobServers(space, cluster))
    // A member that never started has no name and cannot hold replicas.
    const { members } = found
    const started = members.filter(({ name }) => name !== '')
    const replaced = new Set(members.map(({ replaces }) => replaces))
    // A server being replaced gets no new replicas, but may have to keep one.
    const able = started.filter(({ id }) => !replaced.has(id)).map(({ name }) => name)
    const wrong = spaces.filter(
      (space) => hasQuorum(space, dead) && !isFullyReplicated(space, started.length, able, dead),
    )
    const now = JSON.stringify(spaces.map(({ name, replicas }) => [name, replicas.map((replica) => replica.name)]))
    restedMs = wrong.length === 0 && now === before ? restedMs + POLL_MS : 0
    before = now
    if (restedMs >= STABLE_MS) return []
    if (isLate())
      return wrong.length === 0
        ? [
            `repairs: replicas still move ${REPAIR_TIMEOUT_MS} ms after the end of all faults, although every space is fully replicated`,
          ]
        : wrong.map((space) => complaint(space, dead))
    await sleep(POLL_MS)
  }
}

/**
 * The listing of the object metadata space also names the servers that store only blobs, so that a drain waits for them.
 * Only the catalogue tells them from its replicas.
 */
function withoutBlobServers(space: SpaceInfo, cluster: Options['cluster']): SpaceInfo {
  if (space.name !== OBJECT_METADATA_SPACE || cluster === undefined) return space
  const replicas = cluster.catalogue().find(({ name }) => name === space.name)?.copies ?? []
  const servers = new Set<bigint>(replicas.map(({ server }) => server))
  return {
    ...space,
    replicas: space.replicas.filter(({ memberId, state }) => state !== undefined || servers.has(memberId)),
  }
}

type SpacesNow = {
  readonly spaces: readonly SpaceInfo[]
  readonly members: Awaited<ReturnType<Client['memberList']>>['members']
}

/**
 * Undoes all drains and returns the spaces and members. Undefined if the home group's leader died and has no successor
 * yet.
 */
async function look(client: Client, hasDied: boolean): Promise<SpacesNow | undefined> {
  try {
    const { spaces, drained } = await client.spaces.drain()
    // A rejected removal, or a drain whose response was lost, leaves a server drained.
    for (const { memberId } of drained) await allow(client, memberId)
    return { spaces, members: (await client.memberList({ linearizable: true })).members }
  } catch (error) {
    if (hasDied && codeOf(error) === 'no-leader') return undefined
    throw error
  }
}

async function allow(client: Client, member: bigint): Promise<void> {
  try {
    await client.spaces.drain(member, { undo: true })
  } catch (error) {
    // Ignore `member-not-found`: the drained member may have left the cluster in the meantime.
    if (codeOf(error) !== 'member-not-found') throw error
  }
}

const codeOf = (error: unknown): string | undefined => (error instanceof SkeinError ? error.code : undefined)

/** Waits until the server reports a size for every space that has a leader. */
export async function awaitSizeMetrics(
  client: Client,
  sleep: (ms: number) => Promise<void>,
): Promise<readonly string[]> {
  const isLate = deadlineAfter(MEASURED_MS, sleep)
  for (;;) {
    const silent = (await client.spaces.list()).filter(
      ({ leader, sizeBytes }) => leader !== undefined && sizeBytes === undefined,
    )
    if (silent.length === 0) return []
    if (isLate()) return silent.map(({ name }) => `space-metrics: no server reports the size of the space ${name}`)
    await sleep(POLL_MS)
  }
}

/**
 * Whether a space keeps its quorum without the `dead` server. If not, it cannot be repaired until that server returns.
 */
function hasQuorum({ replicas }: SpaceInfo, dead: string | undefined): boolean {
  const voters = replicas.filter(({ state }) => state !== 'joining')
  return voters.filter(({ name }) => name !== dead).length > voters.length / 2
}

/**
 * Whether a space has all its replicas, none of them moving. `started`: number of servers that have ever run. `able`:
 * names of those eligible for replicas.
 */
function isFullyReplicated(
  { wanted, replicas }: SpaceInfo,
  started: number,
  able: readonly string[],
  dead: string | undefined,
): boolean {
  const living = able.filter((name) => name !== dead).length
  const there = replicas.filter(({ name }) => name !== dead).length
  const isSettled = replicas.every(({ state }) => state === undefined)
  const isComplete = replicas.length >= Math.min(wanted, able.length) && replicas.length <= Math.min(wanted, started)
  return isSettled && isComplete && there >= Math.min(wanted, living)
}

function complaint({ name, wanted, replicas }: SpaceInfo, dead: string | undefined): string {
  const there = replicas
    .map((replica) => `${replica.name} ${replica.state ?? ''} ${replica.reason ?? ''}`.trim())
    .join(', ')
  const since = dead === undefined ? 'the end of all faults' : `the crash of ${dead}`
  return `repairs: ${REPAIR_TIMEOUT_MS} ms after ${since} space ${name}, which wants ${wanted}, has ${there}`
}
