/** A job queue with competing workers. Each job's result is written exactly once, even if a worker crashes. */
import { codecs, Skein } from 'skein'
import { endpoints } from './endpoints.ts'

type Mail = { to: string }

await using client = Skein.connect({ endpoints })
const mails = client.queue('example-mails', codecs.json<Mail>())
const sent = client.with({ codec: codecs.text, prefix: 'sent/' })
await sent.deleteRange({})
for (const to of ['ann', 'bob', 'eve', 'joe', 'sue']) await mails.push({ to })

async function worker(name: string): Promise<void> {
  await using own = Skein.connect({ endpoints })
  const queue = own.queue('example-mails', codecs.json<Mail>())
  for (let job = await queue.tryTake(); job !== undefined; job = await queue.tryTake()) {
    try {
      // One transaction writes the result and completes the job, so a worker whose lease expired writes nothing.
      await job.complete(sent.op.put(job.value.to, name))
    } catch (error) {
      // The job belongs to another worker now.
      if (job.signal.aborted) continue
      throw error
    }
  }
}

/** This worker takes a job and disappears. Its lease then expires, or is revoked as here. */
const lost = Skein.connect({ endpoints })
await lost.queue('example-mails', codecs.json<Mail>()).take({ ttlSeconds: 5 })
lost.close()

await Promise.all(['w1', 'w2', 'w3'].map(worker))
for (let left = await mails.size(); left > 0; left = await mails.size()) await worker('w4')
let count = 0
for await (const { key } of sent.scan()) {
  console.log(`sent to ${key}`)
  count++
}
console.log(`${count} mails`)
