/** `skein table`, `skein import TABLE` and `skein export TABLE` on a real server. */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { startCluster, type TestCluster } from '../../../test/support/cluster.testkit.ts'
import { connectClient, lower, openStoredTable, withPagesAtOnce, type Client } from '../../client/index.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import { runHere, skein as runProcess } from '../cli.testkit.ts'

type Sqlite = { DatabaseSync: new (path: string) => { prepare(sql: string): { all(): object[] }; close(): void } }

const sqlite = process.getBuiltinModule('node:sqlite') as Sqlite | undefined
const INVOICES = [
  { id: '1', title: '=HYPERLINK("x")', total: 120, paid: true, note: null, lines: [{ sku: 'a' }] },
  { id: '2/b', title: 'Leaking roof,\r\n"urgent" \u2028😀', total: -0.5, paid: false, note: '', lines: [] },
  { id: '007', title: '', total: 30, paid: false, lines: [] },
]

let cluster: TestCluster
let client: Client
before(async () => {
  cluster = await startCluster(1)
  client = connectClient(openNodeWorld({ onFail: assert.fail }), { endpoints: cluster.endpoints, timeoutMs: 60_000 })
  const invoices = client.table('invoices', { perTenant: true, indexes: [['total']], search: ['title'] })
  await invoices.of('acme').insertMany(INVOICES)
  await invoices.of('t/1').insertMany(INVOICES.slice(0, 1))
})
after(async () => {
  client.close()
  await cluster.close()
})

const pathOf = (name: string): string => join(cluster.directory, name)
const recordsOf = async (name: string): Promise<unknown> =>
  client.table(name, { perTenant: true }).acrossTenants().scan().all()

/** `@NAME` is a file of the test. */
async function skein(line: string, code = 0): Promise<string> {
  const words = line.split(' ').map((word) => (word.startsWith('@') ? pathOf(word.slice(1)) : word))
  const ran = await runHere([...words, '--endpoints', cluster.endpoints.join(), '--timeout', '2m'])
  assert.equal(ran.code, code, `${line}: ${ran.stderr}`)
  return ran.stdout + ran.stderr
}

test('an operator lists and queries tables', async () => {
  assert.match(await skein('table list'), /^invoices +4 +yes +total +- +title$/m)
  const page = await skein('table query invoices --tenant acme --order-by total:desc --limit 2')
  const [, cursor] = /^\{.*"id":"1"\}\n\{.*"id":"007"\}\n.*--after (\S+)/.exec(page) ?? assert.fail(page)
  assert.match(
    await skein(`table query invoices --tenant acme --order-by total:desc --after ${cursor}`),
    /^.*2\/b.*\n$/,
  )
  assert.equal(await skein('table query invoices --where {"total":{"gt":0}} --where {"paid":true} --count'), '2\n')
  assert.equal(await skein('table query invoices --search roo --count'), '1\n')
  assert.match(await skein('table query invoices --group-by tenant --sum total'), /acme +3 +149.5\nt\/1 +1 +120\n/)
  assert.match(await skein('table query invoices --order-by total,id', 3), /one field/)
  assert.match(await skein('table query invoices --sum total --limit 1', 3), /takes no --limit/)
  assert.match(await skein('table query invoice', 1), /did you mean invoices/)
  assert.ok((await client.tables()).every(({ name }) => name !== 'invoice'))
})

test('JSON lines and CSV return equal records', async () => {
  await skein('export invoices --to @all.jsonl')
  assert.match(await skein('export invoices --to @all.jsonl', 1), /--overwrite/)
  assert.equal(await skein('export invoices'), readFileSync(pathOf('all.jsonl'), 'utf8'))
  assert.match(await skein('import lines @all.jsonl', 1), /--create/)
  assert.equal(await skein('import lines @all.jsonl --create --per-tenant'), '4 inserted\n')
  assert.deepEqual(await recordsOf('lines'), await recordsOf('invoices'))

  const [, types = ''] = /types: (.*)/.exec(await skein('export invoices --to @all.csv')) ?? []
  assert.match(readFileSync(pathOf('all.csv'), 'utf8'), /^acme,1,"'=HYPERLINK\(""x""\)",120,true,/m)
  assert.equal(await skein('import invoices @all.csv'), '0 inserted, 4 unchanged\n')
  assert.match(await skein('import cells @all.csv --create --per-tenant', 1), /line 1: .* "title", "total"/)
  assert.ok((await client.tables()).every(({ name }) => name !== 'cells'))
  await skein(`import cells @all.csv --create --per-tenant --type ${types.replaceAll(' ', ' --type ')}`)
  assert.deepEqual(await recordsOf('cells'), await recordsOf('invoices'))

  await skein('export invoices cells --tenant acme --as csv --to @both')
  assert.deepEqual(readdirSync(pathOf('both')), ['cells.csv', 'invoices.csv'])
  const input = readFileSync(pathOf('both/cells.csv'), 'utf8')
  const words = ['import', 'cells', '-', '--as', 'csv', '--tenant', 'new', '--endpoints', cluster.endpoints.join()]
  assert.equal((await runProcess([...words, '--timeout', '2m'], { input })).stdout, '3 inserted\n')
})

test('an SQLite file answers SQL and returns equal records, or the error names the Node.js that it needs', async () => {
  if (sqlite === undefined) {
    assert.match(await skein('export invoices --to @shop.sqlite', 1), /has no SQLite/)
    return assert.ok(!existsSync(pathOf('shop.sqlite')))
  }
  await client.table('a"b"').put('free', { 'select"': 1, mixed: '12' })
  await skein('export invoices a"b" --to @shop.sqlite')
  const database = new sqlite.DatabaseSync(pathOf('shop.sqlite'))
  const sql = `SELECT sum(total) AS total, max(lines ->> '$[0].sku') AS sku, (SELECT "select""" FROM "a""b""") AS n FROM invoices WHERE paid`
  assert.deepEqual({ ...database.prepare(sql).all()[0] }, { total: 240, sku: 'a', n: 1 })
  database.close()
  assert.equal(await skein('import invoices @shop.sqlite'), '0 inserted, 4 unchanged\n')
  await skein('export invoices --to @shop.sqlite --overwrite')
  await skein('import rows @shop.sqlite --create --per-tenant')
  assert.deepEqual(await recordsOf('rows'), await recordsOf('invoices'))
  writeFileSync(pathOf('text.sqlite'), 'id,name\n'.repeat(100))
  assert.match(await skein('import rows @text.sqlite', 1), /not a database/)
})

test('a bad last line changes nothing', async () => {
  const users = client.table<{ email: string }>('users', { perTenant: true, unique: [[lower('email')]] })
  await users.of('a').put('ann', { email: 'ann@example.com' })
  const good = Array.from({ length: 1_200 }, (_, n) => JSON.stringify({ tenant: 'a', id: `${n}`, email: `u${n}` }))
  const cases: readonly (readonly [string, RegExp])[] = [
    ['{"tenant":"a",', /no JSON/],
    ['[]', /no JSON object/],
    ['{"id":"x"}', /names no tenant/],
    ['{"tenant":"a","id":7}', /must be a string/],
    ['{"tenant":"a","id":"3"}', /line 4 has the id "3" too/],
    ['{"tenant":"a","n":1234567890123456789}', /cannot hold/],
    ['{"tenant":"a","email":"U5"}', /line 6 has the same email/],
    ['{"tenant":"a","email":"ANN@example.com"}', /stored record "ann" has the same email/],
    ['{"tenant":"a","email":7}', /type number, but in the stored records the type string/],
    ['{"tenant":"a","id":"ann","email":"other"}', /stored with another email/],
    [JSON.stringify({ tenant: 'a', text: 'x'.repeat(1_600_000) }), /at most \d+ bytes/],
  ]
  const { revision } = await users.of('a').page()
  for (const [line, message] of cases) {
    writeFileSync(pathOf('users.jsonl'), [...good, line].join('\n'))
    const printed = await skein('import users @users.jsonl', 1)
    assert.match(printed, /^skein: line 1201: /)
    assert.match(printed, message)
  }
  writeFileSync(pathOf('users.jsonl'), '{"tenant":"a","email":{}}')
  assert.match(await skein('import users @users.jsonl --type email=json', 1), /line 1: .* has an object/)
  writeFileSync(
    pathOf('users.jsonl'),
    '{"tenant":"b","email":"u1"}\n{"tenant":"a","id":"ann","email":"ANN@example.com"}',
  )
  assert.match(await skein('import users @users.jsonl --existing keep --dry-run'), /1 inserted, 1 kept/)
  assert.equal((await users.of('a').page()).revision, revision)
  assert.equal(await skein('import users @users.jsonl --existing replace'), '1 inserted, 1 replaced\n')
  assert.equal((await users.of('a').get('ann'))?.email, 'ANN@example.com')
})

test('an import of rows without ids continues where it has stopped', async () => {
  writeFileSync(pathOf('plans.csv'), `n\n${'1\n'.repeat(250)}`)
  assert.equal(await skein('import plans @plans.csv --create --type n=number'), '250 inserted\n')
  const plans = client.table('plans')
  const all = await plans.scan().all()
  await client.writeMany(all.slice(100, 200).map(({ id }) => plans.op.delete(id)))
  assert.equal(await skein('import plans @plans.csv'), '100 inserted, 150 unchanged\n')
  assert.deepEqual(await plans.scan().all(), all)
})

test('the tables of an export have one revision, also in a sharded space', async () => {
  await skein('space create wide --sharded --replicas 1 --splits ~m/')
  for (const space of [client, client.space('wide', { kind: 'sharded' })]) {
    const [plain, orders] = [space.table('plain'), space.table('orders', { perTenant: true })]
    await Promise.all([plain.put('1', { n: 1 }), orders.of('a').put('1', { n: 1 }), orders.of('z').put('1', { n: 1 })])
    const declarations = (await space.tables()).filter(({ name }) => ['plain', 'orders'].includes(name)).toReversed()
    const sources = declarations.map((declaration) => openStoredTable(space, declaration).source(undefined))
    const seen: unknown[] = []
    await withPagesAtOnce(sources, { needsMigrated: false }, async (tables) => {
      for (const pages of tables) {
        for await (const page of pages()) seen.push(...page.map((record) => record['n']))
        await orders.of('z').put('1', { n: 2 })
      }
    })
    assert.deepEqual(seen, [1, 1, 1])
  }
  await skein('export orders --space wide --to @orders.csv')
  await skein('import copy @orders.csv --space wide --create --per-tenant --type n=number')
  assert.match(await skein('table query copy --space wide --sum n'), / 2 +3\n/)
})

test('an import neither writes a reserved field nor erases a skipped one', async () => {
  const notes = client.table('notes')
  await notes.put('1', { title: 'a', body: 'kept' })
  writeFileSync(pathOf('stamped.jsonl'), '{"title":"b"}\n{"title":"c","~v":1}\n')
  assert.match(await skein('import notes @stamped.jsonl', 1), /line 2.*reserved/)
  writeFileSync(pathOf('titles.csv'), 'id,title\n1,b\n')
  assert.match(
    await skein('import notes @titles.csv --existing replace --type body=skip', 1),
    /would erase the stored body/,
  )
  assert.deepEqual(await notes.scan().all(), [{ id: '1', title: 'a', body: 'kept' }])
})

test('an import sees unique values by tenant, and a field that its row lacks', async () => {
  const people = client.table('people', { perTenant: true, unique: [['email']] })
  await people.of('a').put('1', { email: 'ann@x', note: 'old' })
  const rows = ['a', 'b', 'c'].map((tenant) => JSON.stringify({ tenant, id: '1', email: 'ann@x' }))
  writeFileSync(pathOf('people.jsonl'), rows.join('\n'))
  assert.equal(await skein('import people @people.jsonl --existing replace'), '2 inserted, 1 replaced\n')
})

test('table drop needs a confirmation, and a migration that lags refuses a sum and a CSV export', async () => {
  const up = (old: { total: number }) => ({ ...old, cents: old.total * 100 })
  await client
    .table<{ total: number }>('drafts', { migrations: [{ name: 'add-cents', fields: ['cents'], up }] })
    .migrated()
  await client.table('drafts').put('1', { total: 1 })
  for (const line of ['table query drafts --sum cents', 'export drafts --as csv'])
    assert.match(await skein(line, 1), /migration add-cents/)
  assert.match(await skein('table drop drafts', 3), /add --yes/)
  assert.match(await skein('table drop draft --yes', 1), /did you mean drafts/)
  assert.match(await skein('table drop drafts --yes'), /is dropped/)
  assert.equal((await client.range({ prefix: '~/~drafts/' })).count, 0)
})

// It is the last, because it turns authentication on.
test('a tenant’s user lists the tables, and queries its own records', async () => {
  const { users } = client
  for (const name of ['root', 'acme']) await users.add(name, 'secret')
  await users.roles.add('acme')
  await users.roles.allow('acme', 'read', { prefix: client.tenant('acme').prefix })
  for (const name of ['root', 'acme']) await users.grant(name, name)
  await users.enable()
  const asUser = async (line: string, code = 0): Promise<string> => skein(`table ${line} --user acme:secret`, code)
  assert.match(await asUser('list'), /^invoices +- +yes/m)
  assert.match(await asUser('list --tenant acme'), /^invoices +3 +yes/m)
  assert.equal(await asUser('query invoices --tenant acme --count'), '3\n')
  assert.match(await asUser('query invoices', 1), /Name one with --tenant/)
  assert.match(await asUser('query invoices --tenant t/1', 1), /may not read/)
})
