/**
 * Runs `examples/fan-out.ts` unchanged, with faults that files in its directory control:
 *
 * - `kill-in-fan-out`, `kill-after-dead-letter`: the first instance to get there deletes the file, and dies by SIGKILL.
 * - `throttle`: an instance holds all but its first jobs until its SIGTERM, so that an upload outlasts a deploy.
 */
import { existsSync, rmSync } from 'node:fs'
import { Skein, type Client, type JobQueue } from 'skein'
import { pause } from '../support/processes.testkit.ts'

const UNTHROTTLED_JOBS = 20

function isKilledAt(point: string): boolean {
  try {
    rmSync(point)
    return true
  } catch {
    return false
  }
}

const die = (): void => void process.kill(process.pid, 'SIGKILL')

function withFaults<T, R>(queue: JobQueue<T, R>): JobQueue<T, R> {
  let started = 0
  let isStopping = false
  process.once('SIGTERM', () => (isStopping = true))
  const isHeld = (number: number): boolean => number > UNTHROTTLED_JOBS && !isStopping && existsSync('throttle')
  return {
    ...queue,
    async pushMany(values, options) {
      if (isKilledAt('kill-in-fan-out')) await queue.pushMany(values.slice(0, values.length / 2), options).then(die)
      return queue.pushMany(values, options)
    },
    work: (handle, options) =>
      queue.work(
        async (job) => {
          const number = ++started
          // A held fan-out would leave the parts without a backlog.
          while (job.id.includes('/') && isHeld(number)) await pause(50)
          return handle(job)
        },
        { ...options, onEvent: ({ type }) => void (type === 'dead' && isKilledAt('kill-after-dead-letter') && die()) },
      ),
  }
}

const { start } = Skein
const startWithFaults: typeof start = async (...given) => {
  const server = await start(...given)
  const queue: Client['queue'] = (name, codec) => withFaults(server.client.queue(name, codec))
  return { ...server, client: { ...server.client, queue } }
}

if (process.send !== undefined) {
  // Exit when the parent does.
  process.on('disconnect', () => process.exit(1))
  Object.assign(Skein, { start: startWithFaults })
  await import('../../examples/fan-out.ts')
}
