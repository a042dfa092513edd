/** What a client notices beside a transaction function: its direct writes, and operations that it only awaits. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice } from '../../../platform/base/cases.testkit.ts'
import { utf8 } from '../../../platform/base/index.ts'
import { asyncContext } from '../../../platform/world/node/index.ts'
import type { RequestOp, ResponseOp } from '../../../protocol/etcd/index.ts'
import { WriteSet } from '../footprint.ts'
import type { Operation } from '../transaction.ts'
import { AwaitedOperations } from './awaited-operations.ts'
import { DirectWrites } from './direct-writes.ts'
import { space, table } from './memory-store.testkit.ts'

const word = 'transact/direct-writes'
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f']

/** `mayWrite`: either branch has a write. `written`: the keys that the response shows to have changed. */
type Exchange = {
  readonly request: RequestOp
  readonly response: ResponseOp
  readonly mayWrite: boolean
  readonly written: readonly string[]
}

function drawExchange(dice: Dice, depth: number = 0): Exchange {
  const [type, key] = [dice.pick('get', 'put', 'delete', 'deleteRange', depth < 2 ? 'txn' : 'get'), dice.pick(...KEYS)]
  if (type === 'deleteRange') {
    const request: RequestOp = { type, deleteRange: { key: utf8(key), rangeEnd: utf8('z'), prevKv: false } }
    const deleted = dice.between(0, 1)
    const response = { type, deleteRange: { deleted } } as unknown as ResponseOp
    return { request, response, mayWrite: true, written: deleted > 0 ? KEYS.filter((other) => other >= key) : [] }
  }
  if (type !== 'txn') {
    const { request } = type === 'put' ? table.op.put(key, 1) : table.op[type](key)
    const deleted = dice.between(0, 1)
    const response = { type: request.type, [request.type]: { deleted } } as unknown as ResponseOp
    const hasWritten = type === 'put' || (type === 'delete' && deleted > 0)
    return { request, response, mayWrite: type !== 'get', written: hasWritten ? [key] : [] }
  }
  const [success = [], failure = []] = dice.list(2, 2, () => dice.list(0, 2, () => drawExchange(dice, depth + 1)))
  const succeeded = dice.chance(0.5)
  const taken = succeeded ? success : failure
  const requestsOf = (branch: readonly Exchange[]): RequestOp[] => branch.map(({ request }) => request)
  return {
    request: { type, txn: { compare: [], success: requestsOf(success), failure: requestsOf(failure) } },
    response: { type, txn: { succeeded, responses: taken.map(({ response }) => response) } },
    mayWrite: [...success, ...failure].some(({ mayWrite }) => mayWrite),
    written: taken.flatMap(({ written }) => written),
  }
}

test('a function records what its own client has written while it ran, and strict refuses whatever may write', async () => {
  await checkCases({ word, count: 500 }, async (dice) => {
    const isStrict = dice.chance(0.5)
    const world = { asyncContext, warn: Object.assign(() => {}, { isStrict }) }
    const [own, other, recorded] = [new DirectWrites(world), new DirectWrites(world), new WriteSet()]
    const { request, response, mayWrite, written } = drawExchange(dice)
    const send = (client: DirectWrites): void => client.observing({ space, request, read() {} }).read(response)
    const sender = dice.pick(
      'the function',
      'the function',
      'a nested function',
      'another client',
      'a batch',
      'a timer',
    )
    let onEnded = (): void => {}
    const ended = new Promise<void>((resolve) => (onEnded = resolve))
    let late: Promise<void> | undefined
    const run = own.record(recorded, async () => {
      await Promise.resolve()
      if (sender === 'the function') send(own)
      if (sender === 'a nested function') await other.record(new WriteSet(), async () => send(own))
      if (sender === 'another client') send(other)
      if (sender === 'a batch') own.unrecorded(() => send(own))
      if (sender === 'a timer') late = ended.then(() => send(own))
    })
    const isDirect = sender.endsWith('function')
    if (isDirect && isStrict && mayWrite) return assert.rejects(run, /writes directly/)
    await run.then(onEnded)
    await late
    return assert.deepEqual(
      new Set(KEYS.filter((key) => recorded.overlaps({ key, end: '' }))),
      new Set(isDirect ? written : []),
    )
  })
})

test('an awaited operation warns if it is unused when all the functions of its time have returned', async () => {
  await checkCases({ word, count: 100, reaches: ['warns'] }, async (dice, reach) => {
    let [warnings, expected] = [0, 0]
    const awaited = new AwaitedOperations(() => warnings++)
    const { put } = awaited.tracking({ put: (): Operation<unknown> => table.op.put('a', 1) })
    const outcomes = new Map<object, 'running' | 'returned' | 'threw'>()
    const suspects = new Map<Operation<unknown>, readonly object[]>()
    for (let step = 0; step < 30; step++) {
      const running = [...outcomes.keys()].filter((call) => outcomes.get(call) === 'running')
      const action = running.length === 0 ? 'begin' : dice.pick('begin', 'end', 'end', 'await', 'use')
      if (action === 'begin') {
        const call = {}
        outcomes.set(call, 'running')
        awaited.begin(call)
      } else if (action === 'end') {
        const [call, hasReturned] = [dice.pick(...running), dice.chance(0.8)]
        outcomes.set(call, hasReturned ? 'returned' : 'threw')
        awaited.end(call, hasReturned)
      } else if (action === 'await') {
        const operation = put()
        await Promise.resolve(operation)
        suspects.set(operation, running)
      } else
        for (const one of dice.subset([...suspects.keys()]))
          assert.ok(suspects.delete(one) && one.request.type === 'put')
      for (const [operation, calls] of suspects)
        if (calls.every((call) => outcomes.get(call) === 'returned')) expected += Number(suspects.delete(operation))
      assert.equal(warnings, expected)
    }
    if (warnings > 0) reach('warns')
  })
})
