import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { startCluster, type TestCluster } from '../../../test/support/cluster.testkit.ts'
import { codecs, Skein, type Client } from '../../index.ts'
import { runHere, skein, startSkein, untilTrue } from '../cli.testkit.ts'

describe('skein lock and skein elect', () => {
  let cluster: TestCluster
  let at: readonly string[]
  before(async () => {
    cluster = await startCluster(1)
    at = ['--endpoints', cluster.endpoints.join(',')]
  })
  after(async () => {
    await cluster?.close()
  })

  test('a lock is held until Ctrl-C, and then passes to the next waiter', async () => {
    const first = startSkein(['lock', 'a', ...at])
    await first.line(/^a\//)
    const refused = await skein(['lock', 'a', '--wait', '300ms', ...at])
    assert.equal(refused.code, 1)
    assert.match(refused.stderr, /took longer than 300 ms; nothing is held/)
    const second = startSkein(['lock', 'a', '--json', ...at])
    first.child.kill('SIGINT')
    assert.equal((await first.ended()).code, 0)
    const said = JSON.parse(await second.line(/^\{/)) as { key: string; token: number }
    assert.match(said.key, /^a\//)
    second.child.kill('SIGTERM')
    assert.equal((await second.ended()).code, 0)
    assert.equal((await skein(['get', 'a/', '--prefix', '--count-only', ...at])).stdout.trim(), '0')
  })

  test('the shortest waits get a free lock, and skip the program if it is held', async () => {
    await using client = Skein.connect({ endpoints: cluster.endpoints })
    await using _ = await client.lock('taken')
    const run = async (name: string, ms: string): Promise<unknown> =>
      (await skein(['lock', name, '--wait', `${ms}ms`, ...at, '--', 'sh', '-c', 'exit 7'])).code
    assert.deepEqual([await run('free', '0'), await run('free', '1'), await run('taken', '0')], [7, 7, 1])
  })

  test('options that have no effect on a read are a warning', async () => {
    const cases = {
      'lock list --ttl 5s': 'lock ignores --ttl when it lists locks',
      'get none --prefix --at-most-stale 1s': 'get ignores --at-most-stale in a strong space',
      'get none --count-only --limit 1': 'get ignores --limit with --count-only',
    }
    for (const [line, warning] of Object.entries(cases)) {
      const { code, stderr } = await runHere([...line.split(' '), ...at])
      assert.deepEqual([code, stderr], [0, `warning: skein ${warning}\n`])
    }
    const { stderr } = await runHere(['get', 'none', '--value-only', '--json', ...at])
    assert.deepEqual(JSON.parse(stderr), { event: 'warning', message: 'skein get ignores --value-only with --json' })
  })

  test('lock list shows holders and waiters', async () => {
    assert.match((await skein(['lock', 'list', 'listed', ...at])).stdout, /no locks are held/)
    const first = startSkein(['lock', 'listed', ...at])
    await first.line(/^listed\//)
    const second = startSkein(['lock', 'listed', ...at])
    let said = ''
    while (!said.includes('waits')) said = (await skein(['lock', 'list', 'listed', ...at])).stdout
    const pids = [first, second].map(({ child }) => `\\(pid ${child.pid}\\)`)
    assert.match(said, new RegExp(`^listed: .+ ${pids[0]} for \\d+ m?s; .+ ${pids[1]} waits\n$`))
    for (const { child } of [first, second]) child.kill('SIGINT')
    await Promise.all([first.ended(), second.ended()])
  })

  test('lock list shows shared locks, unnamed clients and election candidates', async () => {
    const connect = (name: string): Client => Skein.connect({ endpoints: cluster.endpoints, name })
    await using ann = connect('ann')
    await using bob = connect('bob')
    const shared = [await ann.readLock('of/many'), await bob.readLock('of/many')]
    const alone = ann.lock('of/many')
    const { id } = await ann.grantLease(30)
    const key = id.toString(16)
    await ann.put(`of/etcd/${key}`, '', { lease: id })
    // Clients before version 0.3.0 write the time alone.
    await ann.put(`of/old/${key}`, String(Date.now() - 180_000), { lease: id })
    await ann.put(`of/vote/${key}`, 'host\u001B[2J\n7', { lease: id })
    while ((await ann.range({ prefix: 'of/many/', countOnly: true })).count < 3) continue
    const { stdout } = await skein(['lock', 'list', 'of/', ...at])
    const told = stdout.trimEnd().split('\n')
    assert.equal(told[0], 'of/etcd: ann')
    assert.match(told[1] ?? '', /^of\/many: ann for \d+ m?s, bob for \d+ m?s; ann waits$/)
    assert.deepEqual(told.slice(2), ['of/old: ann for 3 min', 'of/vote: host\\u001b[2J\\n7 from ann'])
    const json = (await skein(['lock', 'list', 'of/many', '--json', ...at])).stdout.trim().split('\n')
    const states = json.map((line) => JSON.parse(line) as { name: string; state: string; by: string })
    assert.deepEqual(
      states.map(({ name, state, by }) => [name, state, by]),
      [
        ['of/many/read', 'held', 'ann'],
        ['of/many/read', 'held', 'bob'],
        ['of/many', 'waits', 'ann'],
      ],
    )
    for (const lock of shared) await lock.release()
    await (await alone).release()
  })

  test('a hung handler is reported by doctor, and its job’s failure by the queue', async () => {
    await using client = Skein.connect({ endpoints: cluster.endpoints, name: 'hooks-1' })
    const queue = client.queue('hooks', codecs.text)
    await queue.push('silent', { id: 'h', timeLimitMs: 1, backoffMs: 3_600_000 })
    await using _ = queue.work(async () => new Promise(() => undefined), { onError: () => undefined })
    const isShown = async (): Promise<boolean> =>
      (await client.range({ prefix: 'hooks/hung/' })).count + (await queue.counts()).delayed === 2
    while (!(await isShown())) await new Promise((resolve) => setTimeout(resolve, 100))
    assert.match((await skein(['doctor', '--json', ...at])).stdout, /hung-handlers.*hooks/s)
    assert.match((await skein(['queue', 'show', 'hooks', ...at])).stdout, /^RETRYING.*\nh +1 .*took longer/m)
    const { stdout } = await skein(['queue', 'show', 'hooks', 'h', ...at])
    assert.match(stdout, /^h is delayed\n\nh failed in attempt 1 on hooks-1:\n.*took longer.*\n +at /)
    await queue.purge()
  })

  test('a queue is shown, and its dead jobs are retried', async () => {
    await using client = Skein.connect({ endpoints: cluster.endpoints })
    const queue = client.queue('shown', codecs.text)
    await queue.push('bad', { id: 'b', attempts: 1 })
    await (await queue.take()).fail(new Error('no such address'))
    await queue.push('good', { id: 'g' })
    await queue.push('later', { id: 'l', delayMs: 1e6 })
    const job = await queue.take()
    await job.progress('half')
    const { stdout } = await skein(['queue', 'show', 'shown', ...at])
    assert.match(stdout, /^0 waiting, 1 active, 1 delayed, 1 dead-lettered\n/)
    assert.match(stdout, /^g +.+ \(pid \d+\) +20\S+ +"half"$/m)
    assert.match(stdout, /^b +1 +20\S+ +no such address$/m)
    assert.equal((await skein(['queue', 'retry', 'shown', '--all-dead', ...at])).stdout, '1 job retried\n')
    const again = await queue.tryTake()
    assert.equal(again?.value, 'bad')
    await again?.fail(new Error('still bad'))
    assert.equal((await skein(['queue', 'show', 'shown', '--value', 'x', ...at])).code, 3)
    for (const [verb, ...extra] of [['show'], ['configure', '--batched'], ['cancel', 'a']] as const)
      assert.equal((await skein(['queue', verb, '', ...extra, ...at])).code, 3)
    assert.equal((await skein(['queue', 'retry', 'shown', 'b', '--value', 'better', ...at])).stdout, '1 job retried\n')
    assert.equal((await queue.tryTake())?.value, 'better')
    assert.equal((await skein(['queue', 'delete', 'shown', 'x', ...at])).code, 2)
    assert.match((await skein(['queue', 'pause', 'shown', ...at])).stdout, /the queue is paused\n/)
    assert.equal(await queue.tryTake(), undefined)
    assert.doesNotMatch((await skein(['queue', 'resume', 'shown', ...at])).stdout, /paused/)
    const limited = await skein([
      'queue',
      'configure',
      'limited',
      '--rate',
      '50/2s',
      '--group-concurrency',
      '1',
      '--attempts',
      '3',
      ...at,
    ])
    assert.match(limited.stdout, /\nlimits: 50 per 2000 ms\neach group: 1 at once\ndefaults: attempts 3\n$/)
    assert.doesNotMatch((await skein(['queue', 'configure', 'limited', '--rate', 'none', ...at])).stdout, /limits/)
    assert.equal((await skein(['queue', 'configure', 'limited', '--rate', '50', ...at])).code, 3)
    for (const extra of [['show'], ['retry', '--all-dead'], ['pause']]) {
      const typo = await skein(['queue', ...extra, 'show', ...at])
      assert.equal(typo.code, 1)
      assert.match(typo.stderr, /there is no queue show/)
    }
    // An emptied queue is still accepted, even if compaction hides that it existed.
    await client.deleteRange({ prefix: 'shown/' })
    assert.equal((await skein(['queue', 'show', 'shown', ...at])).code, 0)
    await client.compact((await client.put('a', 'b')).revision)
    const emptied = await skein(['queue', 'show', 'shown', ...at])
    assert.equal(emptied.code, 0)
    assert.match(emptied.stderr, /all jobs of the queue shown are done, or there is no such queue/)
  })

  test('queue retry --all-dead names a job that it must leave, and retries the others', async () => {
    await using client = Skein.connect({ endpoints: cluster.endpoints })
    const queue = client.queue('bulk', codecs.text)
    for (const id of ['a', 'b', 'c']) {
      await queue.push('old', { id, attempts: 1 })
      await (await queue.take()).fail(new Error('bad'))
    }
    await client.put('bulk/why/c', 'damaged')
    await queue.push('new', { id: 'a', delayMs: 3_600_000 })
    const { code, stdout } = await skein(['queue', 'retry', 'bulk', '--all-dead', ...at])
    assert.match(stdout, /^2 jobs retried\nleft a: .* another job with that id is delayed\n$/)
    assert.equal(code, 1)
    assert.deepEqual(await queue.counts(), { waiting: 2, active: 0, delayed: 1, dead: 1 })
  })

  test('a command under the lock gets the fencing token, and its exit code is returned', async () => {
    const script = 'process.exit(process.env.SKEIN_LOCK_TOKEN === process.env.ETCD_LOCK_REV ? 7 : 8)'
    assert.equal((await skein(['lock', 'b', ...at, '--', process.execPath, '-e', script])).code, 7)
    for (const [signal, code] of [
      ['TERM', 143],
      ['KILL', 137],
    ] as const)
      assert.equal((await skein(['lock', 'b', ...at, '--', 'sh', '-c', `kill -${signal} $$`])).code, code)
    assert.equal(
      (await skein(['lock', 'list', ...at, '--', process.execPath, '-e', script])).code,
      7,
      'a lock called "list"',
    )
    const missing = await skein(['lock', 'b', ...at, '--', '/no/such/program'])
    assert.equal(missing.code, 1)
    assert.match(missing.stderr, /\/no\/such\/program cannot be run: there is no such program/)
    assert.match((await skein(['lock', '', ...at])).stderr, /the name of the lock is empty\n {2}Give it a name/)
  })

  test('losing the lease is reported and terminates the command under the lock', async () => {
    const holding = startSkein(['lock', 'c', '--json', ...at])
    await holding.line(/^\{/)
    const running = startSkein([
      'lock',
      'd',
      ...at,
      '--',
      process.execPath,
      '-e',
      'console.log("runs");setTimeout(()=>{},60000)',
    ])
    await running.line(/runs/)
    const { stdout } = await skein(['lease', 'list', '--json', ...at])
    for (const id of (JSON.parse(stdout) as { leases: string[] }).leases) await skein(['lease', 'revoke', id, ...at])
    assert.equal((await holding.ended()).code, 1)
    assert.match(holding.stderr(), /lease/)
    assert.equal((await running.ended()).code, 1)
  })

  test('a waiter that is interrupted holds nothing', async () => {
    const first = startSkein(['lock', 'e', ...at])
    await first.line(/^e\//)
    const second = startSkein(['lock', 'e', ...at])
    await untilTrue(
      'the second stands in line',
      async () => (await skein(['get', 'e/', '--prefix', '--count-only', ...at])).stdout.trim() === '2',
    )
    second.child.kill('SIGINT')
    assert.equal((await second.ended()).code, 1)
    assert.match(second.stderr(), /nothing is held/)
    first.child.kill('SIGINT')
    await first.ended()
  })

  test('elect --listen prints the leader', async () => {
    const ann = startSkein(['elect', 'x', 'ann', ...at])
    await ann.line(/^ann$/)
    const listening = startSkein(['elect', 'x', '--listen', '--wait', '1s', ...at])
    await listening.line(/^ann$/)
    const bob = startSkein(['elect', 'x', 'bob', ...at])
    ann.child.kill('SIGINT')
    assert.equal((await ann.ended()).code, 0)
    await bob.line(/^bob$/)
    await listening.line(/^bob$/)
    for (const one of [bob, listening]) {
      one.child.kill('SIGINT')
      assert.equal((await one.ended()).code, 0)
    }
    assert.match(listening.stderr(), /^warning: skein elect ignores --wait with --listen\n/)
    assert.equal((await skein(['elect', 'x', ...at])).code, 3)
  })
})
