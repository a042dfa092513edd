/** Tests that the processes of `skein lock -- PROGRAM` do not outlive the lock. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { after, before, describe, test } from 'node:test'
import { startCluster, type TestCluster } from '../../../test/support/cluster.testkit.ts'
import { Skein, type Client } from '../../index.ts'
import { MAIN, startSkein, untilTrue, type Running } from '../cli.testkit.ts'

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
