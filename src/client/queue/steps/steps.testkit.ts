/** Test helpers: a simulated queue `q`, whose job `a` runs steps. */
import assert from 'node:assert/strict'
import { messageOf, text } from '../../../platform/base/index.ts'
import { asyncContext } from '../../../platform/world/node/index.ts'
import type { Client, Job, JobQueue, SinglePushOptions, Tx, View, Worker, WorkOptions } from '../../index.ts'
import { clusterTest, type Scene } from '../../simulated.testkit.ts'

export type Handler = (job: Job<unknown>) => Promise<unknown>

export type StepsScene = Scene & {
  readonly client: Client
  readonly queue: JobQueue<unknown>
  readonly data: View<unknown>
  /** What the handlers have noted, and the messages that `onError` got. */
  readonly ran: unknown[]
  readonly errors: string[]
  /** A step that notes its name. */
  readonly note: (job: Job<unknown>, name: string) => Promise<unknown>
  readonly increment: (tx: Tx) => Promise<number>
  readonly work: (handle: Handler, options?: WorkOptions, client?: Client) => Worker
  readonly push: (options?: SinglePushOptions) => Promise<unknown>
  readonly result: () => Promise<unknown>
  /** Starts a worker, pushes the job, and resolves with its result. */
  readonly run: (handle: Handler, options?: SinglePushOptions) => Promise<unknown>
  /** Writes the key `event`, and wakes the job. */
  readonly send: (value: unknown) => Promise<unknown>
  readonly waitForEvent: (job: Job<unknown>) => Promise<unknown>
  readonly until: (isMet: () => boolean | Promise<boolean>) => Promise<void>
  readonly reaches: (state: string | undefined) => Promise<void>
  readonly keysOfRuns: () => Promise<readonly string[]>
}

export function stepsTest(
  name: string,
  tell: (scene: StepsScene) => Promise<void>,
  servers?: Parameters<typeof clusterTest>[2],
): void {
  clusterTest(name, async (scene) => tell(stepsSceneOf(scene)), servers, { asyncContext })
}

export function stepsSceneOf(given: Scene): StepsScene {
  const [ann, client] = given.clients
  const queue = client.queue('q')
  const data = client.with({ prefix: 'data/' })
  const scene: StepsScene = {
    ...given,
    client,
    queue,
    data,
    ran: [],
    errors: [],
    note: async (job, name) => job.step(name, () => void scene.ran.push(name)),
    async increment(tx) {
      const count = Number((await tx.get(data, 'count')) ?? 0) + 1
      tx.do(data.op.put('count', count))
      return count
    },
    work: (handle, options, on = ann) =>
      on.queue('q').work(handle, { onError: (error) => void scene.errors.push(messageOf(error)), ...options }),
    push: async (options) => queue.push(null, { id: 'a', keepResult: '1h', ...options }),
    // Shorter than a parent's poll, which would hide a lost wake-up.
    result: async () => queue.result('a', { timeoutMs: 50_000 }),
    async run(handle, options) {
      const worker = scene.work(handle)
      await scene.push(options)
      try {
        return await scene.result()
      } finally {
        await worker.stop({ withinMs: 60_000 })
      }
    },
    send: async (value) => client.txn().do(data.op.put('event', value), queue.op.wake('a')).commit(),
    waitForEvent: async (job) => job.waitFor('event', async (tx) => tx.get(data, 'event'), { timeout: '1d' }),
    async until(isMet) {
      for (let polls = 0; !(await isMet()); polls++) {
        assert.ok(polls < 300, `never: ${String(isMet)} ${scene.errors.join()}`)
        await given.simulation.sleep(100)
      }
    },
    reaches: async (state) => scene.until(async () => (await queue.get('a'))?.state === state),
    async keysOfRuns() {
      const { kvs } = await client.range({ prefix: 'q/', keysOnly: true })
      return kvs.map(({ key }) => text(key)).filter((key) => /^q\/(steps\/|workflows\/|about\/|results\/.*:)/.test(key))
    },
  }
  return scene
}
