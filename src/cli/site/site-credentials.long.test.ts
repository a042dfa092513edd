/** Commands that keep running while their access key, password or certificate is rotated. */
import assert from 'node:assert/strict'
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { createTestCa } from '../../../test/support/certificates.testkit.ts'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import { missing } from '../../../test/compatibility/etcd/etcd.testkit.ts'
import { Skein } from '../../client.ts'
import { runHere, startSkein, untilTrue, type Running, type RunOptions } from '../cli.testkit.ts'
import { scratch, startSite, succeed, syncWords } from './site.testkit.ts'

function start(t: TestContext, words: readonly string[], options?: RunOptions): Running {
  const running = startSkein(words, options)
  t.after(() => running.child.kill('SIGKILL'))
  return running
}

test('rotated credentials are read again, or the command exits', async (t) => {
  const root = scratch(t)
  const earth = await startSite(t, root, 'earth')
  const client = Skein.connect({ endpoints: earth.addresses })
  t.after(() => client.close())
  const own = ['--as', 'earth', '--space', 'crew', '--dir', earth.link, '--out', join(root, 'mars.key')]
  await succeed('site', 'invite', 'mars', ...own, ...earth.at)
  await client.buckets.create('relay')
  const sync = syncWords(earth, 's3://relay', '--every', '100ms', '--endpoint-url', `http://${earth.addresses[0]}`)
  const sendsNews = async (): Promise<void> => {
    const names = async (): Promise<readonly string[]> =>
      (await succeed('object', 'list', 'relay', '--recursive', ...earth.at)).stdout.match(/\S+\.bundle/g) ?? []
    const before = await names()
    await earth.crew.counter('days').add(1)
    await untilTrue('a new file is in the bucket', async () => (await names()).some((name) => !before.includes(name)))
  }

  await t.test('an agent goes on with the new key in its credentials file', async (inner) => {
    const file = join(root, 'credentials')
    const renew = async (): Promise<string> => {
      const { id, secret } = await client.accessKeys.create()
      writeFileSync(file, `[default]\naws_access_key_id = ${id}\naws_secret_access_key = ${secret}\n`)
      return id
    }
    const first = await renew()
    const agent = start(inner, [...sync, '--access-key-file', file])
    await sendsNews()
    writeFileSync(file, '[default]\n')
    await client.accessKeys.revoke(first)
    await untilTrue('the key is refused', () => agent.stderr().includes('refuses the access key'))
    await renew()
    await sendsNews()
    agent.child.kill('SIGTERM')
    assert.equal((await agent.ended()).code, 0)
  })

  await t.test('an agent exits if its key came from the environment', async (inner) => {
    const { id, secret } = await client.accessKeys.create()
    const agent = start(inner, sync, { env: { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret } })
    await sendsNews()
    await client.accessKeys.revoke(id)
    assert.equal((await agent.ended()).code, 1)
    assert.match(agent.stderr(), /refuses the access key/)
  })

  await t.test('an agent, a notary and a scaling hook exit if their password is refused', async (inner) => {
    const notary = ['notary', 'run', '--dir', join(root, 'notary'), '--listen', '127.0.0.1:0', ...earth.at]
    const first = start(inner, notary)
    await first.line(/^ready/)
    first.child.kill('SIGTERM')
    await first.ended()
    await client.users.add('root', 'new')
    await client.users.roles.add('root')
    await client.users.grant('root', 'root')
    await client.users.enable()
    const commands = [notary, syncWords(earth, scratch(inner)), ['scale', 'run', '/bin/true', ...earth.at]]
    for (const running of commands.map((words) => start(inner, [...words, '--user', 'root:old']))) {
      assert.equal((await running.ended()).code, 1, running.stderr())
      assert.match(running.stderr(), /authentication-failed/)
    }
  })
})

test('a command reads its TLS files again for a new connection', { skip: missing('openssl') }, async (t) => {
  const [right, wrong] = [createTestCa(t), createTestCa(t, 'former')]
  const cluster = await startCluster(1, { tls: { files: { ...right.issue('server'), ca: right.ca } } })
  t.after(() => cluster.close())
  const client = Skein.connect({ endpoints: cluster.endpoints, tls: { ca: readFileSync(right.ca, 'utf8') } })
  t.after(() => client.close())
  await client.spaces.create('crew', { kind: 'available' })
  const root = scratch(t)
  const [ca, link] = [join(root, 'ca.pem'), join(root, 'link')]
  const at = ['--endpoints', cluster.endpoints.join(), '--tls-ca', ca]
  copyFileSync(right.ca, ca)
  await succeed(
    'site',
    'invite',
    'mars',
    '--as',
    'earth',
    '--space',
    'crew',
    '--dir',
    link,
    '--out',
    `${link}.key`,
    ...at,
  )
  copyFileSync(wrong.ca, ca)
  const agent = start(t, [
    'site',
    'sync',
    '--dir',
    link,
    '--via',
    scratch(t),
    '--every',
    '100ms',
    '--timeout',
    '1s',
    ...at,
  ])
  const errors = async (): Promise<string> => {
    await succeed('site', 'status', '--dir', link)
    const { code, stdout } = await runHere(['site', 'status', '--dir', link, '--check'])
    assert.equal(code, /error:|not synced yet/.test(stdout) ? 1 : 0)
    return stdout
  }
  await untilTrue('the server is not trusted', async () => /error:/.test(await errors()))
  copyFileSync(right.ca, ca)
  await untilTrue('the server is trusted', async () => !/error:/.test(await errors()))
  agent.child.kill('SIGTERM')
  await agent.ended()
})
