/**
 * `npm run bench -- steps`: runs of ten steps on one Skein server, and with DBOS on one PostgreSQL. Both servers are
 * separate processes that fsync. A run's time includes its start and its stored result. DBOS is called without a queue.
 */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { Skein, type Client } from '../../src/client.ts'
import { startPostgres } from '../../test/support/postgres.testkit.ts'
import { makeDirectory, run } from '../cleanup.ts'
import { startSkein } from '../cluster.ts'
import { medianOf, pause } from '../operations/row.ts'
import { tableOf } from '../performance/page.ts'
import { CHECKPOINT_WAIT_MS, inTurns, ratioCell, shown, WRITE_ROUND_MS } from '../performance/section.ts'

const DBOS_PACKAGE = '@dbos-inc/dbos-sdk'
const DBOS_VERSION = '5.3.0'
const STEPS = Array.from({ length: 10 }, (_, i) => `step ${i}`)
const RESULT = 'x'.repeat(100)
const MAX_IN_FLIGHT = 50
const ROUNDS = 3
const WARM_UP_SCALE = 2
const SMOKE_SCALE = 1 / 10

/** Starts a run, and resolves with its result once that has committed. */
type Workflow = () => Promise<unknown>

type Dbos = {
  registerWorkflow(body: Workflow, options: { readonly name: string }): Workflow
  runStep(body: () => Promise<string>, options: { readonly name: string }): Promise<string>
  setConfig(config: object): void
  launch(): Promise<void>
  shutdown(): Promise<void>
}

export async function benchSteps(isSmoke: boolean): Promise<void> {
  const dbos = await installDbos()
  const cluster = await startSkein(1)
  const postgres = await startPostgres({ isDurable: true })
  const client = Skein.connect({ endpoints: cluster.endpoints })
  try {
    const sides = [skeinWorkflow(client), await dbosWorkflow(dbos, postgres.url)]
    const scale = isSmoke ? SMOKE_SCALE : 1
    await inTurns(sides, 1, async (side) => stepsPerSecond(side, MAX_IN_FLIGHT, WARM_UP_SCALE * scale))
    const table = [['steps a second', 'Skein', `DBOS ${DBOS_VERSION}`, 'ratio']]
    for (const inFlight of [MAX_IN_FLIGHT, 1]) {
      const rates = await inTurns(sides, isSmoke ? 1 : ROUNDS, async (side) => stepsPerSecond(side, inFlight, scale))
      const load = inFlight === 1 ? 'one run' : `${inFlight} runs at once`
      table.push([load, ...rates.map((side) => shown(medianOf(side))), ratioCell(rates)])
    }
    console.log(tableOf(table))
  } finally {
    client.close()
    await Promise.allSettled([dbos.shutdown(), cluster.stop()])
    await postgres.close()
  }
}

async function stepsPerSecond(workflow: Workflow, inFlight: number, scale: number): Promise<number> {
  let runs = 0
  const startMs = performance.now()
  const keepRunning = async (): Promise<void> => {
    for (; performance.now() - startMs < WRITE_ROUND_MS * scale; runs++)
      if ((await workflow()) !== RESULT) throw new Error('a run has the wrong result')
  }
  await Promise.all(Array.from({ length: inFlight }, keepRunning))
  const rate = (1_000 * runs * STEPS.length) / (performance.now() - startMs)
  await pause(CHECKPOINT_WAIT_MS * scale)
  return rate
}

/** As with DBOS, the caller learns of the committed result within its own process. */
function skeinWorkflow(client: Client): Workflow {
  const queue = client.queue<number, string>('runs')
  const callers = new Map<number, (result: unknown) => void>()
  queue.work(
    async (job) => {
      let result = ''
      for (const name of STEPS) result = await job.step(name, async () => RESULT)
      return result
    },
    {
      concurrency: MAX_IN_FLIGHT,
      onEvent(event) {
        if (event.type !== 'started') callers.get(event.job.value)?.(event.type === 'completed' && event.result)
      },
    },
  )
  let runs = 0
  return async () => {
    const number = runs++
    const result = new Promise((resolve) => callers.set(number, resolve))
    await queue.push(number, { id: `run-${number}`, keepResult: '1h' })
    return result.finally(() => callers.delete(number))
  }
}

/** DBOS is no dependency of this package, so it goes into a temporary directory. */
async function installDbos(): Promise<Dbos> {
  const directory = makeDirectory('skein-bench-dbos-')
  await run('npm', [
    'install',
    '--prefix',
    directory,
    '--ignore-scripts',
    '--no-audit',
    `${DBOS_PACKAGE}@${DBOS_VERSION}`,
  ])
  return (createRequire(join(directory, 'package.json'))(DBOS_PACKAGE) as { readonly DBOS: Dbos }).DBOS
}

async function dbosWorkflow(dbos: Dbos, systemDatabaseUrl: string): Promise<Workflow> {
  const workflow = dbos.registerWorkflow(
    async () => {
      let result = ''
      for (const name of STEPS) result = await dbos.runStep(async () => RESULT, { name })
      return result
    },
    { name: 'run' },
  )
  dbos.setConfig({ name: 'bench', systemDatabaseUrl, runAdminServer: false, enableOTLP: false, logLevel: 'error' })
  await dbos.launch()
  return workflow
}
