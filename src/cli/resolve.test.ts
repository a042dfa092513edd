/** The command lines of earlier releases mean what they meant, in today's grammar. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runHere } from './cli.testkit.ts'
import { EXIT } from './exit.ts'
import { resolve, type Resolved } from './resolve.ts'

async function resolved(line: string): Promise<Resolved> {
  const [name = '', ...args] = line.split(' ')
  return resolve(name, args)
}

test('a former form resolves to its verb and arguments', async () => {
  const forms = {
    'backup monday.skein': 'backup create monday.skein',
    'backup --all-spaces monday': 'backup create monday',
    'backup -- check': 'backup create check',
    'backup status a': 'backup verify a',
    'backup check a': 'backup verify a',
    'backup forget a --keep-days 1': 'backup prune a',
    'bucket --recursive rm a/b': 'object delete a/b',
    'bucket ls a': 'object list a',
    'bucket delete a': 'bucket delete a',
    'bucket check': 'bucket verify',
    'access-key revoke K': 'access-key delete K',
    'space cut a m': 'space split a m',
    'queue mails': 'queue show mails',
    'queue jobs': 'queue show jobs',
    'queue list --pause': 'queue pause list',
    'queue mails --retry 7 --value x': 'queue retry mails 7',
    'queue mails --forget all': 'queue delete mails',
    'queue mails --cancel all': 'queue cancel mails all',
    'queue jobs --rate 5/s --backoff-ms 10': 'queue configure jobs',
    'value counter add add -1': 'value add counter add -1',
    'value set ann': 'value get set ann',
    'notary --dir d': 'notary run',
    'notary check --dir d': 'notary audit',
    scale: 'scale show',
    'scale --min 3 --max 5': 'scale set',
    'scale --off': 'scale disable',
    'scale --run show --max 5': 'scale run show',
    'scale --kubernetes db --service-account d --min 3': 'scale run',
    'follow h:1': 'follow run h:1',
    'follow cancel': 'follow cancel',
  }
  for (const [former, current] of Object.entries(forms)) {
    const { command, parsed, ignored } = await resolved(former)
    assert.deepEqual([[command.name, ...parsed.positionals.slice(1)].join(' '), ignored], [current, []], former)
  }
  assert.equal((await resolved('queue mails --forget all')).parsed.flag('all-dead'), true)
  assert.equal((await resolved('queue delete mails all')).parsed.flag('all-dead'), false)
})

test('a lone verb of backup is no file name', async () => {
  for (const verb of ['create', 'list', 'verify', 'prune', 'adopt', 'check', 'forget', 'status'])
    assert.equal((await runHere(['backup', verb, '--data', 'no-such-cluster'])).code, EXIT.usage, verb)
})

test('an option that 0.6.0 ignored is a warning, and another misplaced one an error', async () => {
  const { code, stderr } = await runHere(['backup', 'status', 'no-such-file', '--keep-days', '1'])
  assert.equal(code, EXIT.refused)
  assert.match(stderr, /^warning: skein backup verify ignores --keep\n/)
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
    ['scale --data none', '--service-account d', 'without --kubernetes'],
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

test('a duration has a unit, except where it was a bare number', async () => {
  const msOf = async (line: string, name: string): Promise<unknown> =>
    (await resolved(line)).parsed.durationMs(name, 0, Number.MAX_SAFE_INTEGER)
  assert.equal(await msOf('backup prune a --keep 1d12h', 'keep'), 129_600_000)
  assert.equal(await msOf('backup forget a --keep-days 2', 'keep'), 172_800_000)
  assert.equal(await msOf('get a --timeout-ms 250', 'timeout'), 250)
  assert.equal(await msOf('lock a --ttl 5', 'ttl'), 5_000)
  assert.equal(await msOf('lock a --wait 0', 'wait'), 0)
  await assert.rejects(msOf('backup prune a --keep 14', 'keep'), /must be a duration/)
  await assert.rejects(msOf('get a --timeout 1s --timeout-ms 5', 'timeout'), /values differ/)
})
