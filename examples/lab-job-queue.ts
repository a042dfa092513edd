/**
 * Simulates workers that crash mid-job, first with a bug and then fixed. A crashed worker's job is redelivered, so its
 * result must be written in the transaction that completes it. The code uses Skein as in production; the lab supplies
 * the cluster.
 */
import { codecs, Skein } from 'skein'
import { lab, type Scene } from 'skein/lab'

const JOBS = ['a', 'b', 'c', 'd', 'e', 'f']

async function worker(endpoints: readonly string[], isOneTransaction: boolean): Promise<void> {
  const client = Skein.connect({ endpoints })
  const results = client.with({ codec: codecs.text, prefix: 'done/' })
  for (;;) {
    const job = await client.queue('jobs', codecs.text).take({ ttlSeconds: 2 })
    const result = results.op.put(`${job.value} ${crypto.randomUUID()}`, 'done')
    if (isOneTransaction) await job.complete(result)
    else {
      await client.txn().do(result).commit()
      await job.complete()
    }
  }
}

const scenario = (isOneTransaction: boolean) => async (world: Scene) => {
  const { endpoints } = await world.cluster(1)
  const client = Skein.connect({ endpoints })
  const queue = client.queue('jobs', codecs.text)
  const workers = ['w1', 'w2'].map((name) => world.process(name, () => worker(endpoints, isOneTransaction)))
  for (const job of JOBS) {
    await queue.push(job)
    await world.sleep(8 * Math.random())
    for (const one of workers) one.crash()
    for (const one of workers) one.restart()
    while ((await queue.size()) > 0) await world.sleep(100)
  }
  const done: string[] = []
  for await (const { key } of client.with({ codec: codecs.text, prefix: 'done/' }).scan()) done.push(key.slice(0, 1))
  return done.join('')
}

const checks = { 'each job once': (done: string) => done === JOBS.join('') || `done were ${done}` }
await lab
  .simulate(scenario(false), { seeds: 10, checks })
  .catch((error: Error) => console.log(`wrong: ${error.message}`))
const { seeds } = await lab.simulate(scenario(true), { seeds: 10, checks })
console.log(`right: each job once with ${seeds} seeds`)
