/** A distributed cron job. Every machine runs this code, but each tick creates one job that only one machine runs. */
import { codecs, Skein } from 'skein/client'
import { endpoints } from './endpoints.ts'

const fired: string[] = []
const machines = ['ann', 'bob', 'eve'].map(async (name) => {
  const client = Skein.connect({ endpoints })
  const reports = client.queue('example-reports', codecs.text)
  // The schedule can be a cron expression or, as here, an interval.
  await reports.schedules.set('report', { every: '1s' }, 'the report')
  const worker = reports.work(async (job) => {
    fired.push(job.id)
    console.log(`${name} makes the report of tick ${job.id.split('-')[1]}`)
  })
  return async () => {
    await reports.schedules.delete('report')
    await worker.stop()
    client.close()
  }
})
const stops = await Promise.all(machines)
while (fired.length < 3) await new Promise((resolve) => setTimeout(resolve, 10))
await Promise.all(stops.map(async (stop) => stop()))
console.log(`${fired.length} reports, ${new Set(fired).size} ticks`)
