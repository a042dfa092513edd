/** With git as the oracle: it stages none of the keys that commands write. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { runHere, startSkein, temporaryDirectory } from '../../src/cli/cli.testkit.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { allListed, startCluster } from '../support/cluster.testkit.ts'

test('git ignores the keys of keygen, a site and a notary, and nothing else', { skip: missing('git') }, async (t) => {
  const root = temporaryDirectory()
  const cluster = await startCluster(1)
  t.after(() => cluster.close().then(() => root.remove()))
  await allListed(cluster.endpoints)
  const at = ['--endpoints', cluster.endpoints.join(), '--timeout', '60s']
  const path = (name: string): string => join(root.path, name)
  const git = (...args: string[]): string => execFileSync('git', args, { cwd: root.path, encoding: 'utf8' })
  const run = async (...args: string[]): Promise<void> => {
    const { code, stderr } = await runHere(args)
    assert.equal(code, 0, stderr)
  }

  await run('keygen', path('key 1'))
  assert.deepEqual(readdirSync(root.path), ['key 1'], 'outside a work tree')
  git('init', '--quiet')
  for (const name of ['.gitignore', 'dist']) writeFileSync(path(name), 'dist')
  await run('keygen', path('key [1]'))
  await run('upgrade', 'finish', ...at)
  await run('space', 'create', 'carts', '--available', ...at)
  await run('site', 'invite', 'b', '--as=a', '--space=carts', '--dir', path('a'), '--out', path('invitation'), ...at)
  await run('site', 'join', path('invitation'), '--as=a', '--dir', path('again'), ...at)
  const [port] = await freePorts(1)
  const notary = startSkein(['notary', 'run', '--dir', path('notary'), '--listen', `127.0.0.1:${port}`, ...at])
  await notary.line(/^ready/).finally(() => notary.child.kill())
  await notary.ended()

  const ignored = git('ls-files', '--others', '--ignored', '--exclude-per-directory=.gitignore').trim().split('\n')
  assert.deepEqual(ignored, ['a/link.json', 'again/link.json', 'dist', 'invitation', 'key [1]', 'notary/key.pem'])
})
