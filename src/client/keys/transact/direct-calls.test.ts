/** Which writes count as those of a transaction function. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice } from '../../../platform/base/cases.testkit.ts'
import { utf8 } from '../../../platform/base/index.ts'
import { asyncContext } from '../../../platform/world/node/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import { DirectCalls, type SideCalls } from './direct-calls.ts'
import { table } from './memory-store.testkit.ts'

/** `mayWrite`: either branch has a write. */
type Drawn = { readonly request: RequestOp; readonly mayWrite: boolean }

function drawRequest(dice: Dice, depth: number = 0): Drawn {
  const type = dice.pick(
    'get',
    'get',
    'put',
    'delete',
    'deleteRange',
    depth < 2 ? 'txn' : 'get',
    depth < 2 ? 'txn' : 'get',
  )
  if (type === 'deleteRange')
    return { request: { type, deleteRange: { key: utf8('a'), rangeEnd: utf8('z'), prevKv: false } }, mayWrite: true }
  if (type !== 'txn') {
    const { request } = type === 'put' ? table.op.put('a', 1) : table.op[type]('a')
    return { request, mayWrite: type !== 'get' }
  }
  const [success = [], failure = []] = dice.list(2, 2, () => dice.list(0, 2, () => drawRequest(dice, depth + 1)))
  const requestsOf = (branch: readonly Drawn[]): RequestOp[] => branch.map(({ request }) => request)
  return {
    request: { type, txn: { compare: [], success: requestsOf(success), failure: requestsOf(failure) } },
    mayWrite: [...success, ...failure].some(({ mayWrite }) => mayWrite),
  }
}

const noCalls = (): SideCalls => ({ reads: [], unusedOperations: new Set() })

test('whatever may write is refused, if a running function sends it through its own client', async () => {
  await checkCases({ word: 'transact/direct-calls', count: 500, reaches: ['refused'] }, async (dice, reach) => {
    const [own, other] = [new DirectCalls({ asyncContext }), new DirectCalls({ asyncContext })]
    const { request, mayWrite } = drawRequest(dice)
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
    const run = own.during(noCalls(), async () => {
      await Promise.resolve()
      if (sender === 'the function') own.checkWrite(request)
      if (sender === 'a nested function') await other.during(noCalls(), async () => own.checkWrite(request))
      if (sender === 'another client') other.checkWrite(request)
      if (sender === 'a batch') own.unchecked(() => own.checkWrite(request))
      if (sender === 'a timer') late = ended.then(() => own.checkWrite(request))
    })
    if (!sender.endsWith('function') || !mayWrite) return assert.doesNotReject(run.then(onEnded).then(async () => late))
    reach('refused')
    return assert.rejects(run, /writes directly/)
  })
})
