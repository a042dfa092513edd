/** What the producer of `queue-workers.ts` does to jobs after their push: it lists, promotes, replaces and expires them. */
import type { Client, PushOptions } from '../../client/index.ts'
import { DEFAULT_ATTEMPTS, SkeinError } from '../../platform/base/index.ts'
import { FOR_EVER_MS, tasksOf, type Task, type WorkPhase } from './queue-handlers.ts'
import type { ExpectedJob } from './queue-work-checker.ts'

const DEBOUNCE_MS = 100

/** In the order of their pushes, each with its place in the run order. */
const PLACES: readonly (readonly [place: number, PushOptions])[] = [
  [5, {}],
  [2, { priority: 9 }],
  [4, { front: true }],
  [7, { priority: -70_000 }],
  [1, { priority: 10 }],
  [6, { priority: -9 }],
  [3, { front: true }],
  [0, { priority: 70_000 }],
]

function expect({ jobs }: WorkPhase, name: string): { readonly task: Task; readonly expected: ExpectedJob } {
  const expected = { attempts: DEFAULT_ATTEMPTS, isAcknowledged: false, starts: 0 }
  jobs.set(name, expected)
  return { task: { name, behaviour: 'return' }, expected }
}

/** Promotes the jobs that wait for it. */
export async function promoteSaved(client: Client, { jobs }: WorkPhase): Promise<void> {
  const queue = tasksOf(client)
  for await (const { id, value, atMs = 0, failure } of queue.list({ state: 'delayed' })) {
    const expected = jobs.get(value.name)
    if (expected === undefined || atMs - (failure?.failedMs ?? atMs) < FOR_EVER_MS / 2) continue
    expected.isPromoted = true
    await queue.promote(id)
  }
}

/** Pushes a job and replaces it, while workers may take it. The answer says which of the two must run. */
export async function debounce(client: Client, phase: WorkPhase, id: string, isDelayed: boolean): Promise<void> {
  const queue = tasksOf(client)
  const options = { id, replace: true, withOutcome: true, ...(isDelayed && { delayMs: DEBOUNCE_MS }) } as const
  const first = expect(phase, `${id}.first`)
  await queue.push(first.task, options)
  const second = expect(phase, `${id}.second`)
  try {
    const { isNew } = await queue.push(second.task, options)
    second.expected.isAcknowledged = true
    if (isNew) first.expected.isAcknowledged = true
    else first.expected.barredBy = 'replace'
  } catch (error) {
    if (!(error instanceof SkeinError && error.code === 'already-exists')) throw error
    first.expected.isAcknowledged = true
    second.expected.barredBy = 'replace'
  }
}

/** Pushes jobs to all kinds of places while no worker runs, and checks the order in which they are listed. */
export async function checkPlaces(client: Client, phase: WorkPhase, group?: string): Promise<readonly string[]> {
  const queue = tasksOf(client)
  const prefix = `place-${group ?? ''}`
  for (const [place, options] of PLACES) {
    const { task, expected } = expect(phase, `${prefix}${place}`)
    await queue.push(task, { ...options, ...(group !== undefined && { group }) })
    expected.isAcknowledged = true
  }
  const listed: string[] = []
  for await (const { value, group: own } of queue.list({ state: 'waiting' }))
    if (own === group && value.name.startsWith(prefix)) listed.push(value.name.slice(prefix.length))
  return listed.join() === [...PLACES.keys()].join()
    ? []
    : [`worker-priority: the places are listed as ${listed.join()}`]
}

/** Shortens `keepDead` while a worker runs, and checks that the dead job `name` then expires. */
export async function checkExpiry(
  client: Client,
  name: string,
  pause: () => Promise<boolean>,
): Promise<readonly string[]> {
  const queue = tasksOf(client)
  const isListed = async (): Promise<boolean> => {
    for await (const { value } of queue.list({ state: 'dead' })) if (value.name === name) return true
    return false
  }
  if (!(await isListed())) return [`worker-expiry: ${name} is not listed as dead`]
  await queue.configure({ keepDead: '1s' })
  while (await isListed()) if (!(await pause())) return [`worker-expiry: ${name} outlives keepDead`]
  return []
}
