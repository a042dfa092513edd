/**
 * Runs random transaction functions at once on a slow and failing store, whose history is known. Each must have done
 * what it does alone at one revision during its call: the guarantees of `transact.ts`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { createSimulation, type Simulation } from '../../../lab/index.ts'
import { checkCases, Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import { failure, SkeinError } from '../../../platform/base/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { createSignals, type Tx } from '../../index.ts'
import type { Calls } from '../../rpc/index.ts'
import { DirectCalls } from './direct-calls.ts'
import { MemoryStore, space, table } from './memory-store.testkit.ts'
import { drawProgram, interpret, KEYS, runProgram, Thrown, type Program, type Report } from './programs.testkit.ts'
import type { Store } from './store.ts'
import { isOverLimit, transact, transactHostOf, type TransactHost } from './transact.ts'

const word = 'transact/model'

const errorOf = (code: SkeinError['code']): SkeinError => new SkeinError(failure(code, 'injected'))

class Rig {
  readonly memory = new MemoryStore()
  readonly simulation: Simulation
  /** The revisions that each function has made. */
  readonly commits: { readonly id: number; readonly revision: number }[] = []
  conflicts = 0
  /** Whether requests arrive in order, as on one connection. */
  keepsOrder = false
  #lastArrived: Promise<unknown> | undefined
  readonly #dice: Dice
  readonly #faultShare: number

  constructor(dice: Dice, faultShare: number) {
    this.simulation = createSimulation({ seed: dice.seed, yieldMacrotask })
    this.#dice = dice
    this.#faultShare = faultShare
  }

  connect(name: string, kind: Pick<Store, 'hasRevisions' | 'comparesCounts'>): TransactHost {
    const { world } = this.simulation.process(name)
    const store: Store = {
      ...kind,
      read: async (keys, at) =>
        this.#send(() =>
          kind.hasRevisions ? this.memory.read(keys, at) : { ...this.memory.read(keys, 0), revision: 0 },
        ),
      range: async (request) => this.#send(() => this.memory.range(request)),
      commit: async (proposal) =>
        this.#send(() => {
          this.#mayFail('permission-denied')
          const revision = this.memory.commit(proposal)
          if (revision === undefined) this.conflicts++
          else this.commits.push({ id: (proposal.result as Report).id, revision })
          this.#mayFail('outcome-unknown')
          return revision
        }),
    }
    const calls = { world, signals: createSignals(), deadlineOf: () => world.clock.monotonicMs() + 60_000 }
    const context = { space, warnOnce: () => undefined, directCalls: new DirectCalls(world) }
    return transactHostOf(calls as unknown as Calls, new AbortController().signal, context, store)
  }

  async #send<T>(handle: () => T): Promise<T> {
    const arrived = Promise.all([this.simulation.sleep(this.#dice.pick(0, 1, 4)), this.#lastArrived])
    if (this.keepsOrder) this.#lastArrived = arrived
    await arrived
    this.#mayFail('no-leader')
    const response = handle()
    if (this.#dice.chance(0.5)) await this.simulation.sleep(this.#dice.pick(1, 4))
    return response
  }

  #mayFail(code: SkeinError['code']): void {
    if (this.#dice.chance(this.#faultShare)) throw errorOf(code)
  }
}

async function checkCall(rig: Rig, host: TransactHost, program: Program, reach: Reach): Promise<void> {
  const { memory, simulation } = rig
  const first = memory.revision
  let lastRun: Report | undefined
  let runs = 0
  const outcome = await transact(
    host,
    async (tx) => {
      runs++
      return (lastRun = await runProgram(program, tx, table, async (ms) => simulation.sleep(ms)))
    },
    undefined,
  ).catch((error: unknown) => error)
  const code = outcome instanceof SkeinError ? outcome.code : undefined
  const report = outcome instanceof Thrown ? outcome.report : lastRun
  const [commit, ...others] = rig.commits.filter(({ id }) => id === program.id)
  reach(`${code ?? (program.throws ? 'threw' : commit ? 'committed' : 'only read')}${runs > 1 ? ' again' : ''}`)

  assert.deepEqual(others, [], 'at most one run commits')
  if (outcome instanceof SkeinError && outcome.message.includes(' in parallel')) {
    const written = program.instructions.flatMap((one) => (one.type === 'put' ? [one.key] : []))
    return assert.ok(commit === undefined && new Set(written).size < written.length, 'a lost update needs two puts')
  }
  if (code !== 'outcome-unknown' && code !== 'permission-denied' && !(outcome instanceof Thrown))
    assert.equal(outcome, lastRun)
  if (commit !== undefined) {
    assert.ok(code !== 'permission-denied' && !program.throws)
    const alone = interpret(program, memory.rowsAt(commit.revision - 1))
    return assert.deepEqual({ report, after: memory.rowsAt(commit.revision) }, alone)
  }
  if (code === 'outcome-unknown') return undefined
  const during = Array.from({ length: memory.revision - first + 1 }, (_, i) => memory.rowsAt(first + i))
  const isExplained = during.some((rows) => {
    const alone = interpret(program, rows)
    return isDeepStrictEqual(alone.report, report) && (code !== undefined || isDeepStrictEqual(alone.after, rows))
  })
  return assert.ok(isExplained, `no revision during the call gives ${JSON.stringify({ program, report })}`)
}

test('concurrent functions are strictly serializable, and commit at most once', async () => {
  const reaches = ['committed again', 'only read again', 'threw again', 'outcome-unknown', 'permission-denied again']
  await checkCases({ word, count: 130, reaches }, async (dice, reach) => {
    const rig = new Rig(dice, dice.pick(0, 0, 0.1))
    const hasRevisions = dice.chance(0.75)
    const features = { hasRanges: hasRevisions && dice.chance(0.4), hasTtls: dice.chance(0.3) }
    const isComparable = dice.chance(0.8)
    const kind = { hasRevisions, ...(dice.chance(0.9) && { comparesCounts: async () => isComparable }) }
    const hosts = dice.list(1, 3, (i) => rig.connect(`client-${i}`, kind))
    const put = (key: string, i: number) =>
      table.op.put(key, i, features.hasTtls && i % 2 === 0 ? { ttlSeconds: 30 } : {})
    rig.memory.commit({ compares: [], operations: dice.subset(KEYS, 0.7).map(put) })
    const call = async (id: number): Promise<void> => {
      const [program, host] = [drawProgram(dice, id, features), dice.pick(...hosts)]
      await rig.simulation.sleep(dice.between(0, 8))
      return checkCall(rig, host, program, reach)
    }
    await rig.simulation.runAsync(async () => Promise.all(dice.list(5, 9, call)))
    await rig.simulation.runAsync(async () => rig.simulation.sleep(10))
    for (const { locks } of hosts) assert.equal(locks.size, 0, 'a lock ends soon after its last user')
  })
})

test('without revisions, neither a result nor an error comes from reads on both sides of a commit', async () => {
  await checkCases({ word, count: 30, reaches: ['threw again', 'only read again'] }, async (dice, reach) => {
    const rig = new Rig(dice, 0)
    const [first, second] = [dice.pick('a', 'b'), dice.pick('c', 'd')]
    const get = (key: string) => ({ type: 'read', together: [{ type: 'get', key }] }) as const
    const instructions = [get(first), { type: 'pause', ms: 20 } as const, get(second)]
    const operations = [first, second].map((key) => table.op.put(key, 1))
    rig.simulation.at(dice.between(1, 30), () => rig.memory.commit({ compares: [], operations }))
    const host = rig.connect('client', { hasRevisions: false })
    await rig.simulation.runAsync(async () =>
      checkCall(rig, host, { id: 0, instructions, throws: dice.chance(0.5) }, reach),
    )
  })
})

test('the functions of one client never conflict in the store', async () => {
  await checkCases({ word, count: 30 }, async (dice) => {
    const rig = new Rig(dice, 0)
    rig.keepsOrder = true
    const host = rig.connect('client', { hasRevisions: true })
    const call = async (id: number): Promise<unknown> => {
      const [reads, written] = [dice.subset(['a', 'b', 'c']), dice.pick('a', 'b', 'c')]
      await rig.simulation.sleep(dice.between(0, 20))
      return transact(
        host,
        async (tx) => {
          await tx.getMany(table, reads)
          tx.do(dice.chance(0.8) ? table.op.put(written, id) : table.op.delete(written))
          return { id }
        },
        undefined,
      )
    }
    const calls = await rig.simulation.runAsync(async () => Promise.all(dice.list(8, 12, call)))
    assert.deepEqual([rig.commits.length, rig.conflicts], [calls.length, 0])
  })
})

test('a transaction has room for exactly 2,048 reads and operations', async () => {
  for (const [reads, writes] of [
    [2_048, 2_048],
    [2_049, 1],
    [1, 2_049],
  ] as const) {
    const rig = new Rig(new Dice(1), 0)
    const keysOf = (length: number): string[] => Array.from({ length }, (_, i) => String(i))
    const body = async (tx: Tx): Promise<unknown> => {
      await tx.getMany(table, keysOf(reads))
      tx.do(...keysOf(writes).map((key) => table.op.put(key, 1)))
      return { id: 0 }
    }
    const call = async () => transact(rig.connect('client', { hasRevisions: true }), body, undefined).catch(isOverLimit)
    assert.deepEqual(await rig.simulation.runAsync(call), reads === writes ? { id: 0 } : true)
  }
})
