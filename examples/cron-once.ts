/** A distributed cron job. Every machine runs this code, but each tick creates one job that only one machine runs. */
import { codecs, Skein } from 'skein/client'
import { endpoints } from './endpoints.ts'

const fired: string[] = []
const machines = ['ann', 'bob', 'eve'].map((name) => {
  const client = Skein.connect({ endpoints, strict: true })
  const reports = client.queue('example-reports', codecs.text)
  // The schedule can be a cron expression or, as here, a function. This one fires five times a second.
  const repetition = reports.repeat('report', (afterMs) => (Math.floor(afterMs / 200) + 1) * 200, 'the report')
  const worker = reports.work(async (job) => {
    fired.push(job.id)
    console.log(`${name} makes the report of tick ${job.id.split('-')[1]}`)
  })
  return async () => {
    repetition.stop()
    await worker.stop()
    client.close()
  }
})
while (fired.length < 5) await new Promise((resolve) => setTimeout(resolve, 10))
await Promise.all(machines.map(async (stop) => stop()))
console.log(`${fired.length} reports, ${new Set(fired).size} ticks`)
