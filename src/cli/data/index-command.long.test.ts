/** `skein index` on a real server. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import { runHere } from '../cli.testkit.ts'

test('an operator builds, lists, queries and drops an index', async (t) => {
  const cluster = await startCluster(1)
  t.after(async () => cluster.close())
  const skein = async (line: string, succeeds = true): Promise<string> => {
    const ran = await runHere([...line.split(/(?<!,) /), '--endpoints', cluster.endpoints.join(), '--timeout', '2m'])
    assert.equal(ran.code === 0, succeeds, `${line}: ${ran.stderr}`)
    return ran.stdout + ran.stderr
  }
  for (const n of [1, 2, 3]) await skein(`put t/${n} {"status":"open","n":${-n}}`)
  for (const verb of ['query', 'drop']) assert.match(await skein(`index ${verb} t/ status,n`, false), /no index of/)
  assert.match(await skein('index list'), /no indexes/)
  await skein('index build t/ status, n')
  const directory = mkdtempSync(join(tmpdir(), 'skein-index-'))
  t.after(() => rmSync(directory, { recursive: true }))
  assert.match(
    await skein(`backup create ${join(directory, 'db')} --as etcd`),
    /warning: .* omits that of "t\/" by status, n/,
  )
  assert.match(await skein('index list'), /t\/ +status,n +3 +\d+ +0 +0 +ready/)
  const [, cursor] = /^t\/3\n.*\nt\/2\n[^]*--after (\S+)/.exec(await skein('index query t/ status,n --limit 2')) ?? []
  assert.match(await skein(`index query t/ status,n --after ${cursor} --json`), /"entries":\[\{"key":"1"/)
  assert.equal(await skein('index query t/ status,n {"status":"open","n":{"lt":-1}} --count'), '2\n')
  assert.equal(await skein(`index query t/ status,n {"status":"${'x'.repeat(5_000)}"} --count`), '0\n')
  assert.match(await skein('index query t/ status,n status=open', false), /JSON object/)
  await skein('put t/4 {"status":{}}')
  for (const n of [5, 6]) await skein(`put t/${n} text`)
  assert.match(await skein('index list t/'), / 1 +2 +ready/)
  const withOptions = 'tags[default="a,b"],[lower]status'
  await skein(`index build t/ ${withOptions}`)
  assert.equal(await skein(`index query t/ ${withOptions} {"tags":"a,b","status":"OPEN"} --count`), '3\n')
  for (const [n, title] of ['Refund', 'Refunded', 'Other'].entries())
    await skein(`put s/${n} {"title":"${title}","n":${n}}`)
  const byText = '[words]title,body;n,createdMs'
  assert.match(await skein(`index build s/ ${byText}`, false), /JSON list/)
  await skein('index build s/ ["[words]title,body;n","createdMs"]')
  assert.equal(await skein(`index query s/ ${byText} --search réf --count`), '2\n')
  assert.equal(await skein(`index query s/ ${byText} --search ref --filters {"n":1} --count`), '1\n')
  assert.match(await skein(`index query s/ ${byText} --search refund --best`), /^s\/0\n.*\ns\/1\n.*\n$/)
  assert.match(await skein('index query t/ status,n --search open', false), /needs a text index/)
  await skein('index drop t/ status,n')
  assert.match(await skein('index query t/ status,n', false), /was dropped/)
})
