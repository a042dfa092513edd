/**
 * The queue of an application whose instances each push and work with one client, so that takes follow their pushes.
 * They are redeployed in the middle of a push. A last phase has no faults, which would excuse a lost attempt.
 */
import { codecs, connectClient, type Client, type Job, type JobQueue, type Worker } from '../../client/index.ts'
import { DEFAULT_ATTEMPTS } from '../../platform/base/index.ts'
import type { Stage } from '../run-case.ts'
import { checkQueueWork, type ExpectedJob } from './queue-work-checker.ts'
import type { OperationContext, ScenarioTemplate } from './scenario-template.ts'

type Errand = { readonly name: string; readonly waitMs: number; readonly hasChild: boolean }
type Instance = { readonly client: Client; readonly worker: Worker }

type State = {
  readonly stage: Stage
  /** By the name of their process. */
  readonly instances: Map<string, Instance>
  readonly jobs: Map<string, ExpectedJob>
  readonly lastStarts: Map<string, { readonly process: string; readonly attempt: number }>
  readonly problems: string[]
}

const CALLS = ['push', 'txn', 'transact'] as const
const ATTEMPTS = [undefined, undefined, 3, 3, 3, 1] as const
const TTL_SECONDS = 10
const TIMEOUT_MS = 1_500
const POLL_MS = 500
/** Longer than a lease, a sweep's backoff and a failover together. */
const STALL_MS = 90_000
const CALM_PUSHES = 12

const queueOf = (client: Client): JobQueue<Errand> => client.queue<Errand>('errands')
const doneOf = (client: Client) => client.with({ codec: codecs.text, prefix: 'errands-done/' })
const quick = (name: string): Errand => ({ name, waitMs: 0, hasChild: false })

export const QUEUE_INSTANCES: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'queue-instances',
  summary: 'instances push and work on jobs, and are redeployed: each job ends once, and none stays claimed',
  begin: (stage) => ({ stage, instances: new Map(), jobs: new Map(), lastStarts: new Map(), problems: [] }),
  act,
  settle,
  check: ({ problems }) => problems,
  tally: ({ lastStarts }) => ({ started: lastStarts.size }),
}

function instanceIn({ stage, instances, jobs, lastStarts }: State, process: string, timeoutMs = TIMEOUT_MS): Instance {
  const running = instances.get(process)
  if (running !== undefined) return running
  const { simulation, access, cluster, seed } = stage
  const client = connectClient(simulation.process(process).world, {
    ...access,
    endpoints: cluster.endpoints,
    timeoutMs,
  })
  const handle = async ({ value: { name, waitMs, hasChild }, attempt }: Job<Errand>): Promise<unknown> => {
    const expected = jobs.get(name) as ExpectedJob
    expected.starts++
    lastStarts.set(name, { process, attempt })
    if (waitMs > 0) await simulation.sleep(waitMs)
    const record = doneOf(client).op.put(name, '')
    if (!hasChild) return record
    const child = `${name}/child`
    if (!jobs.has(child)) jobs.set(child, { attempts: 3, parent: name, isAcknowledged: false, starts: 0 })
    return [record, queueOf(client).op.push(quick(child), { attempts: 3 })]
  }
  const options = { concurrency: 1 + (seed % 3), ttlSeconds: TTL_SECONDS, onError: () => undefined }
  const instance = { client, worker: queueOf(client).work(handle, options) }
  instances.set(process, instance)
  return instance
}

async function push(
  { jobs }: State,
  { client }: Instance,
  call: (typeof CALLS)[number],
  errand: Errand,
  attempts?: number,
): Promise<void> {
  const expected = { attempts: attempts ?? DEFAULT_ATTEMPTS, isAcknowledged: false, starts: 0 }
  jobs.set(errand.name, expected)
  const queue = queueOf(client)
  const options = attempts === undefined ? {} : { attempts }
  if (call === 'push') await queue.push(errand, options)
  else if (call === 'txn') await client.txn().do(queue.op.push(errand, options)).commit()
  else await client.transact((tx) => tx.do(queue.op.push(errand, options)))
  expected.isAcknowledged = true
}

/** A graceful shutdown, which lets a push in flight finish. */
async function shutDown({ instances }: State, process: string, pushed?: Promise<void>): Promise<void> {
  const instance = instances.get(process)
  await Promise.allSettled([instance?.worker.stop(), pushed])
  instance?.client.close()
  instances.delete(process)
}

async function act({ id, fraction, integer }: OperationContext, state: State): Promise<void> {
  const process = id.slice(0, id.lastIndexOf('-'))
  const instance = instanceIn(state, process)
  // Only an idle instance takes eagerly.
  if (fraction(7) < 0.5) return undefined
  const [call = 'push', attempts] = [CALLS[integer(0, CALLS.length)], ATTEMPTS[integer(1, ATTEMPTS.length)]]
  const errand = { name: id, waitMs: fraction(2) < 0.3 ? integer(3, 100) : 0, hasChild: fraction(4) < 0.2 }
  if (fraction(5) < 0.05) return shutDown(state, process, push(state, instance, 'txn', errand, attempts))
  const count = fraction(6) < 0.1 ? 4 : 1
  for (let i = 0; i < count; i++) await push(state, instance, call, { ...errand, name: `${id}.${i}` }, attempts)
  return undefined
}

async function settle(client: Client, state: State): Promise<void> {
  const { instances, jobs, problems } = state
  // The instances keep running, because a claim that they have overlooked would expire with their lease.
  instanceIn(state, 'bystander', STALL_MS)
  if (await drain(client, state)) await checkCalm(client, state)
  for (const process of instances.keys()) await shutDown(state, process)
  const done = new Map((await doneOf(client).scan().all()).map((entry) => [entry.key, entry]))
  const dead = new Set<string>()
  for await (const { value } of queueOf(client).list({ state: 'dead' })) dead.add(value.name)
  problems.push(...checkQueueWork({ jobs, done, dead, winners: new Set(), excusedAttempts: Infinity, isCalm: false }))
}

/** Without eager takes, the leader would wake the instances in turn. */
async function checkCalm(client: Client, state: State): Promise<void> {
  const { lastStarts, problems } = state
  const producer = instanceIn(state, 'producer', STALL_MS)
  let own = 0
  for (let i = 0; i < CALM_PUSHES; i++) {
    await push(state, producer, CALLS[i % CALLS.length] ?? 'push', quick(`calm-${i}`))
    if (!(await drain(client, state))) return
    if (lastStarts.get(`calm-${i}`)?.process === 'producer') own++
  }
  if (own <= CALM_PUSHES / 2) problems.push(`worker-unreached: a take followed only ${own} of ${CALM_PUSHES} pushes`)
  await shutDown(state, 'producer', push(state, producer, 'txn', quick('last'), 3))
  if ((await drain(client, state)) && lastStarts.get('last')?.attempt !== 1)
    problems.push('worker-attempts: the job that was pushed during a graceful shutdown has lost an attempt')
}

/** Resolves with whether the queue has become empty. */
async function drain(client: Client, { stage: { simulation }, problems }: State): Promise<boolean> {
  const untilMs = simulation.nowMs + STALL_MS
  for (;;) {
    await simulation.sleep(POLL_MS)
    const { waiting, active, delayed } = await queueOf(client).counts()
    if (waiting + active + delayed === 0) return true
    if (simulation.nowMs < untilMs) continue
    problems.push(`worker-stalled: ${waiting} jobs still wait, ${active} are active and ${delayed} delayed`)
    return false
  }
}
