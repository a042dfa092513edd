/** Measures put latency during heavy background work. The load is open-loop, to avoid coordinated omission. */
import { join } from 'node:path'
import type { Client } from '../../src/client/index.ts'
import { inParallel, load, pause, quantile, VALUE, type Figure, type Row } from './row.ts'

const PUTS_PER_SECOND = 200
const WINDOW_MS = 10_000
const SNAPSHOT_KEYS = 200_000
const SNAPSHOT_VALUE = 'v'.repeat(1_000)
const VERSIONED_KEYS = 10_000
const VERSIONS = 50
const FEWEST_PUTS = 100
/** This is long, because a slow put should be measured and not fail. */
const PATIENCE_MS = 60_000
/** Unmeasured puts that warm up the JIT. */
const WARM_UP_PUTS = 10_000

/** Returns the sorted latencies, in milliseconds, of the puts that start before `work` completes. */
async function putsDuring(client: Client, work: Promise<unknown>): Promise<readonly number[]> {
  const tookMs: number[] = []
  const putting: Promise<void>[] = []
  const watched: { isOver: boolean; failure?: unknown } = { isOver: false }
  const over = work.finally(() => (watched.isOver = true))
  const began = performance.now()
  for (let i = 0; !watched.isOver; i++) {
    await pause(Math.max(0, began + (i * 1_000) / PUTS_PER_SECOND - performance.now()))
    const due = began + (i * 1_000) / PUTS_PER_SECOND
    const put = client.put(`timed/${i % 1_000}`, VALUE, { timeoutMs: PATIENCE_MS })
    putting.push(
      put.then(
        () => void tookMs.push(performance.now() - due),
        (error: unknown) => void (watched.failure ??= error),
      ),
    )
    if (watched.failure !== undefined) break
  }
  await Promise.all([over, ...putting])
  if (watched.failure !== undefined) throw watched.failure
  return tookMs.sort((a, b) => a - b)
}

function warmUp(client: Client, isSmoke: boolean): Promise<void> {
  return inParallel(isSmoke ? WARM_UP_PUTS / 20 : WARM_UP_PUTS, 50, (i) => client.put(`timed/${i % 1_000}`, VALUE))
}

function figures(what: string, tookMs: readonly number[]): readonly Figure[] {
  if (tookMs.length < FEWEST_PUTS) throw new Error(`only ${tookMs.length} puts ${what}`)
  return [
    { what: `put ${what}, median, ms`, value: quantile(tookMs, 0.5), digits: 1 },
    { what: `put ${what}, p99, ms`, value: quantile(tookMs, 0.99), digits: 1 },
  ]
}

export const snapshot: Row = {
  name: 'snapshot',
  about: '200 puts a second to three servers with 200 MB, while one of them streams snapshots for 10 s',
  limitSeconds: 300,
  hasPeer: true,
  async measure({ start, connect, directory, isSmoke }) {
    const cluster = await start(3)
    const client = connect(cluster)
    await load(client, isSmoke ? SNAPSHOT_KEYS / 20 : SNAPSHOT_KEYS, SNAPSHOT_VALUE)
    await warmUp(client, isSmoke)
    const windowMs = isSmoke ? WINDOW_MS / 10 : WINDOW_MS
    const quiet = await putsDuring(client, pause(windowMs))
    let saved = 0
    const saving = async (): Promise<void> => {
      const began = performance.now()
      do await cluster.saveSnapshot(0, join(directory, `snapshot-${saved++}`))
      while (performance.now() - began < windowMs)
    }
    const busy = await putsDuring(client, saving())
    return [
      ...figures('on a quiet server', quiet),
      ...figures('while it streams', busy),
      { what: 'snapshots streamed meanwhile', value: saved },
    ]
  },
}

export const compaction: Row = {
  name: 'compaction',
  about: '200 puts a second to three servers, while 500,000 versions of 10,000 keys are compacted: a second at least',
  limitSeconds: 300,
  hasPeer: true,
  async measure({ start, connect, isSmoke }) {
    const client = connect(await start(3))
    const versions = isSmoke ? VERSIONS / 10 : VERSIONS
    await load(client, VERSIONED_KEYS, VALUE, versions)
    await warmUp(client, isSmoke)
    const quiet = await putsDuring(client, pause(isSmoke ? WINDOW_MS / 10 : WINDOW_MS))
    const compacting = async (): Promise<number> => {
      const began = performance.now()
      const revision = (await client.range({ key: 'timed/0' })).header?.revision ?? 0
      await client.compact(revision, { physical: true, timeoutMs: 120_000 })
      const tookMs = performance.now() - began
      // Measure for at least a second, to include the work that follows a compaction and to get enough samples.
      await pause(Math.max(0, 1_000 - tookMs))
      return tookMs
    }
    const work = compacting()
    const busy = await putsDuring(client, work)
    return [
      ...figures('on a quiet server', quiet),
      ...figures('while it compacts', busy),
      { what: 'compaction until it is physical, s', value: (await work) / 1_000, digits: 2 },
    ]
  },
}
