/** Runs one benchmark row against one system, and cleans up after it even if it times out. */
import { connectClient, type Client } from '../../src/client/index.ts'
import { Skein } from '../../src/index.ts'
import { openNodeWorld } from '../../src/platform/world/node/index.ts'
import { makeDirectory, removeDirectory } from '../cleanup.ts'
import { othersShare } from '../cpu-usage.ts'
import type { Cluster } from '../cluster.ts'
import type { Bench, Figure, Row } from './row.ts'

/** How often the CPU use of other programs is sampled. */
const LOOK_MS = 1_000
/** At least this fraction of each second counts towards the time limit, however busy the machine is. */
const LEAST_SHARE = 0.05

/** Returns the row's results, or an error message. */
export async function runRow(row: Row, start: Bench['start'], isSmoke: boolean): Promise<readonly Figure[] | string> {
  const directory = makeDirectory('skein-bench-row-')
  const servers: Promise<Pick<Cluster, 'stop'>>[] = []
  const clients: Client[] = []
  let isOver = false
  const begin = <T>(what: () => T): T => {
    // A row that has timed out may still be running, and must not start anything new.
    if (isOver) throw new Error(`${row.name} is over`)
    return what()
  }
  const own = async <Started extends Pick<Cluster, 'stop'>>(starting: () => Promise<Started>): Promise<Started> =>
    begin(() => {
      const started = starting()
      servers.push(started)
      return started
    })
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const bench: Bench = {
    directory,
    isSmoke,
    start: (count, more) => own(() => start(count, more)),
    embed: (options) => own(() => Skein.start(options)),
    connect: ({ endpoints }) =>
      begin(() => {
        const client = connectClient(world, { endpoints: [...endpoints], timeoutMs: 10_000 })
        clients.push(client)
        return client
      }),
  }
  const share = othersShare()
  let limit: (() => void) | undefined
  const late = new Promise<string>((resolve) => {
    limit = afterOwnSeconds(row.limitSeconds, () => resolve(`not within ${row.limitSeconds} s`))
    // An unhandled rejection must fail this row, not a later one.
    process.removeAllListeners('unhandledRejection')
    process.on('unhandledRejection', (error) => resolve(String(error)))
  })
  try {
    const figures = await Promise.race([row.measure(bench), late])
    if (typeof figures === 'string') return figures
    return [...figures, { what: 'other programs meanwhile, % of the processors', value: share() * 100 }]
  } catch (error) {
    return String(error)
  } finally {
    isOver = true
    limit?.()
    for (const client of clients) client.close()
    for (const started of await Promise.allSettled(servers))
      if (started.status === 'fulfilled') await started.value.stop()
    world.stop()
    removeDirectory(directory)
  }
}

/** Calls `then` after `seconds`, discounting the CPU share of other programs. Returns a cancel function. */
function afterOwnSeconds(seconds: number, then: () => void): () => void {
  let leftMs = seconds * 1_000
  let lookedMs = performance.now()
  let share = othersShare()
  const timer = setInterval(() => {
    const nowMs = performance.now()
    leftMs -= (nowMs - lookedMs) * Math.max(LEAST_SHARE, 1 - share())
    lookedMs = nowMs
    share = othersShare()
    if (leftMs > 0) return
    clearInterval(timer)
    then()
  }, LOOK_MS)
  return () => clearInterval(timer)
}
