/** Test helpers: run a test with an ordinary and a batched queue, and count a client's calls. */
import assert from 'node:assert/strict'
import { messageOf } from '../../platform/base/index.ts'
import {
  codecs,
  connectClient,
  type Client,
  type ClientOptions,
  type Job,
  type JobQueue,
  type WorkOptions,
} from '../index.ts'
import { type Scene, clusterTest } from '../simulated.testkit.ts'

export function inEveryDispatchMode(name: string, tell: (scene: Scene) => Promise<void>): void {
  clusterTest(name, tell)
  clusterTest(`${name}, in a batched queue`, async (scene) => {
    await scene.clients[0].put('q/settings', '{"batched":true}')
    await tell(scene)
  })
}

export const queueOf = (client: Client): JobQueue<string> => client.queue('q', codecs.text)

export type Watched = {
  readonly client: Client
  readonly queue: JobQueue<string>
  /** Resolves with the number of calls that the client makes during a step. Streams do not count. */
  readonly callsIn: (step: () => Promise<unknown>) => Promise<number>
  /** Closes the client, and fails if a timer of it would keep its process alive. */
  readonly close: () => Promise<void>
}

/** Connects the client `eve`. */
export function watched({ simulation, cluster }: Scene, options: Partial<ClientOptions> = {}): Watched {
  const { world } = simulation.process('eve')
  const timers = new Set<object>()
  const clock: typeof world.clock = {
    monotonicMs: () => world.clock.monotonicMs(),
    wallMs: () => world.clock.wallMs(),
    setTimer(ms, run) {
      const timer = world.clock.setTimer(ms, () => {
        timers.delete(timer)
        run()
      })
      timers.add(timer)
      return { cancel: () => void (timers.delete(timer) && timer.cancel()) }
    },
  }
  let calls = 0
  const own = { endpoints: cluster.endpoints, timeoutMs: 5_000, onCall: () => void calls++, ...options }
  const client = connectClient({ ...world, clock }, own)
  return {
    client,
    queue: queueOf(client),
    async callsIn(step) {
      const before = calls
      await step()
      return calls - before
    },
    async close() {
      client.close()
      await simulation.sleep(600)
      assert.equal(timers.size, 0, 'timers are left')
    },
  }
}

/** Runs a worker until the queue `q` has only dead jobs, and resolves with the messages that `onError` got. */
export async function workOff(
  { clients: [ann, bob], simulation }: Scene,
  handle: (job: Job<string>) => Promise<unknown>,
  options: WorkOptions = {},
): Promise<readonly string[]> {
  const errors: string[] = []
  const worker = queueOf(ann).work(handle, { onError: (error) => void errors.push(messageOf(error)), ...options })
  for (let polls = 0; ; polls++) {
    const { waiting, active, delayed } = await queueOf(bob).counts()
    if (waiting + active + delayed === 0) break
    assert.ok(polls < 200, `the queue does not drain: ${errors.join()}`)
    await simulation.sleep(250)
  }
  await worker.stop()
  return errors
}

export const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i))

/** The ids of the first waiting jobs, in run order. */
export async function waitingIds(queue: Pick<JobQueue<unknown>, 'list'>, limit: number): Promise<readonly string[]> {
  const ids: string[] = []
  for await (const { id } of queue.list({ state: 'waiting', limit })) ids.push(id)
  return ids
}
