/** The operations of the `queue` scenario on a queue with defaults, groups and limits. */
import { type Client, codecs, type Job, type JobQueue } from '../../client/index.ts'
import { decodeBatch } from '../../protocol/wire/index.ts'
import type { FlowHistory, ObservedClaim } from '../checkers/index.ts'
import type { OperationContext } from './scenario-template.ts'

export type FlowState = FlowHistory & {
  readonly isBatched: boolean
  isConfigured: boolean
  /** Whether the store may be full. It then parks a requeued job, which stays active but does not count for the limit. */
  mayBeFull: boolean
  /** The requeues that have begun, and those of them whose lease is revoked. */
  readonly requeues: { begun: number; revoked: number }
  /** The number of operations that have succeeded. */
  operations: number
  /** The claims of grouped jobs that were seen in a batch. */
  packedClaims: number
  /** The last acknowledged job of each group that was not delayed. */
  readonly lastOf: Map<string, string>
}

/** What these operations share with the rest of the scenario. */
type LimitedQueue = {
  readonly queue: JobQueue<string>
  readonly flow: FlowState
  /** Records a job before its push, and returns the function that records the acknowledgement. */
  readonly ask: (job: string, attempts: number, delayMs?: number) => () => void
  readonly onBegun: (job: string) => void
  readonly complete: (job: Job<string>) => Promise<void>
}

const GROUPS = ['a', 'b', 'c'] as const
const DEFAULTS = { attempts: 3, backoffMs: 50 } as const
const DELAY_MS = 1_000
/** Faults or the shrinker may leave a run fewer operations, which can miss the groups by chance. */
const ENOUGH_OPERATIONS = 70

/** `variant` chooses between strict order and two jobs of a group at once, and whether jobs are packed. */
export function beginFlow(variant: number): FlowState {
  const groups = { concurrency: 1 + (variant % 2), rate: { limit: 3, windowMs: 600 } }
  return {
    limits: { concurrency: 3, rate: { limit: 10, windowMs: 600 }, groups },
    isBatched: variant % 4 >= 2,
    isConfigured: false,
    mayBeFull: false,
    requeues: { begun: 0, revoked: 0 },
    operations: 0,
    packedClaims: 0,
    claims: [],
    precedes: [],
    loneJobs: [],
    mostActive: 0,
    lastOf: new Map(),
  }
}

export async function actOnFlow(turn: OperationContext, workload: LimitedQueue): Promise<void> {
  const { queue, flow } = workload
  if (!flow.isConfigured) {
    await queue.configure({ ...flow.limits, defaults: DEFAULTS, batched: flow.isBatched })
    flow.isConfigured = true
  } else if (turn.fraction(0) < 0.2) await pushSome(turn, workload)
  else if (turn.fraction(0) < 0.27) await pushLoneJob(turn, workload)
  else await work(turn, workload)
  flow.operations++
}

/** Without a claim of a grouped job, the checks of order, slots and starvation would pass whatever the servers do. */
export function checkFlowReached({ operations, claims }: FlowState): readonly string[] {
  if (operations < ENOUGH_OPERATIONS || claims.some(({ group }) => group !== undefined)) return []
  return [`queue-unreached: no worker claimed a grouped job in ${operations} successful operations`]
}

async function pushSome(
  { id, integer, fraction }: OperationContext,
  { queue, flow, ask }: LimitedQueue,
): Promise<void> {
  const group: string | undefined = GROUPS[integer(1, GROUPS.length + 1)]
  const jobs = Array.from({ length: 1 + integer(2, 3) }, (_, i) => `${id}.${i}`)
  // A delayed job takes its place when it is due, so it is outside the order of pushes.
  const isDelayed = fraction(3) < (group === undefined ? 0.5 : 0.1)
  const acknowledge = jobs.map((job) => ask(job, DEFAULTS.attempts, isDelayed ? DELAY_MS : undefined))
  const before = group === undefined ? undefined : flow.lastOf.get(group)
  await queue.pushMany(jobs, { ...(group !== undefined && { group }), ...(isDelayed && { delayMs: DELAY_MS }) })
  for (const one of acknowledge) one()
  if (group === undefined || isDelayed) return
  for (const [i, job] of jobs.entries()) {
    const previous = jobs[i - 1] ?? before
    if (previous !== undefined) flow.precedes.push([previous, job])
    flow.lastOf.set(group, job)
  }
}

async function pushLoneJob({ client, id }: OperationContext, { queue, flow, ask }: LimitedQueue): Promise<void> {
  const acknowledge = ask(id, DEFAULTS.attempts)
  const { revision } = await client
    .txn()
    .do(queue.op.push(id, { id, group: id }))
    .commit()
  acknowledge()
  flow.loneJobs.push({ job: id, from: revision, to: revision })
}

/** Takes one or two jobs at once, holds them for a while, and ends each in another way. */
async function work(turn: OperationContext, workload: LimitedQueue): Promise<void> {
  const { client, fraction, integer, sleep } = turn
  const { queue, flow, onBegun, complete } = workload
  const lease = await client.grantLease(2)
  let requeues = 0
  const run = async (draw: number): Promise<void> => {
    const job = await queue.tryTake({ lease })
    if (job === undefined) return
    const claim = { job: job.value, group: job.group, token: job.token, heldAt: job.token, atMs: undefined }
    flow.claims.push(claim)
    if (draw >= 0.1) onBegun(job.value)
    await sleep(fraction(4) * 60)
    await observe(client, workload, job, claim)
    if (draw < 0.1) {
      requeues++
      flow.requeues.begun++
      return job.requeue()
    }
    // The worker is lost with this job when its lease is revoked below.
    if (draw < 0.2) return
    await (draw < 0.35 ? job.fail(new Error('drawn')) : complete(job))
  }
  const outcomes = await Promise.allSettled([10, 11].slice(integer(5, 2)).map(async (item) => run(fraction(item))))
  await lease.revoke()
  flow.requeues.revoked += requeues
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
}

/** Reads, at one revision, whether a claim is held, its time, and which lone jobs have never been claimed. */
async function observe(
  client: Client,
  { queue, flow }: LimitedQueue,
  job: Job<string>,
  claim: ObservedClaim,
): Promise<void> {
  const keys = client.with({ codec: codecs.text })
  const lone = flow.loneJobs.slice(-4)
  const own = [keys.op.get(`jobs/claims/${job.id}`), keys.op.get(`jobs/held/${job.held.compare.batch}`)]
  const reads = [...own, ...lone.map((one) => keys.op.get(`jobs/about/${one.job}`))]
  const outcome = await client
    .txn()
    .if(job.held)
    .do(...reads)
    .commit()
  if (!outcome.succeeded) return
  const [held, batch, ...records] = outcome.results
  claim.heldAt = outcome.revision
  claim.atMs = held === undefined ? batch && decodeBatch(batch.bytes)?.sinceMs : Number(held.value.split(' ')[1])
  if (held === undefined && job.group !== undefined) flow.packedClaims++
  // Every claim rewrites a job's metadata.
  for (const [i, one] of lone.entries()) if (records[i]?.version === 1) one.to = Math.max(one.to, outcome.revision)
  const { revoked } = flow.requeues
  const { active } = await queue.counts()
  const mayBeParked = flow.mayBeFull ? flow.requeues.begun - revoked : 0
  flow.mostActive = Math.max(flow.mostActive, active - mayBeParked)
}
