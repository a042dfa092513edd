/** The command that makes an index accept every record, and the guards of counts that it allows. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteOp, putOp } from '../../../../test/support/mvcc-requests.ts'
import { utf8 } from '../../../platform/base/index.ts'
import { encodeField, INDEX_COMPARE, INDEX_COUNT_GUARD, successor } from '../../../protocol/wire/index.ts'
import { IndexedReplica } from './replica.testkit.ts'

const definition = { prefix: utf8('i/'), fields: ['team', 'n'] }
const put = (key: string | number, team: unknown, n: number = 0) => putOp(`i/${key}`, JSON.stringify({ team, n }))
const head = encodeField('a') ?? ''
const TEAM_A = { definition, from: head, to: successor(head) }

/** Every hundredth value is unreadable. */
function filled(count: number): IndexedReplica {
  const replica = new IndexedReplica(definition)
  replica.write(Array.from({ length: count }, (_, n) => (n % 100 === 0 ? putOp(`i/${n}`, 'text') : put(n, 'a', n))))
  return replica
}

test('an upgrade keeps the entries, and counts the unreadable records beside writes', () => {
  const replica = filled(700)
  replica.settle('build')
  const entries = replica.entries()
  replica.change('upgrade')
  replica.change('step')
  assert.deepEqual(replica.entries(), entries)
  const { phase, totals } = replica.store.indexes()[0] ?? assert.fail()
  assert.equal(phase.type, 'ready')
  const next = totals?.uncountedFrom ?? assert.fail()
  replica.write([deleteOp('i/0'), deleteOp('i/600'), putOp(next, 'text'), put('!', {}), put('z', [])])
  replica.restart()
  assert.deepEqual(replica.settle('upgrade').totals, {
    ...totals,
    oddCount: 2,
    unreadableCount: 6,
    uncountedFrom: undefined,
  })
  assert.equal(replica.problem(), undefined)
})

test('an upgrade continues a build, restarts a failed index, and leaves a dropped one', () => {
  const building = filled(700)
  building.change('build')
  building.change('step')
  building.change('upgrade')
  building.write([put('z', {})])
  const built = building.settle()
  assert.deepEqual([built.entryCount, built.totals?.oddCount, built.totals?.unreadableCount], [694, 1, 7])

  const failed = filled(10)
  failed.settle('build')
  failed.write([put('odd', {})])
  assert.equal(failed.store.indexes()[0]?.phase.type, 'failed')
  const { phase, entryCount, totals } = failed.settle('upgrade')
  assert.deepEqual([phase.type, entryCount, totals?.oddCount, totals?.unreadableCount], ['ready', 10, 1, 1])

  const dropped = filled(10).settle('build', 'drop', 'upgrade')
  assert.deepEqual([dropped.phase.type, dropped.totals], ['dropped', undefined])
})

test('only a change of its members conflicts with a large count', (t) => {
  const replica = filled(10)
  replica.settle('build')
  const guardNow = (interval = TEAM_A): Uint8Array =>
    INDEX_COUNT_GUARD.encode({ ...interval, count: 1e6, revision: replica.store.revision })
  assert.equal(replica.holds(guardNow()), false, 'before the upgrade, as on a replica of 0.10.0')
  const beforeUpgrade = guardNow()
  replica.write([put('new', 'a')])
  replica.settle('upgrade')
  assert.equal(replica.holds(beforeUpgrade), false)

  const [whole, bounded] = [guardNow(), guardNow({ ...TEAM_A, from: head + encodeField(5) })]
  replica.write([put(1, 'a', 1), put('other', 'b')])
  replica.write([put('lost', 'a'), { type: 'none' }])
  replica.write([put('more', 'b')])
  assert.equal(replica.holds(whole, bounded), true)
  replica.write([put(1, 'a', 99)])
  replica.restart()
  const scans = t.mock.method(replica.engine, 'scan')
  assert.deepEqual([replica.holds(whole), replica.holds(bounded), scans.mock.callCount()], [true, false, 0])
  replica.write([put(1, 'b', 99)])
  replica.restart()
  assert.equal(replica.holds(whole), false)

  const beforeDrop = guardNow()
  replica.settle('drop')
  replica.write([deleteOp('i/2')])
  replica.settle('build')
  assert.equal(replica.holds(beforeDrop), false)
})

test('the counts of one commit share a bound on what they scan, and leave the other queries theirs', () => {
  const replica = filled(3_500)
  replica.settle('build', 'upgrade')
  const read = { ...TEAM_A, count: 3_465, revision: replica.store.revision }
  replica.write([deleteOp('i/1'), put('new', 'a')])
  const [guard, compare] = [INDEX_COUNT_GUARD.encode(read), INDEX_COMPARE.encode({ ...read, revision: undefined })]
  assert.equal(replica.holds(guard, guard, compare, compare), true)
  assert.equal(replica.holds(guard, guard, guard), false)
  assert.equal(replica.holds(compare, compare, compare), undefined)
})

test('a record with an oversized array conflicts with the large counts of its team', () => {
  const tagged = { ...definition, fields: ['team', 'tags[]'] }
  const replica = new IndexedReplica(tagged)
  replica.settle('build', 'upgrade')
  const from = head + encodeField(7)
  const holdsAfter = (key: string, team: string, firstTag: number, note = ''): boolean | undefined => {
    const guard = { definition: tagged, from, to: successor(from), count: 1e6, revision: replica.store.revision }
    const tags = Array.from({ length: 2_001 }, (_, n) => firstTag + n)
    replica.write([putOp(key, JSON.stringify({ team, tags, note }))])
    return replica.holds(INDEX_COUNT_GUARD.encode(guard))
  }
  assert.deepEqual(
    [
      holdsAfter('i/1', 'b', 0),
      holdsAfter('i/2', 'a', 0),
      holdsAfter('i/2', 'a', 0, 'edit'),
      holdsAfter('i/2', 'a', 8),
    ],
    [true, false, true, false],
  )
  assert.equal(replica.entries().length, 2)
})
