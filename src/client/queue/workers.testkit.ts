/** Test helpers: run a test with server-side dispatch, client-side dispatch and a batched queue, and count a client's calls. */
import assert from 'node:assert/strict'
import { codecs, connectClient, type Client, type ClientOptions, type JobQueue } from '../index.ts'
import { type Scene, clusterTest } from '../simulated.testkit.ts'

export function inEveryDispatchMode(name: string, tell: (scene: Scene) => Promise<void>): void {
  clusterTest(`${name}, if servers choose`, tell)
  clusterTest(`${name}, if clients choose`, tell, { beginsAsOlder: true })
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
