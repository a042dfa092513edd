import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { startCluster, type TestCluster } from '../../../test/support/cluster.testkit.ts'
import { skein, startSkein, untilTrue } from '../cli.testkit.ts'

describe('skein lease', () => {
  let cluster: TestCluster
  let at: readonly string[]
  before(async () => {
    cluster = await startCluster(1)
    at = ['--endpoints', cluster.endpoints.join(',')]
  })
  after(async () => {
    await cluster?.close()
  })

  const said = async (...words: string[]): Promise<readonly [code: number | null, stdout: string]> => {
    const { code, stdout } = await skein([...words, ...at])
    return [code, stdout.replaceAll(/remaining\(\d+s\)/g, 'remaining(Ns)')]
  }

  test('grant, attach, ask, keep alive, list, revoke', async () => {
    assert.deepEqual(await said('lease', 'grant', '60', '--id', 'abc'), [
      0,
      'lease 0000000000000abc granted with TTL(60s)\n',
    ])
    assert.match((await said('put', 'a', '1', '--lease', 'abc'))[1], /^OK/)
    assert.match((await said('put', 'b', '1', '--lease', '0xABC'))[1], /^OK/)
    assert.deepEqual(await said('lease', 'timetolive', 'abc', '--keys'), [
      0,
      'lease 0000000000000abc granted with TTL(60s), remaining(Ns), attached keys(a b)\n',
    ])
    assert.deepEqual(await said('lease', 'keep-alive', 'abc', '--once'), [
      0,
      'lease 0000000000000abc keepalived with TTL(60)\n',
    ])
    assert.deepEqual(await said('lease', 'list'), [0, 'found 1 leases\n0000000000000abc\n'])
    assert.deepEqual(await said('lease', 'revoke', 'abc'), [0, 'lease 0000000000000abc revoked\n'])
    assert.deepEqual(await said('lease', 'timetolive', 'abc'), [2, 'lease 0000000000000abc already expired\n'])
    assert.equal((await said('get', 'a'))[0], 2)
  })

  test('prints JSON', async () => {
    const granted = async (seconds: string): Promise<{ id: string; ttlSeconds: number }> =>
      JSON.parse((await said('lease', 'grant', seconds, '--json'))[1]) as { id: string; ttlSeconds: number }
    assert.equal((await granted('1')).ttlSeconds, 2)
    // The first lease may end before the next command has started, so the next commands use a longer one.
    const { id } = await granted('60')
    assert.deepEqual(JSON.parse((await said('lease', 'revoke', id, '--json'))[1]), { id, revoked: true })
    await untilTrue(
      'the short one is over too',
      async () => (await said('lease', 'list', '--json'))[1] === '{"leases":[]}\n',
    )
    assert.deepEqual(JSON.parse((await said('lease', 'timetolive', id, '--json'))[1]), { id, ttlSeconds: -1 })
  })

  test('keep-alive runs until Ctrl-C, and reports a lost lease', async () => {
    // The lease must last until two commands have started on a busy machine. A third of its time passes until the loss
    // is noticed.
    await said('lease', 'grant', '15', '--id', '1')
    const keeping = startSkein(['lease', 'keep-alive', '1', ...at])
    await keeping.line(/keepalived/)
    const lost = startSkein(['lease', 'keep-alive', '1', ...at])
    await lost.line(/keepalived/)
    await untilTrue('it is kept', () => keeping.stderr().includes('until Ctrl-C') && lost.stderr().includes('until'))
    keeping.child.kill('SIGINT')
    assert.equal((await keeping.ended()).code, 0)
    await said('lease', 'revoke', '1')
    assert.equal((await lost.ended()).code, 1)
    assert.match(lost.stderr(), /lease 1 has expired or was revoked/)
  })

  test('reports rejected operations and unknown subcommands', async () => {
    await said('lease', 'grant', '60', '--id', '7')
    assert.equal((await said('lease', 'grant', '60', '--id', '7'))[0], 1)
    assert.equal((await said('lease', 'revoke', '8'))[0], 1)
    assert.equal((await said('lease', 'keep-alive', '8'))[0], 1)
    assert.equal((await said('put', 'k', 'v', '--lease', '8'))[0], 1)
    for (const words of [
      [],
      ['grant'],
      ['grant', 'x'],
      ['revoke', 'xyz'],
      ['list', '1'],
      ['frob', '1'],
      ['revoke', '0'],
    ])
      assert.equal((await said('lease', ...words))[0], 3, words.join(' '))
  })
})
