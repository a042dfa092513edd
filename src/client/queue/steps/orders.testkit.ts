/** Test helpers: orders that stop in the middle of their run, after a step and with or without children. */
import assert from 'node:assert/strict'
import type { Simulation } from '../../../lab/index.ts'
import { text } from '../../../platform/base/index.ts'
import type { Client, Job, JobQueue, Worker } from '../../index.ts'
import { jobsIn } from '../listing.testkit.ts'

export type Order = {
  /** How many steps come before the pause, and again after it. Default: 1. */
  readonly steps?: number
  /** `map` waits for two children, of which the second pauses with `child`. */
  readonly pause?: 'sleep' | 'map' | 'die'
  /** A second pause, at the end. With `hold` the job stays active. */
  readonly last?: 'sleep' | 'hold'
  readonly child?: Order
}

export class Shop {
  readonly orders: JobQueue<Order>
  readonly parts: JobQueue<Order>
  /** The steps of orders whose bodies have run, and the outcomes of their maps. */
  readonly log: string[] = []
  /** Lets the orders continue that `die` or `hold`. */
  isOpen = false
  readonly #client: Client
  readonly #simulation: Simulation
  #workers: readonly Worker[] = []

  constructor(client: Client, simulation: Simulation) {
    this.#client = client
    this.#simulation = simulation
    this.orders = client.queue('shop/orders')
    this.parts = client.queue('shop/parts')
  }

  start(): void {
    const options = { concurrency: 4, onError: () => undefined }
    this.#workers = [
      this.orders.work(async (job) => this.#handle(job, this.log), options),
      this.parts.work(async (job) => this.#handle(job, []), options),
    ]
  }

  async stop(): Promise<void> {
    for (const worker of this.#workers) await worker.stop()
  }

  async work(ms = 2_000): Promise<void> {
    this.start()
    await this.#simulation.sleep(ms)
    await this.stop()
  }

  /** Pushes an order, and runs it up to its pause. */
  async begin(id: string, order: Order): Promise<void> {
    await this.orders.push(order, { id })
    await this.work()
    assert.ok((await this.stored()).includes('orders/steps'))
  }

  /** Ends the current sleeps, and resolves with what the log has gained. */
  async resume(): Promise<readonly string[]> {
    const before = this.log.length
    for (const queue of [this.parts, this.orders])
      for (const { id } of await jobsIn(queue, 'delayed')) await queue.promote(id)
    await this.work()
    return this.log.slice(before)
  }

  /** The sections that have steps, headers or results. */
  async stored(): Promise<readonly string[]> {
    const { kvs } = await this.#client.range({ prefix: 'shop/', keysOnly: true })
    return [
      ...new Set(kvs.flatMap(({ key }) => /^shop\/(\w+\/(?:steps|workflows|results))\//.exec(text(key))?.[1] ?? [])),
    ]
  }

  async #handle(job: Job<Order>, log: string[]): Promise<string> {
    const { steps = 1, pause, last, child = { pause: 'sleep' } } = job.value
    const run = async (name: string): Promise<void> => {
      for (let i = 0; i < steps; i++) await job.step(`${name}${i}`, () => void log.push(`${name}${i}`))
    }
    await run('before')
    if (pause === undefined) return 'made'
    if (pause === 'sleep') await job.sleep('rest', '1d')
    if (pause === 'die') await job.step('fragile', () => assert.ok(this.isOpen), { attempts: 1 })
    if (pause === 'map') {
      const outcomes = await job.map('parts', this.parts, [{}, child])
      await job.step('merge', () => void log.push(outcomes.map(({ result, error }) => error ?? result).join()))
    }
    await run('after')
    if (last === 'sleep') await job.sleep('rest again', '1d')
    if (last === 'hold') await job.step('hold', async () => this.#opened())
    return 'made'
  }

  async #opened(): Promise<void> {
    while (!this.isOpen) await this.#simulation.sleep(100)
  }
}
