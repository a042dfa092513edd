/** Tests `skein up` with data servers, as real processes. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { freePortRange, skein, startCluster, temporaryDirectory, untilTrue } from '../cli.testkit.ts'

test('a data server takes the vote of a killed server, and the cluster restarts on other ports', async () => {
  const temporary = temporaryDirectory()
  const at = ['--data', join(temporary.path, 'data')]
  const port = await freePortRange(5)
  const flags = [...at, '--voters', '3', '--replace-after', '2s']
  let cluster = await startCluster(['--servers', '5', '--port', String(port), ...flags])
  const stop = async (): Promise<void> => {
    cluster.child.kill('SIGTERM')
    await cluster.ended()
  }
  const roles = async (): Promise<string> => {
    const { stdout } = await skein(['member', 'list', ...at])
    return Array.from(stdout.matchAll(/ S\d +(\w+) /g), ([, role]) => role ?? '')
      .toSorted()
      .join()
  }
  const succeeds = async (args: readonly string[], first: number): Promise<string> => {
    const ran = await skein([
      ...args,
      '--endpoints',
      `127.0.0.1:${first + 3},127.0.0.1:${first + 4}`,
      '--timeout',
      '60s',
    ])
    assert.equal(ran.code, 0, ran.stderr)
    return ran.stdout
  }
  try {
    await succeeds(['space', 'create', 'orders', '--replicas', '5'], port)
    await succeeds(['put', 'key', 'kept'], port)
    await succeeds(['put', 'key', 'also kept', '--space', 'orders'], port)
    await skein(['kill', 'S1', ...at])
    await untilTrue('a data server votes', async () => (await roles()).endsWith('learner,voter,voter,voter'))
    // Found while the cluster runs, so these ports differ from its present ones.
    const other = await freePortRange(5)
    await stop()
    cluster = await startCluster(['--port', String(other), ...flags])
    assert.match(await succeeds(['get', 'key'], other), /kept/)
    assert.match(await succeeds(['get', 'key', '--space', 'orders'], other), /also kept/)
    await untilTrue('every server is ready', async () => {
      const answers = await Promise.all([0, 1, 2, 3, 4].map(async (n) => fetch(`http://127.0.0.1:${other + n}/readyz`)))
      return answers.every(({ ok }) => ok)
    })
  } finally {
    await stop()
    await temporary.remove()
  }
})
