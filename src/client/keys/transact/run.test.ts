/** One run of a random function against its meaning on a map, and its compares against each change of a rival. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { checkCases, type Dice } from '../../../platform/base/cases.testkit.ts'
import { failure, SkeinError, utf8 } from '../../../platform/base/index.ts'
import { manualClock } from '../../../platform/world/manual-clock.testkit.ts'
import { codecs, type Tx } from '../../index.ts'
import type { Deadline } from '../deadline.ts'
import { KeyLocks, keyStateOf, LockHolder, UNCOMMITTED } from './key-locks.ts'
import { MemoryStore, space, table, unconnected } from './memory-store.testkit.ts'
import { drawProgram, interpret, KEYS, runProgram } from './programs.testkit.ts'
import { NO_HINT, ReadSet, type Hint } from './read-set.ts'
import { Run } from './run.ts'
import type { Store } from './store.ts'

const word = 'transact/run'
const CHANGES = KEYS.flatMap((key) => [table.op.put(key, -1), table.op.delete(key)])

function runOn(memory: MemoryStore, hint: Hint = NO_HINT): Run {
  const store: Store = {
    hasRevisions: true,
    comparesCounts: async () => true,
    read: async (keys, at) => memory.read(keys, at),
    range: async (request) => memory.range(request),
    commit: () => assert.fail(),
  }
  const deadline = { limits: () => undefined } as Deadline
  return new Run(space, new ReadSet(store, deadline, hint), new LockHolder(new KeyLocks(), manualClock()))
}

/** The states of some keys, which a change may then outdate. */
function drawHint(dice: Dice, memory: MemoryStore): Hint {
  const stateOf = (name: string) => keyStateOf(utf8(name), memory.read([utf8(name)], 0).found[0], memory.revision)
  const keys = new Map(dice.subset(KEYS).map((name) => [name, stateOf(name)]))
  memory.commit({ compares: [], operations: [dice.pick(...CHANGES)] })
  return { type: dice.pick('assume', 'prefetch'), keys, drained: () => undefined }
}

test('a run on a pipelined value reads no other key, once the store has another value', async () => {
  const memory = new MemoryStore()
  memory.commit({ compares: [], operations: [table.op.put('a', 2), table.op.put('b', 2)] })
  for (const assumed of [1, 2]) {
    const pipelined = keyStateOf(utf8('a'), { value: utf8(`${assumed}`), modRevision: UNCOMMITTED, lease: 0n }, 0)
    const run = runOn(memory, { type: 'assume', keys: new Map([['a', pipelined]]), drained: () => undefined })
    const seen: unknown[] = []
    await run.call(async (tx) => {
      for (const key of ['a', 'b']) seen.push(await tx.get(table, key))
    })
    assert.deepEqual([seen, run.reads.isVoid], assumed === 2 ? [[2, 2], false] : [[1], true])
  }
})

test('a range does not replace the compare of a key that was checked at another revision', async () => {
  const memory = new MemoryStore()
  memory.commit({ compares: [], operations: [table.op.put('a', 1)] })
  const run = runOn(memory, { type: 'assume', keys: new Map(), drained: () => undefined })
  await run.reads.check(utf8('a'), 'a')
  memory.commit({ compares: [], operations: [table.op.put('a', 2)] })
  await run.call(async (tx) => tx.range(table))
  const compares = run.reads.compares().map((compare) => ({ compare, space }))
  assert.equal(memory.commit({ compares, operations: [table.op.put('b', 1)] }), undefined)
})

test('a run commits only where it would have read the same, and has then its net effect', async () => {
  await checkCases({ word, count: 700, reaches: ['commits', 'conflicts', 'invalid', 'void'] }, async (dice, reach) => {
    const memory = new MemoryStore()
    memory.commit({ compares: [], operations: dice.subset(KEYS, 0.6).map((key, i) => table.op.put(key, i)) })
    const run = runOn(memory, dice.chance(0.4) ? drawHint(dice, memory) : NO_HINT)
    const program = { ...drawProgram(dice, 0, { hasRanges: true, hasTtls: true }), throws: false }
    const outcome = await run.call(async (tx) => runProgram(program, tx, table, async () => undefined))
    if (run.reads.isVoid) return reach('void')
    const report = outcome.type === 'returned' ? outcome.result : assert.fail(String(outcome.error))
    const isValid = await run.reads.validate()
    if (isValid) assert.deepEqual(report, interpret(program, memory.rowsAt(0)).report)
    else reach('invalid')

    const compares = run.reads.compares().map((compare) => ({ compare, space }))
    const operations = run.writes.operations(space)
    for (const change of [undefined, ...CHANGES]) {
      const fork = memory.fork()
      if (change !== undefined) fork.commit({ compares: [], operations: [change] })
      const before = fork.rowsAt(0)
      const hasCommitted = fork.commit({ compares, operations }) !== undefined
      reach(hasCommitted ? 'commits' : 'conflicts')
      if (change === undefined && isValid) assert.ok(hasCommitted, 'nothing has changed')
      if (!hasCommitted) continue
      const [actual, expected] = [{ report, after: fork.rowsAt(0) }, interpret(program, before)]
      // Much quicker than the assertion alone.
      if (!isDeepStrictEqual(actual, expected)) assert.deepEqual(actual, expected)
    }
  })
})

test('a run on an uncommitted write commits only over exactly that state', async () => {
  const stored = [
    table.op.put('a', 1),
    table.op.put('a', 2),
    table.op.put('a', 1, { ttlSeconds: 60 }),
    table.op.delete('a'),
  ]
  const commitsOver = async (value: Uint8Array | undefined): Promise<boolean[]> => {
    const state = keyStateOf(utf8('a'), value && { value, modRevision: UNCOMMITTED, lease: 0n }, UNCOMMITTED)
    const run = runOn(new MemoryStore(), { type: 'assume', keys: new Map([['a', state]]), drained: () => undefined })
    await run.call(async (tx) => tx.get(table, 'a'))
    const compares = run.reads.compares().map((compare) => ({ compare, space }))
    return stored.map((operation) => {
      const memory = new MemoryStore()
      memory.commit({ compares: [], operations: [operation] })
      return memory.commit({ compares, operations: [] }) !== undefined
    })
  }
  assert.deepEqual(await commitsOver(utf8('1')), [true, false, false, false])
  assert.deepEqual(await commitsOver(undefined), [false, false, false, true])
})

test('no use of a key is mixed with a nested transaction on it, even if the function catches the refusal', async () => {
  const nested = unconnected.txn().if(table.when('x').missing()).do(table.op.put('b', 1)).nested()
  const writes = [(tx: Tx) => tx.do(table.op.put('b', 2)), (tx: Tx) => tx.do(table.op.deleteRange({ to: 'c' }))]
  const reads = [
    async (tx: Tx) => tx.get(table, 'b'),
    async (tx: Tx) => tx.range(table),
    async (tx: Tx) => tx.count(table),
  ]
  const nest = (tx: Tx): void => tx.do(nested)
  const outcomeOf = async (first: (tx: Tx) => unknown, second: (tx: Tx) => unknown): Promise<string> =>
    (await runOn(new MemoryStore()).call(async (tx) => (await first(tx), second(tx)))).type
  for (const read of reads)
    assert.deepEqual([await outcomeOf(read, nest), await outcomeOf(nest, read)], ['returned', 'threw'])
  for (const write of writes) {
    const caught = (use: typeof write) => (tx: Tx) => assert.throws(() => use(tx))
    assert.deepEqual([await outcomeOf(write, caught(nest)), await outcomeOf(nest, caught(write))], ['threw', 'threw'])
  }
})

test('a function may change the bytes that it has put or got', async () => {
  const bytes = unconnected.with({ codec: codecs.bytes })
  const outcome = await runOn(new MemoryStore()).call(async (tx) => {
    const value = Uint8Array.of(1)
    tx.do(bytes.op.put('a', value))
    value.fill(2)
    ;(await tx.get(bytes, 'a'))?.fill(3)
    return tx.get(bytes, 'a')
  })
  assert.deepEqual(outcome, { type: 'returned', result: Uint8Array.of(1) })
})

test('parallel reads share one revision, also if the first ones are denied', async () => {
  await checkCases({ word, count: 30 }, async (dice) => {
    const reads = new ReadSet({ hasRevisions: true } as Store, { limits: () => undefined } as Deadline, NO_HINT)
    let newest = 1
    const read = async () =>
      reads.request(async (at) => {
        if (dice.chance(0.4)) throw new SkeinError(failure('permission-denied', 'the user may not read this key'))
        return { revision: ++newest, readAt: at || newest }
      })
    const results = await Promise.allSettled(dice.list(3, 6, read))
    assert.ok(new Set(results.flatMap((one) => (one.status === 'fulfilled' ? one.value.readAt : []))).size <= 1)
  })
})
