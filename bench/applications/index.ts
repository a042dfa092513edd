/**
 * `npm run bench -- applications` compares common application workloads on three Skein servers and on one Redis with
 * BullMQ. Both fsync each write before responding. Both are warmed up first, because the JIT needs some 6,000 writes.
 * Each row alternates between them and reports the median.
 */
import { join } from 'node:path'
import { othersShare } from '../cpu-usage.ts'
import { medianOf } from '../operations/row.ts'
import { startSkein } from '../cluster.ts'
import { startRedis } from '../redis.ts'
import { redisSide } from './redis-side.ts'
import { LOCK, requestFlow, rowsOf, type Load, type Sides } from './rows.ts'
import { skeinSide } from './skein-side.ts'

const TURNS = 5
const WARMING_REQUESTS = 4_000
const NAMES = ['skein', 'redis'] as const

async function compare(sides: Sides, load: Load, turns: number): Promise<void> {
  const line = (cells: readonly string[]): void =>
    console.log(cells.map((cell, i) => (i === 0 ? cell.padEnd(44) : cell.padStart(20))).join(''))
  line(['', 'Skein', 'Redis', "Skein's speed"])
  let putMs: number | undefined
  for (const { what, unit, measure } of rowsOf(load)) {
    const figures = { skein: [] as number[], redis: [] as number[] }
    for (let turn = 0; turn < turns; turn++) {
      // Alternate the order: the system that runs second competes with the first one's pending disk writes.
      const order = turn % 2 === 0 ? NAMES : NAMES.toReversed()
      for (const name of order) figures[name].push(await measure(sides[name], name))
    }
    const [skein, redis] = [medianOf(figures.skein), medianOf(figures.redis)]
    putMs ??= skein
    const inPuts = what === LOCK ? `${(skein / putMs).toFixed(1)} puts, ` : ''
    const cell = (figure: number): string => `${figure.toFixed(unit === 'ms' ? 2 : 0)} ${unit}`
    const ratio = unit === 'ms' ? redis / skein : skein / redis
    line([what, inPuts + cell(skein), cell(redis), ratio.toFixed(2)])
  }
}

/** `jobs` is the job count per round. `directory` selects another build of the servers, but not of the client. */
export async function benchApplications(jobs: number, isSmoke: boolean, directory?: string): Promise<void> {
  const load = isSmoke ? { jobs: 100, calls: 20, backlog: 200 } : { jobs, calls: 200, backlog: 20_000 }
  const share = othersShare()
  const cluster = await startSkein(3, directory === undefined ? undefined : join(directory, 'dist/src/cli/main.js'))
  try {
    const server = await startRedis()
    const sides = { skein: skeinSide(cluster), redis: redisSide(server.port) }
    try {
      console.log(
        `Unequal guarantees. Skein: three servers on the same cores, writes fsynced on a quorum. Redis: one server, appendfsync always, no replica. Node.js ${process.versions.node}${isSmoke ? '; smoke test: the figures mean nothing' : ''}`,
      )
      for (const name of NAMES) await requestFlow(sides[name], isSmoke ? 100 : WARMING_REQUESTS)
      await compare(sides, load, isSmoke ? 1 : TURNS)
    } finally {
      for (const name of NAMES) sides[name].close()
      await server.stop()
    }
  } finally {
    await cluster.stop()
  }
  console.log(`Other programs took ${(share() * 100).toFixed(0)}% of the processors meanwhile.`)
}
