/** Tests that the processes of `skein lock -- PROGRAM` do not outlive the lock. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { after, before, describe, test } from 'node:test'
import { startCluster, type TestCluster } from '../../../test/support/cluster.testkit.ts'
import { Skein, type Client } from '../../index.ts'
import { MAIN, skein, startSkein, untilTrue, type Running } from '../cli.testkit.ts'

function isRunning(pid: number): boolean {
  try {
    return !readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z ')
  } catch {
    return false
  }
}

/** Prints the ids of the shell, a child, an orphan in its own session, and a child without an environment. */
const TREE = `sleep 100 & child=$!
orphan=$(setsid sleep 100 >/dev/null & echo $!)
env -i sleep 100 &
echo pids $$ $child $orphan $!; wait`

describe('the program of skein lock', { skip: !existsSync('/proc/self') }, () => {
  let cluster: TestCluster
  let client: Client
  before(async () => {
    cluster = await startCluster(1)
    client = Skein.connect({ endpoints: cluster.endpoints })
  })
  after(async () => {
    client?.close()
    await cluster?.close()
  })
  const lockWords = (name: string): string[] => ['lock', name, '--endpoints', cluster.endpoints.join(), '--']
  const start = async (name: string, script: string): Promise<{ holder: Running; pids: readonly number[] }> => {
    const holder = startSkein([...lockWords(name), 'sh', '-c', script])
    const pids = (await holder.line(/^pids /)).split(' ').slice(1).map(Number)
    return { holder, pids }
  }

  for (const signal of ['SIGTERM', 'SIGKILL'] as const)
    test(`ends with its whole tree after ${signal} to skein lock, and no other program does`, async () => {
      const bystander = await start('bystander', TREE)
      const { holder, pids } = await start(signal, TREE)
      assert.equal(pids.filter(isRunning).length, 4)
      holder.child.kill(signal)
      if (signal === 'SIGKILL') await untilTrue('the watchdog ends the tree', async () => !pids.some(isRunning))
      else await client.lock(signal)
      assert.deepEqual(pids.filter(isRunning), [])
      assert.ok(bystander.pids.every(isRunning))
      bystander.holder.child.kill('SIGTERM')
      await Promise.all([holder.ended(), bystander.holder.ended()])
    })

  test('is killed if the lock is lost and it ignores SIGTERM', async () => {
    const { holder, pids } = await start('lost', `trap '' TERM; ${TREE}`)
    await client.revokeLease((await client.range({ prefix: 'lost/' })).kvs[0]?.lease ?? 0n)
    assert.equal((await holder.ended()).code, 1)
    assert.deepEqual(pids.filter(isRunning), [])
  })

  test('ends when the lease of a paused skein lock expires', async (t) => {
    const holder = startSkein([
      ...lockWords('paused').toSpliced(2, 0, '--ttl', '6'),
      'sh',
      '-c',
      'sleep 1000 & echo pid $!; read go; kill -STOP $PPID; wait',
    ])
    t.after(() => holder.child.kill('SIGCONT'))
    const pid = Number((await holder.line(/^pid /)).slice(4))
    assert.equal(await client.tryLock('paused'), undefined)
    holder.child.stdin?.write('go\n')
    await untilTrue('the watchdog ends the tree', () => !isRunning(pid))
    holder.child.kill('SIGCONT')
    assert.notEqual((await holder.ended()).code, 0)
  })

  test('cleans up under the lock', async () => {
    const { holder } = await start(
      'cleans',
      `trap 'echo cleaning; head -n 1; exit 5' TERM; echo pids $$; while :; do sleep 1; done`,
    )
    holder.child.kill('SIGTERM')
    await holder.line(/^cleaning/)
    assert.equal(await client.tryLock('cleans'), undefined)
    holder.child.stdin?.write('cleaned\n')
    assert.equal((await holder.ended()).code, 5)
  })

  for (const [last, survives] of [
    ['exit 3', true],
    ['kill -KILL $$', false],
  ] as const)
    test(`${survives ? 'keeps' : 'loses'} its background processes after ${last}`, async () => {
      const { holder, pids } = await start('background', `sleep 100 >/dev/null 2>&1 & echo pids $!; ${last}`)
      await holder.ended()
      const running = pids.filter(isRunning)
      for (const pid of running) process.kill(pid)
      assert.deepEqual(running, survives ? pids : [])
    })

  test('lets a descendant finish its handling of Ctrl-C', async () => {
    const inner = 'trap "sleep 0.3; echo cleaned; exit" INT; echo runs; while :; do sleep 0.1; done'
    const holder = startSkein([...lockWords('ctrl-c'), 'sh', '-c', `sh -c '${inner}'; true`], { detached: true })
    await holder.line(/^runs/)
    process.kill(-holder.pid, 'SIGINT')
    await holder.ended()
    assert.match(holder.stdout(), /cleaned/)
  })

  /** Prints the signals that it gets, and exits with 5 at the next line of input. */
  const LOGS_SIGNALS = `for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => console.log(signal))
    process.stdin.on('data', () => setTimeout(() => process.exit(5), 100))
    console.log('runs')`
  const startLogging = async (name: string): Promise<Running> => {
    const holder = startSkein([...lockWords(name), process.execPath, '-e', LOGS_SIGNALS], { detached: true })
    await holder.line(/^runs/)
    return holder
  }

  for (const signal of ['SIGINT', 'SIGHUP', 'SIGTERM'] as const)
    test(`gets a ${signal} to the process group once, and keeps the lock`, async () => {
      const holder = await startLogging('group')
      process.kill(-holder.pid, signal)
      await holder.line(/^SIG/)
      assert.equal(await client.tryLock('group'), undefined)
      holder.child.stdin?.write('exit\n')
      assert.deepEqual([(await holder.ended()).code, holder.stdout()], [5, `runs\n${signal}\n`])
    })

  test('gets SIGTERM for a signal to skein lock alone, also after it has survived Ctrl-C', async () => {
    const [alone, survivor] = await Promise.all([startLogging('alone'), startLogging('survivor')])
    alone.child.kill('SIGINT')
    process.kill(-survivor.pid, 'SIGINT')
    await survivor.line(/^SIGINT/)
    survivor.child.kill('SIGTERM')
    for (const holder of [alone, survivor]) {
      await holder.line(/^SIGTERM/)
      holder.child.stdin?.write('exit\n')
      assert.equal((await holder.ended()).code, 5)
    }
  })

  test('survives a hangup under nohup, with its environment', async () => {
    const options = { detached: true, env: { _: '/usr/bin/nohup', 'app.mode': 'night' } }
    const holder = startSkein([...lockWords('nohup'), 'sh', '-c', 'echo runs; read line; exit 5'], options)
    await holder.line(/^runs/)
    process.kill(-holder.pid, 'SIGHUP')
    holder.child.stdin?.write('exit\n')
    assert.equal((await holder.ended()).code, 5)
    assert.equal((await skein([...lockWords('nohup'), 'printenv', 'app.mode'], options)).stdout, 'night\n')
    assert.match((await skein([...lockWords('nohup'), 'no-such-program'], options)).stderr, /there is no such program/)
  })

  const withoutKill = ['--bounding-set', '-kill', '--inh-caps', '-kill']
  const asNobody = ['setpriv', '--reuid', '65534', '--regid', '65534', '--clear-groups']
  const mayChangeUser = spawnSync('setpriv', [...withoutKill, ...asNobody, 'true']).status === 0
  const skip = mayChangeUser || process.env['CI'] === 'true' ? false : 'it takes root and the program setpriv'
  test('is named at once if the lock is lost and it belongs to another user', { skip }, async (t) => {
    const program = [...asNobody, 'sh', '-c', 'echo pid $$ >&2; read line']
    const holder = spawn('setpriv', [...withoutKill, process.execPath, MAIN, ...lockWords('sudo'), ...program])
    t.after(() => holder.stdin.end())
    let printed = ''
    holder.stderr.on('data', (data: Buffer) => (printed += data.toString()))
    await untilTrue('the program runs', () => /pid \d+\n/.test(printed))
    await client.revokeLease((await client.range({ prefix: 'sudo/' })).kvs[0]?.lease ?? 0n)
    await untilTrue('the program is named', () => printed.includes('another user'))
    assert.match(printed, /^pid (\d+)\nskein: the lock is lost.*\nskein: process \1 cannot be ended/)
    holder.stdin.end()
    assert.deepEqual(await once(holder, 'close'), [1, null])
  })

  test('can prompt on the terminal, and ends with Ctrl-C', async () => {
    const script = 'read word </dev/tty; nohup sleep 100 >/dev/null 2>&1 & echo got $word $! .; wait'
    const command = [process.execPath, MAIN, ...lockWords('terminal'), 'sh', '-c', script]
    const terminal = spawn('script', ['-qec', `exec '${command.join("' '")}'`, '/dev/null'])
    let printed = ''
    terminal.stdout.on('data', (data: Buffer) => (printed += data.toString()))
    terminal.stdin.write('yes\n')
    await untilTrue('the prompt is answered', async () => /got yes \d+ /.test(printed))
    terminal.stdin.write('\u0003')
    await once(terminal, 'close')
    assert.equal(isRunning(Number(/got yes (\d+)/.exec(printed)?.[1])), false)
    assert.notEqual(await client.tryLock('terminal'), undefined)
  })
})
