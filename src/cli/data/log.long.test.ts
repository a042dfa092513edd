import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { startCluster, type TestCluster } from '../../../test/support/cluster.testkit.ts'
import { skein, untilTrue } from '../cli.testkit.ts'

describe('skein log and skein undo', () => {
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

  test('undo lists and reverts keys, and exits with 1 on a conflict', async () => {
    const put = async (key: string, value: string): Promise<number> =>
      (JSON.parse((await skein(['put', key, value, '--json', ...at])).stdout) as { revision: number }).revision
    await put('app/a', 'good')
    const to = ['--prefix', 'app/', '--to-rev', String(await put('app/b', 'good')), ...at]
    await put('app/a', 'bad')
    const until = await put('app/b', 'bad')
    assert.match(
      (await skein(['undo', ...to, '--dry-run'])).stdout,
      /^change +app\/a\nchange +app\/b\nWould revert 2 keys/,
    )
    await put('app/b', 'fixed')
    const ran = await skein(['undo', ...to, '--until-rev', String(until)])
    assert.equal(ran.code, 1)
    assert.match(ran.stdout, /^change +app\/a\nconflict +app\/b\nReverted 1 key/)
    assert.equal((await skein(['get', 'app/', '--prefix', ...at])).stdout, 'app/a\ngood\napp/b\nfixed\n')
    assert.match((await skein(['status', ...at])).stdout, /History reaches back .* in default \(revision 1\)/)
  })

  test('undo refuses typos, times before the history, and other kinds of space', async () => {
    await skein(['space', 'create', 'carts', '--available', ...at])
    await skein(['space', 'create', 'users', '--sharded', ...at])
    for (const [words, code, message] of [
      ['a --dry_run --to 1m', 3, /no option --dry_run/],
      ['a --to 2999-01-01', 3, /must be in the past/],
      ['a', 3, /needs --to TIME/],
      ['a --to 2d', 1, /history reaches back only to/],
      ['a --to 1s --space carts', 1, /needs a strong space: an available space/],
      ['a --to 1s --space users', 1, /needs a strong space: each shard/],
    ] as const) {
      const ran = await skein(['undo', ...words.split(' '), ...at])
      assert.match(ran.stderr, message)
      assert.equal(ran.code, code, words)
    }
  })

  test('rejects invalid --since values', async () => {
    for (const since of ['5', 'yesterday', '2026-13-45', '1y', '-1h']) {
      const { code, stderr } = await skein(['log', '--since', since, ...at])
      assert.equal(code, 3, since)
      assert.match(stderr, since === '2026-13-45' ? /does not exist/ : /--since needs a duration such as 30m, 1h or 2d/)
    }
  })
})
