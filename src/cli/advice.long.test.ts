/** Tests that help and hints speak of the command line, and that following a hint ends the fault. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hintFor } from '../client/rpc/error-hints.ts'
import { codecs, Skein, type SkeinError } from '../index.ts'
import { FAILURES, TLS_CAUSES, tlsHintFor } from '../platform/base/index.ts'
import { freePortRange, runHere, temporaryDirectory } from './cli.testkit.ts'
import { COMMANDS, withSubcommands } from './commands.ts'
import { withFlags } from './flag-wording.ts'
import { formsOf } from './noun.ts'

test('no usage line is split inside brackets', async () => {
  assert.deepEqual(formsOf({ usage: 'a [--b | --c [D]…] | e (f | g)' }), ['a [--b | --c [D]…]', 'e (f | g)'])
  for (const command of await Promise.all(COMMANDS.map(withSubcommands)))
    for (const form of [command, ...(command.subcommands ?? [])].flatMap(formsOf))
      assert.equal(form.split('[').length, form.split(']').length, form)
})

test('no hint of the command line names an option of the library', () => {
  const hints = [
    ...Object.values(FAILURES).map(({ hint }) => hint),
    ...Object.values(TLS_CAUSES).map(tlsHintFor),
    hintFor('authentication-failed', 'user name is empty', false),
    hintFor('request-too-large', '', false),
    ...['value is provided', 'lease is provided', 'etcdserver: key not found'].map((text) =>
      hintFor('invalid-request', text, true),
    ),
  ]
  for (const hint of hints)
    assert.doesNotMatch(withFlags(hint ?? assert.fail()), /`\w+`|the options? |\b(?!subjectAltName|macOS)[a-z]+[A-Z]/)
})

test('the advice for a sharded space and for an undecodable job can be followed', async (t) => {
  const directory = temporaryDirectory()
  const server = await Skein.start({ dataDirectory: directory.path, listen: '127.0.0.1:0', thread: false })
  t.after(async () => {
    await server.stop()
    await directory.remove()
  })
  const { client } = server
  await client.spaces.createSharded('ledger')
  await assert.rejects(client.space('ledger').get('a/b'), ({ message, hint }: SkeinError) => {
    assert.match(message, /client\.space\("ledger", \{ kind: 'sharded' \}\)/)
    assert.doesNotMatch(withFlags(message + hint), /client\.space|`kind`/)
    return true
  })
  assert.equal(await client.space('ledger', { kind: 'sharded' }).get('a/b'), undefined)

  await client.queue('bills', codecs.text).push('not JSON')
  const job = await client.queue('bills', codecs.json()).take()
  assert.throws(() => job.value, { hint: /`codecs\.bytes`/ })
  await job.requeue()
  assert.equal((await client.queue('bills', codecs.bytes).take()).value.length, 8)
})

test('the advice for a full space ends the fault, and doctor reports it until then', async (t) => {
  const directory = temporaryDirectory()
  const listen = `127.0.0.1:${await freePortRange(1)}`
  const at = ['--endpoints', listen]
  const start = (quotaBytes: number) =>
    Skein.start({
      dataDirectory: directory.path,
      listen,
      quotaBytes,
      // The advice is for the operator of a standalone server.
      autoDisarm: false,
      thread: false,
      autoCompaction: { mode: 'revision', revisions: 0 },
    })
  let server = await start(500_000)
  t.after(async () => {
    await server.stop()
    await directory.remove()
  })
  assert.equal((await runHere(['space', 'create', 'orders', ...at])).code, 0)
  const put = (key: number) => runHere(['put', `${key}`, 'x'.repeat(100_000), '--space', 'orders', ...at])
  for (let key = 0; (await put(key)).code === 0; key++) assert.ok(key < 100, 'the quota is never reached')
  const { stderr } = await put(0)
  assert.match(stderr, /raise --quota-bytes on every server/)
  assert.match((await runHere(['doctor', ...at])).stdout, /alarm is raised in the space orders/)

  await server.stop()
  server = await start(100_000_000)
  const disarmed = await runHere([...(/skein (alarm disarm.*)/.exec(stderr)?.[1]?.split(' ') ?? []), ...at])
  assert.match(disarmed.stdout, /alarm:NOSPACE space:orders/)
  assert.equal((await put(0)).code, 0)
})
