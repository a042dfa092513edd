/** The rows of the applications benchmark: job and request throughput, and single-call latency. */
import { inParallel, medianOf, pause } from '../operations/row.ts'
import type { Side } from './side.ts'

export type Sides = { readonly skein: Side; readonly redis: Side }
/** The work per round. `backlog` is the number of waiting jobs in the long-queue row. */
export type Load = { readonly jobs: number; readonly calls: number; readonly backlog: number }
export type Row = {
  readonly what: string
  readonly unit: 'a second' | 'ms'
  /** `name` identifies the system, so that a row can keep state for it between rounds. */
  readonly measure: (side: Side, name: keyof Sides) => Promise<number>
}

/** The number of concurrent requests or pushes. */
const AT_ONCE = 50
/** Time to wait for workers to become idle. */
const SETTLING_MS = 300
const BETWEEN_JOBS_MS = 25

type Flow = {
  readonly queue: string
  readonly workers: number
  readonly jobs: number
  /** Pushes a job. */
  readonly call: (value: number) => Promise<unknown>
}

/**
 * Measures job throughput, until all pushes are acknowledged and as many jobs have started. Also returns how many jobs
 * were `pushed` and `begun`, so that the caller can track its backlog.
 */
export async function flow(
  side: Side,
  { queue, workers, jobs, call }: Flow,
): Promise<{ readonly perSecond: number; readonly pushed: number; readonly begun: number }> {
  let begun = 0
  let wanted = { jobs: Infinity, reached: (): void => undefined }
  const until = async (count: number): Promise<void> =>
    new Promise((resolve) => {
      wanted = { jobs: count, reached: resolve }
      if (begun >= count) resolve()
    })
  const stop = await side.work(queue, workers, () => {
    if (++begun >= wanted.jobs) wanted.reached()
  })
  // Warm-up jobs are not measured, because real workers run for days.
  const first = workers * 2
  await inParallel(first, AT_ONCE, async (i) => side.push(queue, i))
  await until(first)
  const beganMs = performance.now()
  await Promise.all([until(begun + jobs), inParallel(jobs, AT_ONCE, call)])
  const perSecond = (jobs * 1_000) / (performance.now() - beganMs)
  await stop()
  return { perSecond, pushed: first + jobs, begun }
}

/** Measures the throughput of no-op jobs with `backlog` other jobs waiting. */
function jobsRow(workers: number, jobs: number, backlog: number): Row {
  const queue = `jobs-${workers}-${backlog}`
  const waiting = { skein: 0, redis: 0 }
  return {
    what: `jobs, ${workers} workers${backlog > 0 ? `, ${backlog.toLocaleString('en')} more waiting` : ''}`,
    unit: 'a second',
    async measure(side, name) {
      const call = async (value: number): Promise<unknown> => side.push(queue, value)
      await inParallel(backlog - waiting[name], AT_ONCE, call)
      const { perSecond, begun, pushed } = await flow(side, { queue, workers, jobs, call })
      waiting[name] = Math.max(backlog, waiting[name]) + pushed - begun
      return perSecond
    },
  }
}

/** Measures the latency from pushing a job until an idle worker starts it. */
export async function untilBegunMs(side: Side, workers: number, jobs: number, queue = 'idle'): Promise<number> {
  const pushedMs: number[] = []
  const tookMs: number[] = []
  const stop = await side.work(queue, workers, (i) => tookMs.push(performance.now() - (pushedMs[i] ?? Number.NaN)))
  await pause(SETTLING_MS)
  for (let i = 0; i < jobs; i++) {
    pushedMs[i] = performance.now()
    await Promise.all([side.push(queue, i), pause(BETWEEN_JOBS_MS)])
  }
  await stop()
  return medianOf(tookMs)
}

/** Returns the median latency of sequential calls. */
async function callMs(calls: number, call: () => Promise<unknown>): Promise<number> {
  const tookMs: number[] = []
  for (let i = 0; i < calls; i++) {
    const beganMs = performance.now()
    await call()
    tookMs.push(performance.now() - beganMs)
  }
  return medianOf(tookMs)
}

/** The put row comes first, because lock latency is also shown as a multiple of it. */
export function rowsOf({ jobs, calls, backlog }: Load): readonly Row[] {
  const ms = (what: string, measure: Row['measure']): Row => ({ what, unit: 'ms', measure })
  const hundred = async (call: () => Promise<unknown>): Promise<unknown> =>
    Promise.all(Array.from({ length: 100 }, call))
  return [
    ms('put', async (side) => callMs(calls, side.put)),
    ms(LOCK, async (side) => callMs(calls, side.lockAndRelease)),
    ms('lock, write and release', async (side) => callMs(calls, side.lockAndWrite)),
    ms('100 additions to a counter at once', async (side) =>
      callMs(calls / 10, async () => hundred(side.addToCounter)),
    ),
    ms('until one of 50 idle workers begins a job', async (side) => untilBegunMs(side, 50, calls / 2)),
    jobsRow(10, jobs, 0),
    jobsRow(50, jobs, 0),
    jobsRow(10, jobs, backlog),
    {
      what: 'requests with session, limit and job',
      unit: 'a second',
      measure: async (side) => (await requestFlow(side, jobs)).perSecond,
    },
    {
      what: 'the same, session unchanged, in fewest calls',
      unit: 'a second',
      measure: async (side) => (await requestFlow(side, jobs, side.shortRequest)).perSecond,
    },
    ms('one such request at a time', async (side) =>
      callMs(calls, async () => side.shortRequest('unworked', 'user-0', 0)),
    ),
  ]
}

export const LOCK = 'lock and release'

/** Measures web requests from 100 users, while ten workers process the jobs that they push. */
export async function requestFlow(
  side: Side,
  jobs: number,
  request: Side['request'] = side.request,
): ReturnType<typeof flow> {
  const queue = 'requests'
  return flow(side, { queue, workers: 10, jobs, call: async (i) => request(queue, `user-${i % 100}`, i) })
}
