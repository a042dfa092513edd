/**
 * Two meters for the cost of one awaited operation. A count of calls repeats within a few percent, but misses native
 * work, and overstates calls that V8 inlines. Paired CPU time decides whether a change is a gain.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { adopt, killProcess, makeDirectory, removeDirectory } from '../cleanup.ts'
import { medianOf } from '../operations/row.ts'
import type { Reading, Request, Setup } from './application.ts'
import type { OperationName } from './operations.ts'

export const THIS_CHECKOUT: string = fileURLToPath(new URL('../../..', import.meta.url))
const APPLICATION = fileURLToPath(new URL('application.js', import.meta.url))
const COUNTED_ROUNDS = 5
const OPERATIONS_PER_ROUND = 10
const WATCHING_LIMIT_MS = 15_000
/** So few that a change in the machine's speed affects all builds alike. */
const OPERATIONS_PER_TURN = 25

export type Application = { ask(request: Request): Promise<Reading>; stop(): Promise<void> }

export async function startApplication(
  meter: Setup['meter'],
  checkout: string,
  instances: number,
): Promise<Application> {
  const dataDirectory = makeDirectory('skein-cost-')
  const setup: Setup = { meter, checkout, dataDirectory, ports: await freePorts(instances) }
  const child = adopt(fork(APPLICATION, [JSON.stringify(setup)], { execArgv: [] }))
  const exited = new AbortController()
  child.once('exit', (code) => exited.abort(new Error(`the application of ${checkout} exited with ${code}`)))
  const response = async (): Promise<Reading> => (await once(child, 'message', { signal: exited.signal }))[0] as Reading
  await response()
  return {
    async ask(request) {
      child.send(request)
      return response()
    },
    async stop() {
      await killProcess(child)
      removeDirectory(dataDirectory)
    },
  }
}

export type CallCount = { readonly total: number; readonly byFunction: ReadonlyMap<string, number> }

/** A new worker may open a watch for each job during its first seconds. One that never stops is counted with them. */
async function runUntilPolling(application: Application): Promise<void> {
  for (const endMs = performance.now() + WATCHING_LIMIT_MS; performance.now() < endMs;) {
    await application.ask({ type: 'run', times: OPERATIONS_PER_ROUND })
    const { calls } = await application.ask({ type: 'read' })
    if (!Object.keys(calls).some((where) => where.endsWith(' createFailoverStream'))) return
  }
}

/** The calls of one operation, in client and servers together: those of the cheapest round. */
export async function countCalls(application: Application, name: OperationName): Promise<CallCount> {
  await application.ask({ type: 'start', name })
  await application.ask({ type: 'run', times: 2 * OPERATIONS_PER_ROUND })
  await application.ask({ type: 'read' })
  if (name === 'job-group' || name === 'lone-group') await runUntilPolling(application)
  const rounds: CallCount[] = []
  while (rounds.length < COUNTED_ROUNDS) {
    await application.ask({ type: 'run', times: OPERATIONS_PER_ROUND })
    const { calls } = await application.ask({ type: 'read' })
    const each = Object.entries(calls).map(([where, count]): [string, number] => [where, count / OPERATIONS_PER_ROUND])
    rounds.push({ total: Math.round(each.reduce((sum, [, count]) => sum + count, 0)), byFunction: new Map(each) })
  }
  // A round in which a timer fires has more calls.
  return rounds.toSorted((a, b) => a.total - b.total)[0] as CallCount
}

export type PairedTime = {
  /** For each operation, with checkpoints, the JIT and idle timers. */
  readonly microseconds: number
  /** The median ratio of a turn to the first application's, which mostly leaves those out. */
  readonly ratioByTurn: number
}

/** The CPU time of one operation in each application. They take turns, first for a warm-up of the same length. */
export async function timePaired(
  applications: readonly Application[],
  name: OperationName,
  count: number,
): Promise<readonly PairedTime[]> {
  const askEach = async (request: Request): Promise<readonly number[]> => {
    const times: number[] = []
    for (const application of applications) times.push((await application.ask(request)).cpuMicroseconds)
    return times
  }
  const takeTurns = async (): Promise<readonly (readonly number[])[]> => {
    const turns: (readonly number[])[] = []
    while (turns.length * OPERATIONS_PER_TURN < count)
      turns.push(await askEach({ type: 'run', times: OPERATIONS_PER_TURN }))
    return turns
  }
  await askEach({ type: 'start', name })
  await takeTurns()
  const before = await askEach({ type: 'read' })
  const turns = await takeTurns()
  const after = await askEach({ type: 'read' })
  return after.map((total, i) => ({
    microseconds: (total - (before[i] ?? 0)) / (turns.length * OPERATIONS_PER_TURN),
    ratioByTurn: medianOf(turns.map((turn) => (turn[i] ?? 0) / (turn[0] ?? 0))),
  }))
}
