/** `skein index` in a sharded space, and its indexes in a backup. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import { skein, temporaryDirectory } from '../cli.testkit.ts'

test('the indexes of a sharded space are listed by shard, queried, and restored', async (t) => {
  const cluster = await startCluster(1)
  const directory = temporaryDirectory()
  t.after(async () => {
    await cluster.close()
    await directory.remove()
  })
  const run = async (...words: string[]): Promise<string> => {
    const ran = await skein([...words, '--endpoints', cluster.endpoints.join(',')])
    assert.equal(ran.code, 0, `${words.join(' ')}: ${ran.stderr}`)
    return ran.stdout
  }
  const inDesk = async (...words: string[]): Promise<string> => run(...words, '--space', 'desk')
  await run('space', 'create', 'desk', '--sharded', '--replicas', '1', '--splits', 'm/')
  await inDesk('put', 'a/t/1', '{"n":2}')
  await inDesk('put', 'z/t/1', '{"n":1}')
  for (const fields of ['[each 1]t/,n', 'n', 'old']) await inDesk('index', 'build', '', fields)
  await inDesk('index', 'drop', '', 'old')
  assert.match(await inDesk('index', 'list'), /\[each 1\]t\/,n .*ready\n +desk\.2 +1 +ready\n +desk\.3 +1 +ready\n/)
  assert.equal(await inDesk('index', 'query', '', 'n'), 'z/t/1\n{"n":1}\na/t/1\n{"n":2}\n')
  assert.equal(await inDesk('index', 'query', 'a/t/', '[each 1]t/,n'), 'a/t/1\n{"n":2}\n')

  const file = join(directory.path, 'desk.skein')
  await inDesk('backup', 'create', file)
  await run('restore', file, '--space', 'again', '--replicas', '1')
  const { indexes } = JSON.parse(await run('index', 'list', '--space', 'again', '--json')) as {
    indexes: readonly { fields: readonly string[]; state: string; entries: number }[]
  }
  assert.deepEqual(
    indexes.map(({ fields, state, entries }) => `${fields.join()} ${state} ${entries}`),
    ['[each 1]t/,n ready 2', 'n ready 2', 'old dropped 0'],
  )
})
