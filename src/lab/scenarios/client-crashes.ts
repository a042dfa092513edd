/**
 * Client crash scenario: clients acquire a lock, leadership or job, call one of its methods and die mid-call. Lease
 * expiry must release everything, so others can acquire it and each job completes exactly once.
 */
import { SkeinError, utf8 } from '../../platform/base/index.ts'
import { type Client, codecs, connectClient } from '../../client/index.ts'
import { type Draws, drawsOf } from '../sim/keyed-random.ts'
import { isBatchedSeed } from './queue.ts'
import { type Hold, checkTokens, problemsOf } from '../checkers/index.ts'
import { runCase, several, type Stage } from '../run-case.ts'
import { drawCase, type Scenario } from '../scenario.ts'

const TTL_SECONDS = 2
const SHAPE = { servers: 3, clients: 4, durationMs: 8_000 } as const
const AFTER_HEAL_MS = 1_000
/** A client that waits longer than this for a lock, leadership or job is killed while waiting. */
const MAX_WAIT_MS = 3_000
const MAX_CRASH_DELAY_MS = 40
/** Time limit, after healing, to acquire each resource that dead clients held. */
const SETTLE_MS = 20_000

type State = { readonly stage: Stage; readonly held: Hold[]; readonly pushed: Set<string>; deaths: number }

/** Acquires a lock, leadership or job, passes its fencing token to `hold`, and calls one of its methods. */
type Action = (client: Client, id: string, hold: (token: number) => void) => Promise<unknown>

const options = { ttlSeconds: TTL_SECONDS, timeoutMs: MAX_WAIT_MS } as const
const result = (client: Client, id: string) => client.with({ codec: codecs.text, prefix: 'result/' }).op.put(id, 'done')

const ACTIONS: Readonly<Record<string, Action>> = {
  async 'lock, then nothing'(client, _id, hold) {
    hold((await client.lock('lock', options)).token)
  },
  async 'lock, then release'(client, _id, hold) {
    const lock = await client.lock('lock', options)
    hold(lock.token)
    return lock.release()
  },
  async 'lock, then a write under it'(client, id, hold) {
    const lock = await client.lock('lock', options)
    hold(lock.token)
    return client
      .txn()
      .if(lock.held)
      .do(client.with({ codec: codecs.text }).op.put('guarded', id))
      .commit()
  },
  async 'read lock, then release'(client, _id, hold) {
    const lock = await client.readLock('lock', options)
    hold(lock.token)
    return lock.release()
  },
  async 'election, then proclaim'(client, id, hold) {
    const leadership = await client.election('election').campaign(id, options)
    hold(leadership.token)
    return leadership.proclaim(`${id} again`)
  },
  async 'election, then proclaim and resign'(client, id, hold) {
    const leadership = await client.election('election').campaign(id, options)
    hold(leadership.token)
    await leadership.proclaim(`${id} again`)
    return leadership.resign()
  },
  async 'job, then complete'(client, _id, hold) {
    const job = await client.queue('queue', codecs.text).take(options)
    hold(job.token)
    return job.complete(result(client, job.value))
  },
  async 'job, then requeue'(client, _id, hold) {
    const job = await client.queue('queue', codecs.text).take(options)
    hold(job.token)
    return job.requeue()
  },
}

export const CLIENT_CRASHES: Scenario = {
  name: 'client-crashes',
  summary:
    'clients crash during calls on locks, elections and jobs: the next client takes over, and each job completes',
  draw: (seed, changes) => drawCase(seed, { ...SHAPE, ...changes }),
  run: async (given, runOptions) =>
    runCase(given, runOptions, { electionTimeoutMs: 300 }, (stage) => {
      const state: State = { stage, held: [], pushed: new Set(), deaths: 0 }
      return {
        clients: several(given.workload.clients, 'holder', async (name, i) =>
          work(state, name, drawsOf(stage.seed, 'holder', String(i))),
        ),
        afterHealMs: AFTER_HEAL_MS,
        settle: async () => checkReleased(state),
        check: () => ({
          answered: state.held.length,
          tally: { deaths: state.deaths },
          problems: problemsOf(checkTokens(state.held)),
        }),
      }
    }),
}

function connect({ simulation, cluster }: Stage, name: string, timeoutMs: number): Client {
  return connectClient(simulation.process(name).world, { endpoints: cluster.endpoints, timeoutMs })
}

async function work(state: State, name: string, draws: Draws): Promise<void> {
  const { stage, pushed } = state
  const { simulation } = stage
  const actions = Object.values(ACTIONS)
  for (let n = 1; stage.running; n++) {
    const item = n * 8
    await simulation.sleep(draws.fraction(item) * 100)
    if (!stage.does(name, n)) continue
    const client = connect(stage, name, MAX_WAIT_MS)
    const id = `${name}-${n}`
    const queue = client.queue('queue', codecs.text)
    // Only a job without an id of its own is packed.
    const added = isBatchedSeed(stage.seed)
      ? queue.configure({ batched: true }).then(async () => queue.push(id))
      : queue.push(id, { id })
    const push = added.then(() => pushed.add(id))
    await Promise.race([push.catch(passOver), simulation.sleep(MAX_WAIT_MS)])
    const act = actions[draws.integer(item + 1, actions.length)] as Action
    await new Promise<void>((resolve) => {
      const hold = (token: number): void => {
        state.held.push({ holder: id, token })
        resolve()
      }
      // A client that acquires nothing is killed too. A dead client's calls never settle, so do not await them.
      void act(client, id, hold)
        .catch(passOver)
        .then(() => resolve())
      void simulation.sleep(2 * MAX_WAIT_MS).then(resolve)
    })
    await simulation.sleep(draws.fraction(item + 2) ** 2 * MAX_CRASH_DELAY_MS)
    die(state, name, draws.fraction(item + 3) < 0.5)
  }
}

function die(state: State, name: string, silent: boolean): void {
  const process = state.stage.simulation.process(name)
  process.crash({ keepWrites: true, silent })
  process.restart()
  state.deaths++
}

function passOver(error: unknown): void {
  if (!(error instanceof SkeinError)) throw error
}

/** Checks that all resources of dead clients are free again and that every pushed job completes. */
async function checkReleased({ stage, held, pushed }: State): Promise<void> {
  const client = connect(stage, 'heir', SETTLE_MS)
  const waiting = { ttlSeconds: TTL_SECONDS, timeoutMs: SETTLE_MS } as const
  const get = async (what: string, take: () => Promise<void>): Promise<void> => {
    try {
      await take()
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      stage.problems.push(
        `takeover: no client takes over the ${what} of a crashed client: ${error.code}: ${error.message}`,
      )
    }
  }
  await get('lock', async () => {
    const lock = await client.lock('lock', waiting)
    held.push({ holder: 'heir', token: lock.token })
    await lock.release()
  })
  await get('election', async () => {
    const leadership = await client.election('election').campaign('heir', waiting)
    held.push({ holder: 'heir', token: leadership.token })
    await leadership.resign()
  })
  const queue = client.queue('queue', codecs.text)
  await get('job', async () => {
    while ((await queue.size()) > 0) {
      const job = await queue.take(waiting)
      await job.complete(result(client, job.value))
    }
  })
  await get('results', async () => {
    const done = new Map<string, number>()
    for await (const { key, version } of client.with({ codec: codecs.text, prefix: 'result/' }).scan())
      done.set(key, version)
    for (const id of pushed) if (!done.has(id)) stage.problems.push(`queue-lost: no worker completed ${id}`)
    for (const [id, times] of done)
      if (times > 1) stage.problems.push(`queue-twice: ${id} was completed ${times} times`)
    const { count } = await client.range({ key: utf8('lock/'), rangeEnd: utf8('lock0'), countOnly: true })
    if (count > 0) stage.problems.push(`takeover: ${count} keys in the lock’s wait queue outlive their clients`)
  })
  client.close()
}
