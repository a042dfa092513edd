/**
 * Deletes spaces whose leader is partitioned from all other servers, because random faults seldom do so within its
 * lease. A run fails if it does not reach each case. Faults must have healed.
 */
import type { Client } from '../../client/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import { isDataServer, type SimServer } from '../cluster.ts'
import type { Stage } from '../run-case.ts'
import { drawsOf } from '../sim/keyed-random.ts'
import { deadlineAfter } from './deadline.ts'
import { clientAt, type FenceChecker } from './space-fence.ts'
import { except } from './space-generations.ts'

/** A space's leader may also lead the home group, or move, so a case gets several spaces. */
const MAX_ATTEMPTS = 8
const CALL_TIMEOUT_MS = 30_000
const COLLECTED_MS = 60_000
const POLL_MS = 5

/** A deletion that is committed, while the space's partitioned leader still serves. */
type Deletion = {
  readonly stage: Stage
  readonly fence: FenceChecker
  readonly name: string
  /** The server that runs the deletion, and a client that knows only that one. */
  readonly deleter: SimServer
  readonly client: Client
  readonly returned: Promise<unknown>
  readonly heal: () => void
}

/** `run` resolves as soon as the fence must hold, or the deletion is abandoned. */
type FenceCase = { readonly name: string; readonly copies: number; run(deletion: Deletion): Promise<unknown> }

/** The three calls that must wait out the lease. */
const LEASE_CASES: readonly FenceCase[] = [
  { name: 'deleted', copies: 3, run: async ({ returned }) => returned },
  {
    name: 'deleted-twice',
    copies: 3,
    run: async ({ fence, name, client }) =>
      fence.fencing(name, async () => client.spaces.delete(name).catch(except('space-unknown'))),
  },
  {
    name: 'created-again',
    copies: 3,
    run: async ({ fence, name, client }) => fence.fencing(name, async () => client.spaces.create(name)),
  },
]

/** A sole replica is a quorum, and takes writes until it learns of the deletion. */
const LAGGING: FenceCase = {
  name: 'lagging',
  copies: 1,
  async run({ stage: { simulation }, fence, returned, heal }) {
    simulation.at(simulation.nowMs + fence.leaseMs / 4, heal)
    return returned
  },
}

/** Leaves a tombstone whose name is never used again. */
const INTERRUPTED: FenceCase = {
  name: 'interrupted',
  copies: 3,
  async run({ deleter, client }) {
    client.close()
    deleter.crash({ silent: false })
    deleter.start()
  },
}

export async function runFenceCases(
  stage: Stage,
  fence: FenceChecker,
  client: Client,
  servers: readonly SimServer[],
): Promise<readonly string[]> {
  const lease = LEASE_CASES[drawsOf(stage.seed, 'spaces', 'fence').integer(0, LEASE_CASES.length)] as FenceCase
  const problems: string[] = []
  for (const one of [lease, LAGGING, INTERRUPTED]) {
    const unused: string[] = []
    let isReached = false
    for (let attempt = 1; attempt <= MAX_ATTEMPTS && !isReached; attempt++) {
      const name = `${one.name}-${attempt}`
      await fence.fencing(name, async () => client.spaces.create(name, { replicas: one.copies }))
      const leader = await warmLeaderOf(stage, fence, { client, name, servers })
      // An unused space stays for now, so that the next one is placed elsewhere.
      if (leader === undefined) unused.push(name)
      else isReached = await deleteBehindPartition(stage, fence, one, { name, leader, servers })
    }
    if (!isReached) problems.push(`coverage: the fence's case "${one.name}" was not reached`)
    for (const name of unused) await client.spaces.delete(name)
  }
  return problems
}

/** Gets the space's leader a lease. Undefined unless the home group can do without that server. */
async function warmLeaderOf(
  { simulation, cluster }: Stage,
  fence: FenceChecker,
  { client, name, servers }: { readonly client: Client; readonly name: string; readonly servers: readonly SimServer[] },
): Promise<SimServer | undefined> {
  await client.space(name).put('value', name)
  await simulation.sleep(fence.leaseMs / 4)
  const id = (await client.spaces.list()).find((space) => space.name === name)?.leader
  const leader = servers.find(({ running }) => running !== undefined && running.memberId === id)
  if (leader === undefined || leader === cluster.leader()) return undefined
  const voters = servers.filter((server) => !isDataServer(server))
  if (voters.includes(leader) && voters.length < 3) return undefined
  await fence.probeAt(leader, name, 'lease read')
  await simulation.sleep(fence.leaseMs / 2)
  return leader
}

/** Resolves with whether the leader served the deleted space, and neither SPACE-6 nor CONSISTENCY-15 applied. */
async function deleteBehindPartition(
  stage: Stage,
  fence: FenceChecker,
  one: FenceCase,
  {
    name,
    leader,
    servers,
  }: { readonly name: string; readonly leader: SimServer; readonly servers: readonly SimServer[] },
): Promise<boolean> {
  const { simulation, cluster } = stage
  const others = servers.filter((server) => server !== leader)
  const deleter = others[drawsOf(stage.seed, 'spaces', name).integer(0, others.length)] as SimServer
  const client = clientAt(stage, deleter, CALL_TIMEOUT_MS)
  const heal = (): void => others.forEach((other) => simulation.heal(leader.name, other.name))
  for (const other of others) simulation.partition(leader.name, other.name)
  try {
    let hasEnded = false
    const returned = fence.fencing(name, async () => client.spaces.delete(name))
    void returned.catch(ignoreFailure).finally(() => (hasEnded = true))
    const isPending = (): boolean => !hasEnded && cluster.catalogue().some((space) => space.name === name)
    while (isPending()) await simulation.sleep(POLL_MS)
    const space = await fence.probeAt(leader, name, one.copies === 1 ? 'write' : 'lease read')
    await one.run({ stage, fence, name, deleter, client, returned, heal })
    if (one === INTERRUPTED) return cluster.deletedSpaces.tombstones().includes(name)
    fence.probe(name, ['lease read', 'read', 'write'])
    await fence.awaitProbes()
    return space !== undefined && !cluster.deletedSpaces.mayOutliveDeletion(space)
  } catch (error) {
    // The deleter may have depended on the partitioned server.
    ignoreFailure(error)
    return false
  } finally {
    heal()
    client.close()
    await awaitHomeLeader(stage, servers)
  }
}

function ignoreFailure(error: unknown): void {
  if (!(error instanceof SkeinError)) throw error
}

async function awaitHomeLeader({ simulation, cluster }: Stage, servers: readonly SimServer[]): Promise<void> {
  const isLed = (): boolean =>
    cluster.leader() !== undefined && servers.every(({ running }) => running?.status().leader !== undefined)
  while (!isLed()) await simulation.sleep(POLL_MS)
}

/** Waits until the catalogue has no tombstones, those of the workload's interrupted deletions included. */
export async function awaitTombstonesCollected({ simulation, cluster }: Stage): Promise<readonly string[]> {
  const sleep = async (ms: number): Promise<void> => simulation.sleep(ms)
  const isLate = deadlineAfter(COLLECTED_MS, sleep)
  while (cluster.deletedSpaces.tombstones().length > 0 && !isLate()) await sleep(100)
  return cluster.deletedSpaces
    .tombstones()
    .map((name) => `tombstones: that of ${name} is still there after ${COLLECTED_MS} ms without faults`)
}
