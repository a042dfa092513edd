/** Tests wide ranks and the listing of jobs at the level of log commands, where upgrades, crashes and rollbacks show. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteOp, putOp } from '../../../../test/support/mvcc-requests.ts'
import { EMPTY, text, utf8 } from '../../../platform/base/index.ts'
import { JOB_LIST, PACKED_ACTION, TXN_RESPONSE } from '../../../protocol/etcd/index.ts'
import type { JobQuery, RequestOp, ResponseOp } from '../../../protocol/etcd/index.ts'
import { validateTxn } from '../validate.ts'
import { CONTROL, driverOf } from './queue-groups.testkit.ts'
import { Replica } from './queue-replica.testkit.ts'

const packed = (action: number, query?: JobQuery): RequestOp => ({
  type: 'packed',
  packed: { queue: utf8('q'), action, batch: '', ids: [], ...(query && { query }) },
})

function pushOps(id: string, fields: object): RequestOp[] {
  return [putOp(`q/about/${id}`, JSON.stringify({ attempts: 9, writes: 1, ...fields })), putOp(`q/jobs/${id}`, id)]
}

/** A replica that backfills two keys a command, and crashes in its time slices. */
function openQueue() {
  const replica = new Replica(3, 2)
  const older = driverOf((operation) => replica.apply(operation))
  const run = (...success: RequestOp[]): ResponseOp | undefined => {
    const features = { withBatches: true, withFlowControl: true, withJobOrder: true }
    const result = replica.apply({
      type: 'do',
      request: { compare: [], success, failure: [] },
      timeMs: 1_000,
      ...features,
    })
    const response = result.ok ? TXN_RESPONSE.decode(result.value.body) : result
    return response.ok ? response.value.responses[0] : undefined
  }
  const list = (state: number): readonly string[] => {
    const ids: string[] = []
    for (let after = EMPTY; ;) {
      const response = run(packed(PACKED_ACTION.list, { list: state, after, limit: 2, revisions: [] }))
      const page = (response?.type === 'packed' && response.packed.page) || assert.fail()
      ids.push(...page.ids.map((id) => text(id)))
      if (!page.isIndexed) run(packed(PACKED_ACTION.index))
      else if (page.next.length === 0) return ids
      after = page.next
    }
  }
  return { older, run, list }
}

test('older commands ignore wide ranks, and the first newer ones index them', () => {
  for (const group of [undefined, 'g']) {
    const { older, run, list } = openQueue()
    older.run([CONTROL])
    const places = {
      a: {},
      b: { priority: -50 },
      c: { priority: 5, front: true },
      d: { priority: 50 },
      e: { front: true },
    }
    for (const [id, fields] of Object.entries(places)) older.run(pushOps(id, { ...fields, group }))
    let taken: readonly string[] = []
    while (taken.length === 0) taken = older.take(5).ids
    assert.deepEqual(taken, ['c', 'a', 'b', 'd', 'e'])
    older.run(taken.map((id) => deleteOp(`q/claims/${id}`)))

    const early = run(older.takeOp(5))
    assert.deepEqual(early?.type === 'take' && early.take.jobs, [], 'no job is claimed until all ranks are known')
    assert.deepEqual(list(JOB_LIST.waiting), ['d', 'c', 'e', 'a', 'b'])
    assert.deepEqual(older.take(5).ids, ['d', 'c', 'e', 'a', 'b'])
    assert.deepEqual(list(JOB_LIST.waiting), [])
  }
})

test('finished jobs are indexed by the time in their records, whenever those were written', () => {
  const { older, run, list } = openQueue()
  const finish = (id: string, atMs: number): RequestOp[] => [
    putOp(`q/done/${id}`, `{"doneMs":${atMs},"attempts":1}\n`),
    putOp(`q/why/${id}`, JSON.stringify({ attempts: 1, writes: 0, failedMs: atMs })),
  ]
  older.take(1)
  older.run([...finish('a', 30), ...finish('b', 1_000), ...finish('c', 5)])
  assert.deepEqual(list(JOB_LIST.done), ['b', 'a', 'c'])
  run(...finish('c', 2_000), ...finish('d', 40), deleteOp('q/done/a'), deleteOp('q/why/a'))
  // The key is too long, so the transaction is rolled back.
  assert.equal(run(...finish('b', 1), putOp('x'.repeat(2_000), '')), undefined)
  for (const state of [JOB_LIST.done, JOB_LIST.dead]) assert.deepEqual(list(state), ['c', 'b', 'd'])
})

test('a query beyond its bounds is refused', () => {
  const query = { list: 0, after: EMPTY, limit: 1, revisions: [] }
  const isValid = (change: Partial<JobQuery>): boolean =>
    validateTxn({ compare: [], success: [packed(PACKED_ACTION.list, { ...query, ...change })], failure: [] }).ok
  const changes = [{}, { list: 14 }, { limit: 257 }, { limit: -1 }, { after: new Uint8Array(1_951) }]
  assert.deepEqual(changes.map(isValid), [true, false, false, false, false])
})
