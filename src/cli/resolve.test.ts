/** How a command line resolves to a verb and its options. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runHere } from './cli.testkit.ts'
import { EXIT } from './exit.ts'
import { resolve, type Resolved } from './resolve.ts'

async function resolved(line: string): Promise<Resolved> {
  const [name = '', ...args] = line.split(' ')
  return resolve(name, args)
}

test('an unknown command, verb or option is a usage error', async () => {
  for (const line of ['drain S1', 'backup monday.skein', 'backup forget a', 'queue mails', 'put a b --copies 2'])
    await assert.rejects(resolved(line), { code: 'usage', message: /no (command|option)/ }, line)
})

test('a lone verb of backup is no file name', async () => {
  for (const verb of ['create', 'list', 'verify', 'prune', 'adopt'])
    assert.equal((await runHere(['backup', verb, '--data', 'no-such-cluster'])).code, EXIT.usage, verb)
})

test('an option of another verb is an error', async () => {
  await assert.rejects(resolved('scale --min 3'), /--min can only be used with skein scale set and skein scale run/)
  await assert.rejects(resolved('member list --learner'), /--learner can only be used with skein member add/)
  await assert.rejects(resolved('queue show mails --pause'), /skein queue show has no option --pause/)
})

test('an option of another mode is a warning, and keeps the exit code', async () => {
  // Each line fails before it starts or calls a server.
  const cases: [line: string, option: string, warning: string][] = [
    ['restore none --space a', '--force', 'with --space'],
    ['restore none --all-spaces', '--cluster-key-file k', 'with --all-spaces'],
    ['restore none --up-data d', '--replicas 3', 'with --up-data'],
    ['restore none --data d --name S1 --cluster S1=127.0.0.1:1', '--port 1', 'with --data'],
    ['restore none --space a', '--region r', 'without an s3:// backup'],
    ['restore --whole-cluster --abandon --data none', '--at monday', 'with --abandon'],
    ['get a --endpoints 127.0.0.1:1 --tls-ca none', '--data d', 'with --endpoints'],
    ['scale run none --data none', '--service-account d', 'without --kubernetes'],
    ['doctor docs', '--all', 'for the directory of one server, without --endpoints'],
    ['up --breakable --max-servers 3', '--auto-compaction-mode revision', 'without --auto-compaction-retention'],
  ]
  for (const [line, option, warning] of cases) {
    const [words, extra] = [line.split(' '), option.split(' ')]
    const plain = await runHere(words)
    assert.doesNotMatch(plain.stderr, /warning/, line)
    const stderr = `warning: skein ${(await resolved(line)).command.name} ignores ${extra[0]} ${warning}\n${plain.stderr}`
    assert.deepEqual(await runHere([...words, ...extra]), { ...plain, stderr })
  }
})

test('a duration has a unit, except where etcdctl takes a bare number', async () => {
  const msOf = async (line: string, name: string): Promise<unknown> =>
    (await resolved(line)).parsed.durationMs(name, 0, Number.MAX_SAFE_INTEGER)
  assert.equal(await msOf('backup prune a --keep 1d12h', 'keep'), 129_600_000)
  assert.equal(await msOf('lock a --ttl 5', 'ttl'), 5_000)
  assert.equal(await msOf('lock a --wait 0', 'wait'), 0)
  await assert.rejects(msOf('backup prune a --keep 14', 'keep'), /must be a duration/)
})
