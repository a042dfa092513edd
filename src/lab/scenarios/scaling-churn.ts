/**
 * The last phase of the scenario `scaling`: machines are lost at each step of a member's life, or differ in disk size.
 *
 * Invariant: under constant conditions the number of servers and the members reach a fixed point. It is what the policy
 * asks for, or the status says what stands in the way.
 */
import type { Client } from '../../client/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import type { ScalingStatus } from '../../protocol/wire/index.ts'
import type { SimServer } from '../cluster.ts'
import { identityOf } from '../invariants/identity-file.ts'
import type { Stage } from '../run-case.ts'
import { drawsOf } from '../sim/keyed-random.ts'
import { openBucket, sendS3Request } from './s3-client.ts'

export type Churn = {
  readonly stage: Stage
  readonly client: Client
  /** The strong spaces. */
  readonly spaces: readonly string[]
  readonly setBounds: (min: number, max: number) => Promise<void>
  readonly tally: Record<'lostMachines' | 'fixedPoints' | 'blockedShrinks', number>
}

type ScaledCluster = Pick<Churn, 'stage' | 'client'> & Partial<Pick<Churn, 'tally'>>

const FOUNDERS = 3
const POLL_MS = 250
/** How long a wait may last. */
const LIMIT_MS = 100_000
/** Longer than a round of growth and shrinking, which waits for a few reports. */
const AT_REST_MS = 20_000
const OBJECTS = 40
/** Enough that a small disk's free share holds a checkpoint and the WAL's next preallocated megabyte. */
const OBJECT_BYTES = 250_000
/** Just above the share at which the cluster grows. */
const SMALL_DISK_SHARE = 0.72

/** The moments at which a machine is lost. */
const STEPS = ['admitted', 'starting', 'serving', 'draining'] as const

/** Polls until `isMet`. Failed calls count as not met. */
async function until(
  { stage }: ScaledCluster,
  what: string,
  isMet: () => boolean | Promise<boolean>,
  pollMs = POLL_MS,
) {
  const endMs = stage.simulation.nowMs + LIMIT_MS
  for (; stage.simulation.nowMs < endMs; await stage.simulation.sleep(pollMs)) {
    try {
      if (await isMet()) return
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
    }
  }
  stage.problems.push(`scaling: not within ${LIMIT_MS} ms: ${what}`)
}

/** Checks the invariant. Returns the status at the fixed point. */
export async function awaitFixedPoint(churn: ScaledCluster, least: number): Promise<ScalingStatus | undefined> {
  const { stage, client, tally } = churn
  let [last, changedMs] = ['', 0]
  let status: ScalingStatus | undefined
  await until(churn, 'the members and their number come to rest', async () => {
    const now = await client.scaling.status()
    const ids = (await client.memberList()).members.map(({ id }) => id)
    const state = `${now.wanted} ${now.draining.join()} ${ids.join()}`
    if (state !== last) [last, changedMs] = [state, stage.simulation.nowMs]
    if (stage.simulation.nowMs - changedMs >= AT_REST_MS) status = now
    return status !== undefined
  })
  if (status === undefined) return undefined
  if (tally !== undefined) tally.fixedPoints++
  const { wanted, draining, emptySlots, reasons } = status
  const matchesPolicy = wanted === least && draining.length === 0 && emptySlots.length === 0
  if (!matchesPolicy && reasons.every(({ kind }) => kind === 'idle'))
    stage.problems.push(`scaling: the cluster rests, and does not say why: ${JSON.stringify(status)}`)
  return status
}

/** Loses one machine at each step. Every strong space has three replicas by then, so no write may be lost. */
export async function loseMachines(churn: Churn): Promise<void> {
  const { client, tally } = churn
  for (const name of churn.spaces)
    await until(churn, `${name} is resized`, async () => Boolean(await client.spaces.resize(name, FOUNDERS)))
  for (const [at, step] of STEPS.entries()) {
    await untilReplicated(churn)
    const slot = at === 0 ? FOUNDERS + 1 : FOUNDERS + 2
    const server = await reachStep(churn, step, slot)
    if (server === undefined) return
    await replaceMachine(churn, server, at)
    tally.lostMachines++
  }
  const status = await awaitFixedPoint(churn, FOUNDERS)
  if (status?.reasons.some(({ text }) => text.includes('--disk-lost')) === true) tally.blockedShrinks++
  await followScalingAdvice(churn, FOUNDERS)
}

/** Does what the status advises, which must let the cluster shrink to `least` servers. */
export async function followScalingAdvice(churn: ScaledCluster, least: number): Promise<void> {
  const { client } = churn
  await until(churn, 'the advice lets the cluster shrink', async () => {
    const { reasons, wanted } = await client.scaling.status()
    const [id] = reasons.flatMap(({ text }) => /member remove (\w+) --disk-lost/.exec(text)?.[1] ?? [])
    if (id !== undefined) await client.spaces.drain(BigInt(`0x${id}`), { diskLost: true })
    await lowerReplicationFactors(churn, reasons, least)
    return wanted === least
  })
}

/** Resizes the spaces that keep the cluster above `least` servers, once the operator who enlarged them has checked that. */
export async function lowerReplicationFactors(
  { stage, client }: ScaledCluster,
  reasons: ScalingStatus['reasons'],
  least: number,
): Promise<void> {
  if (stage.simulation.nowMs < stage.workloadEndMs + AT_REST_MS) return
  if (reasons.every(({ kind }) => kind !== 'replication')) return
  for (const { name, wanted } of await client.spaces.list())
    if (name !== 'default' && wanted > least) await client.spaces.resize(name, least)
}

async function untilReplicated(churn: Churn): Promise<void> {
  await until(churn, 'the strong spaces are fully replicated', async () => {
    const strong = (await churn.client.spaces.list()).filter(({ name }) => churn.spaces.includes(name))
    return strong.every(
      ({ replicas }) =>
        replicas.length === FOUNDERS && replicas.every(({ state, isAway }) => !state && isAway !== true),
    )
  })
}

async function reachStep(churn: Churn, step: (typeof STEPS)[number], slot: number): Promise<SimServer | undefined> {
  const { stage, client, setBounds } = churn
  const serverOf = (): SimServer | undefined => stage.cluster.servers.find(({ name }) => name === `S${slot}`)
  const hasReached = (): boolean => {
    const server = serverOf()
    const identity = server?.up === true ? identityOf(server) : undefined
    if (identity === undefined || identity.removed) return false
    // A peer that it has pinned has pinned it too, and would reject the next machine under the same member id.
    return step === 'admitted' || (step === 'starting' ? Object.keys(identity.peers).length > 0 : !!server?.running)
  }
  if (step !== 'draining') {
    await setBounds(slot, slot)
    await until(churn, `S${slot} is ${step}`, hasReached, 1)
    return serverOf()
  }
  // A replica of an available space keeps a lost member from leaving, while its successor could.
  await client.spaces.create('carts', { kind: 'available' })
  const id = serverOf()?.running?.memberId ?? 0n
  await until(churn, `S${slot} has a replica of carts`, async () => {
    const { replicas = [] } = (await client.spaces.list()).find(({ name }) => name === 'carts') ?? {}
    if (replicas.some(({ state }) => state !== undefined)) return false
    if (replicas.some(({ memberId }) => memberId === id)) return true
    await client.spaces.move('carts', replicas[0]?.memberId ?? 0n, id)
    return false
  })
  await setBounds(FOUNDERS, FOUNDERS)
  await until(churn, `S${slot} is drained`, async () => (await client.scaling.status()).draining.length > 0, 1)
  await stage.simulation.sleep(drawsOf(stage.seed, 'operator', 'machines').fraction(0) ** 4 * 1_000)
  return serverOf()
}

/** The next machine has an empty disk, and in half of the cases another address. */
export async function replaceMachine(churn: ScaledCluster, server: SimServer, round: number): Promise<void> {
  const { stage, client } = churn
  // A removed server has left already.
  if (server.removed || !server.up) return
  if (drawsOf(stage.seed, 'operator', 'addresses').fraction(round) < 0.5) server.member?.move()
  server.member?.renew()
  await until(churn, `another ${server.name} takes the slot`, async () => {
    const { wanted } = await client.scaling.status()
    const isWanted = Number(server.name.slice(1)) <= wanted
    // As a service manager would, after a join that was refused.
    if (isWanted) server.start()
    return !isWanted || server.running !== undefined
  })
}

/** Fills the founders' disks with objects until the cluster grows. The disks of the other servers are far larger. */
export async function fillUnequalDisks(churn: Churn): Promise<void> {
  const { stage, client, setBounds } = churn
  const { simulation, cluster } = stage
  const { world } = simulation.process('operator')
  const signer = await openBucket(client, 'photos', async (ms) => simulation.sleep(ms))
  for (let n = 0; n < OBJECTS; n++) {
    const request = { method: 'PUT', path: `/photos/${n}`, body: new Uint8Array(OBJECT_BYTES).fill(n) }
    await until(churn, 'an object is stored', async () => {
      const { status } = await sendS3Request(world, cluster.endpoints[n % FOUNDERS] ?? '', signer, request)
      return status === 200
    })
  }
  await simulation.sleep(2_000)
  const dataBytes = OBJECTS * OBJECT_BYTES
  const limitFreeSpace = (): void => {
    for (const [at, { process }] of cluster.servers.entries()) {
      const { disk } = process
      const freeBytes = at < FOUNDERS ? dataBytes * (1 / SMALL_DISK_SHARE - 1) : 50 * dataBytes
      disk.capacityBytes = Math.min(disk.capacityBytes, Math.floor(disk.usedBytes + freeBytes))
    }
  }
  limitFreeSpace()
  await setBounds(FOUNDERS, FOUNDERS + 2)
  await until(churn, 'the cluster grows', async () => {
    // Files that a server deletes meanwhile, such as WAL segments, would leave its disk below the threshold.
    limitFreeSpace()
    return (await client.scaling.status()).members > FOUNDERS
  })
  const status = await awaitFixedPoint(churn, FOUNDERS)
  if (status?.wanted === FOUNDERS) stage.problems.push('scaling: the cluster has given up a disk that it needs')
  for (const { process } of cluster.servers) process.disk.capacityBytes = Number.POSITIVE_INFINITY
}
