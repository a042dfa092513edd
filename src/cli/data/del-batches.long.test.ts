/** `skein del --batches` on a real server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import { Skein } from '../../index.ts'
import { runHere } from '../cli.testkit.ts'

test('del --batches deletes a range that del refuses, and nothing beside it', async (t) => {
  const cluster = await startCluster(1)
  t.after(async () => cluster.close())
  const skein = async (line: string, succeeds = true): Promise<string> => {
    const ran = await runHere([...line.split(' '), '--endpoints', cluster.endpoints.join(), '--timeout', '2m'])
    assert.equal(ran.code === 0, succeeds, `${line}: ${ran.stderr}`)
    return ran.stdout + ran.stderr
  }
  await using client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 120_000 })
  await skein('index build notes/ tags[]')
  const note = JSON.stringify({ tags: Array.from({ length: 1_900 }, (_, at) => at) })
  for (let at = 0; at < 30; at++) await client.put(`notes/${at}`, note)
  await skein('put notes0 stays')
  assert.match(await skein('del notes/ --prefix', false), /skein del --batches/)
  assert.match(await skein('del notes/ --batches', false), /needs a range/)
  assert.match(await skein('del notes/ --prefix --batches --prev', false), /cannot be used together/)
  assert.equal(await skein('del notes/ --prefix --batches'), '30\n')
  assert.equal(await skein('del notes --from-key --batches'), '1\n')

  await skein('space create desk --sharded --replicas 1')
  for (const key of ['a/1', 'a/2', 'b/1']) await skein(`put ${key} x --space desk`)
  assert.equal(await skein('del a/ --prefix --batches --space desk'), '2\n')
})
