/** What a query of a table reads and holds follows its own work, and not the writes after its revision. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, text, utf8 } from '../../../platform/base/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import type { Select, SelectGoal, SelectSummary } from '../../../protocol/wire/index.ts'
import { encodeComparable, indexedKeys, SELECT_RESPONSE } from '../../../protocol/wire/index.ts'
import { IndexedReplica } from '../indexes/replica.testkit.ts'

const BY_KEY = { fields: [], isKeyDescending: false }
const PAGE: SelectGoal = { type: 'rows', order: BY_KEY, after: undefined, limit: 300, sortedLimit: 300 }
const conditions = [{ type: 'values', field: 'kind', values: [encodeComparable('x')] }] as const

function write(replica: IndexedReplica, count: number, keyOf: (n: number) => string, kind: string): void {
  const put = (n: number): RequestOp => {
    const [key, value] = [utf8(keyOf(10_000 + n)), utf8(JSON.stringify({ kind, n }))]
    return { type: 'put', put: { key, value, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false } }
  }
  for (let from = 0; from < count; from += 100) replica.write(Array.from({ length: 100 }, (_, n) => put(from + n)))
}

function loaded(fields: readonly string[], count: number, keyOf: (n: number) => string): IndexedReplica {
  const replica = new IndexedReplica({ prefix: EMPTY, fields: ['[each 1]~t/', ...fields] })
  replica.settle('build')
  write(replica, count, keyOf, 'x')
  return replica
}

function run({ store }: IndexedReplica, prefix: string, revision: number, own: Pick<Select, 'goal'> & Partial<Select>) {
  const select: Select = { table: 't', conditions, search: undefined, isGuarded: false, ...own }
  const cursor = store.read({ indexCall: 'select', ...indexedKeys(utf8(prefix)), revision, select })
  let [steps, heldBytes] = [1, 0]
  for (; !cursor.step(250); steps++) heldBytes = Math.max(heldBytes, cursor.sizeBytes())
  const result = cursor.result()
  const response = result.ok ? SELECT_RESPONSE.decode(result.value.body) : result
  if (!response.ok) return { steps, heldBytes, error: response.error.message }
  const { index } = JSON.parse(text(response.value.summary)) as SelectSummary
  return { steps, heldBytes, index, rows: response.value.kvs.map(({ key, value }) => text(key) + text(value)) }
}

test('a query of many tenants walks the later writes once', () => {
  const replica = loaded(['kind'], 300, (n) => `~${n}/~t/1`)
  const { revision } = replica.store
  const before = run(replica, '~', revision, { goal: PAGE })
  write(replica, 1_500, (n) => `other/${n}`, 'x')
  write(replica, 100, (n) => `~${n}/~t/1`, 'y')
  const after = run(replica, '~', revision, { goal: PAGE })
  assert.deepEqual([after.rows, after.index], [before.rows, ['[each 1]~t/', 'kind']])
  assert.ok(after.steps <= before.steps + 10, `${after.steps} steps, and ${before.steps} before`)
})

test('a page leaves its index once the later writes cost more than a scan', () => {
  const keyOf = (n: number): string => `~a/~t/${n}`
  const replica = loaded(['kind'], 2_500, keyOf)
  const { revision } = replica.store
  const before = run(replica, '~a/~t/', revision, { goal: PAGE })
  write(replica, 2_500, keyOf, 'y')
  const after = run(replica, '~a/~t/', revision, { goal: PAGE })
  assert.deepEqual([after.rows, after.index], [before.rows, undefined])
  assert.notEqual(run(replica, '~a/~t/', revision, { goal: PAGE, isGuarded: true }).index, undefined)
})

test('a large aggregate counts its heap, and a refusal names the order of an index', () => {
  const replica = loaded(['kind', 'n'], 10_100, (n) => `~a/~t/${n}`)
  const { heldBytes } = run(replica, '~a/~t/', 0, { goal: { type: 'groups', by: ['n'], sum: ['n'], min: [], max: [] } })
  assert.ok(heldBytes > 10_000 * 500, `${heldBytes} bytes`)
  assert.match(run(replica, '~a/~t/', 0, { goal: PAGE, isGuarded: true }).error ?? '', /by id: use orderBy\('n'\),/)
})
