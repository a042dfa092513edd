import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import type { TestCluster } from '../../../test/support/cluster.testkit.ts'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import { skein, untilTrue } from '../cli.testkit.ts'

describe('skein log', () => {
  let cluster: TestCluster
  let at: readonly string[]
  before(async () => {
    cluster = await startCluster(3)
    at = ['--endpoints', cluster.endpoints.join(',')]
    // A new cluster records timestamps once its servers are connected.
    await untilTrue('times are noted', async () => (await skein(['log', ...at])).code === 0)
    await skein(['put', 'before', 'x', ...at])
    await untilTrue('the first change has a time', async () => {
      await skein(['put', 'before', 'x', ...at])
      return /"time"/.test((await skein(['log', '--json', ...at])).stdout)
    })
  })
  after(async () => {
    await cluster?.close()
  })

  test('prints one line for each change, with its time', async () => {
    const startedMs = Date.now()
    await skein(['put', 'config/port', '80', ...at])
    await skein(['put', 'config/text', 'two\nlines  by root', ...at])
    await skein(['put', 'other', 'x', ...at])
    await skein(['del', 'config/port', ...at])
    const ran = await skein(['log', '--since', '1h', '--prefix', 'config/', ...at])
    const lines = ran.stdout.trimEnd().split('\n')
    assert.deepEqual(
      lines.map((line) => line.replace(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ {2}\d+ {2}/, '')),
      ['PUT  config/port = 80', 'PUT  config/text = two\\nlines  by root', 'DELETE  config/port'],
    )
    const json = await skein(['log', 'config/port', '--json', ...at])
    const [put, deleted] = json.stdout
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as { time: string; type: string; value: string })
    assert.deepEqual([put?.type, put?.value, deleted?.type], ['put', '80', 'delete'])
    const madeMs = Date.parse(put?.time ?? '')
    assert.ok(madeMs >= startedMs - 100 && madeMs <= Date.now() + 1_000, put?.time)
    const later = new Date(Date.now() + 3_600_000).toISOString()
    const none = await skein(['log', '--since', later, ...at])
    assert.deepEqual([none.code, none.stdout, none.stderr], [0, '', 'skein: nothing has changed\n'])
  })

  test('rejects invalid --since values', async () => {
    for (const since of ['5', 'yesterday', '2026-13-45', '1y', '-1h']) {
      const { code, stderr } = await skein(['log', '--since', since, ...at])
      assert.equal(code, 3, since)
      assert.match(stderr, /--since needs a duration such as 30m, 1h or 2d/)
    }
  })
})
