/** Interrupts functions with a rival, through each entry point and on a server. Some serial order must explain both. */
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import { checkCases, type Dice } from '../../../platform/base/cases.testkit.ts'
import { asyncContext } from '../../../platform/world/node/index.ts'
import type { Client, Job, TransactionFunction } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { interpret, KEYS, runProgram } from './programs.testkit.ts'
import type { Program, Report, Rows, Table } from './programs.testkit.ts'

type Call = { readonly program: Program; readonly report: unknown }
type Body = TransactionFunction<Report>
/** One client's way to run functions, and its views by prefix. */
type EntryPoint = { readonly tableAt: (prefix: string) => Table; readonly transact: (body: Body) => Promise<unknown> }

function isExplained(calls: readonly Call[]): boolean {
  let rows: Rows = new Map()
  return calls.every(({ program, report }) => {
    const alone = interpret(program, rows)
    rows = alone.after
    return isDeepStrictEqual(alone.report, report)
  })
}

const gets = (keys: readonly string[]) =>
  ({ type: 'read', together: keys.map((key) => ({ type: 'get', key }) as const) }) as const
const put = (key: string) => ({ type: 'put', key, lifetime: {} }) as const

/** The rival reads every key, and commits during the pause. Each of the function's reads has its turn to conflict. */
function drawRivals(dice: Dice, hasRanges: boolean): readonly [Program, Program] {
  const range = { type: 'read', together: [{ type: 'range', page: { from: 'bb', reverse: false } }] } as const
  const reads = [gets(['a']), gets(['a\0', 'b']), hasRanges ? range : gets(['c', 'd'])]
  const [pauseAt, changed, writes] = dice.deal([1, 'b', false], [3, 'a', true], [3, 'b', true], [3, 'c', true])
  const instructions = [...reads.slice(0, pauseAt), { type: 'pause', ms: 0 } as const, ...reads.slice(pauseAt)]
  const rival = [gets(KEYS), put(changed), ...(writes ? [] : [put('a')])]
  return [
    { id: 0, instructions: writes ? [...instructions, put(dice.pick(...KEYS))] : instructions, throws: false },
    { id: 1, instructions: rival, throws: false },
  ]
}

async function checkEntryPoint(name: string, own: EntryPoint, other: EntryPoint, hasRanges = true): Promise<void> {
  await checkCases({ word: 'transact/stores', count: 1 }, async (dice) => {
    const checkRound = async (round: number): Promise<void> => {
      const run = async (
        { tableAt, transact }: EntryPoint,
        program: Program,
        meanwhile?: () => Promise<unknown>,
      ): Promise<Call> => {
        const table = tableAt(`${name}-${dice.seed}-${round}`)
        return {
          program,
          report: await transact(async (tx) => runProgram(program, tx, table, async () => void (await meanwhile?.()))),
        }
      }
      const [program, rival] = drawRivals(dice, hasRanges)
      const first = await run(other, { id: 2, instructions: dice.subset(KEYS).map(put), throws: false })
      let rivalCall: Promise<Call> | undefined
      const call = await run(own, program, async () => (rivalCall ??= run(other, rival)))
      const last = await run(other, { id: 3, instructions: [gets(KEYS)], throws: false })
      const both = [call, await (rivalCall ?? assert.fail())]
      const isSerial = [both, both.toReversed()].some((calls) => isExplained([first, ...calls, last]))
      assert.ok(isSerial, JSON.stringify({ name, first, both, last }))
    }
    // At once, so that their requests are coalesced.
    await Promise.all([0, 1, 2, 3].map(checkRound))
  })
}

const direct = (client: Client): EntryPoint => ({
  tableAt: (prefix) => client.with<number>({ prefix: `${prefix}/` }),
  transact: async (body) => client.transact(body),
})

/** Each function gets a job, whose result is the function's. */
function inJobs(client: Client, name: string, handle: (job: Job<number>, body: Body) => Promise<unknown>): EntryPoint {
  const bodies: Body[] = []
  const queue = client.queue<number>(name)
  queue.work(async (job) => handle(job, bodies[job.value] as Body), { concurrency: 5 })
  return {
    ...direct(client),
    transact: async (body) => queue.result(await queue.push(bodies.push(body) - 1, { attempts: 1, keepResult: '1h' })),
  }
}

clusterTest(
  'the functions of clients, jobs and steps are serializable',
  async ({ clients: [ann, bob] }) => {
    const entryPoints = {
      client: direct(ann),
      job: inJobs(ann, 'jobs', async (job, body) => job.transact(body)),
      step: inJobs(ann, 'steps', async (job, body) => job.step('one', async (step) => step.transact(body))),
    }
    for (const [name, own] of Object.entries(entryPoints)) await checkEntryPoint(name, own, direct(bob))
  },
  {},
  { asyncContext },
)

clusterTest('the functions of a sharded space are serializable, within and across partition keys', async (scene) => {
  const [ann, bob] = scene.clients
  await ann.spaces.createSharded('s')
  for (const acrossPartitions of [false, true]) {
    const entryPointOf = (client: Client): EntryPoint => {
      const space = client.space('s', { kind: 'sharded' })
      return {
        // Without a slash, each key is its own partition key.
        tableAt: (prefix) => space.with<number>({ prefix: acrossPartitions ? `${prefix}:` : `${prefix}/` }),
        transact: async (body) => space.transact(body, { acrossPartitions }),
      }
    }
    await checkEntryPoint('sharded', entryPointOf(ann), entryPointOf(bob), !acrossPartitions)
  }
})
