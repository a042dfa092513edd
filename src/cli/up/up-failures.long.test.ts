/**
 * Tests what goes wrong with a local cluster: killed supervisors, taken ports, lost and damaged disks. All servers
 * are real.
 */
import assert from 'node:assert/strict'
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import {
  freePortRange,
  isAlive,
  skein,
  startCluster,
  startSkein,
  statusOf,
  statusWith,
  temporaryDirectory,
  untilTrue,
  within,
} from '../cli.testkit.ts'

type Cluster = Awaited<ReturnType<typeof startCluster>>

describe('skein up when something is wrong', { concurrency: false }, () => {
  const temporary = temporaryDirectory()
  const data = join(temporary.path, 'data')
  const at = ['--data', data]
  let port = 0
  let cluster: Cluster
  /** The server that lost its disk. The rest are a bare quorum, so the tests must damage no other. */
  let lostItsDisk = ''
  const pids = (): number[] => [cluster.pid, ...cluster.ready.servers.map((server) => server.pid)]
  const allEnd = async (): Promise<void> => {
    await cluster.ended()
    await untilTrue('every process has ended', () => !pids().some((pid) => isAlive(pid, data)))
  }
  const follower = (): string =>
    cluster.ready.servers.find((server) => server.name !== cluster.ready.leader)?.name as string

  before(async () => {
    port = await freePortRange(3)
    cluster = await startCluster(['--servers', '3', '--port', String(port), ...at])
    assert.equal((await skein(['put', 'balance', '9', ...at])).code, 0)
  })
  after(async () => {
    for (const pid of pids()) if (isAlive(pid, data)) process.kill(pid, 'SIGKILL')
    await allEnd()
    await temporary.remove()
  })

  test('servers exit when their supervisor is killed, even paused ones, and the next start works', async () => {
    assert.equal((await skein(['pause', follower(), ...at])).code, 0)
    process.kill(cluster.pid, 'SIGKILL')
    await allEnd()
    cluster = await startCluster(at)
    assert.equal((await skein(['get', 'balance', '--value-only', ...at])).stdout, '9')
    process.kill(cluster.pid, 'SIGTERM')
    await allEnd()
    assert.equal((await cluster.ended()).code, 0)
  })

  test('a server that is killed before the welcome ends no other', async () => {
    const welcoming = startSkein(['up', '--welcome', ...at])
    await untilTrue('S2 is killed', async () => (await skein(['kill', 'S2', ...at])).code === 0)
    await welcoming.line(/^ready/)
    assert.equal((await skein(['get', 'balance', '--value-only', ...at])).stdout, '9')
    process.kill(welcoming.pid, 'SIGTERM')
    assert.equal((await welcoming.ended()).code, 0)
  })

  test('prints a line that starts with ready, and can be stopped during startup', async () => {
    const plain = startSkein(['up', ...at])
    const ready = await plain.line(/^ready/)
    assert.match(ready, /^ready: 3 servers that act as one, S\d leads; 127.0.0.1:/)
    plain.child.stdout?.destroy()
    process.kill(plain.pid, 'SIGTERM')
    assert.equal((await plain.ended()).code, 0)

    // A cluster that was ready before the signal came shows nothing, so another one is started then.
    let wasReady = true
    while (wasReady) {
      const early = startSkein(['up', ...at])
      await within(
        new Promise<void>((resolve) => early.child.stderr?.once('data', () => resolve())),
        () => 'it did not say that it starts',
      )
      process.kill(early.pid, 'SIGTERM')
      assert.equal((await early.ended()).code, 0)
      wasReady = /ready/.test(early.stdout())
    }
  })

  test('a port conflict names the server that needs the port', async () => {
    const blocker = createServer()
    await new Promise<void>((resolve) => void blocker.listen(port + 1, '127.0.0.1', resolve))
    const { code, stderr } = await skein(['up', ...at])
    await new Promise<void>((resolve) => void blocker.close(() => resolve()))
    assert.equal(code, 1)
    assert.match(stderr, new RegExp(`port ${port + 1}, which S2 needs, is taken by another program`))
  })

  test('status shows who was elected, and does not count a server that has lost its disk', async () => {
    cluster = await startCluster(at)
    const leader = cluster.ready.leader
    await skein(['kill', leader, ...at])
    const elected = statusOf(await statusWith(/^\{"leader":/, ['--json', ...at]))
    assert.notEqual(elected.leader, leader)
    rmSync(join(data, leader), { recursive: true })
    assert.equal((await skein(['restart', leader, ...at])).code, 0)
    const { code, stdout } = await statusWith(/2 of 3 servers take part, 2 are needed: no further server may fail/, at)
    assert.equal(code, 0)
    assert.match(stdout, new RegExp(`${leader} .* cut off +no leader known; see .*/${leader}/server.log`))
    const lost = await skein(['kill', 'leader', ...at])
    assert.equal(lost.code, 0)
    const left = await statusWith(
      /1 of 3 servers take part and 2 are needed: nothing can be written. Bring back 1 more/,
      at,
    )
    assert.equal(left.code, 4)
    process.kill(cluster.pid, 'SIGTERM')
    await allEnd()
    lostItsDisk = leader
  })

  test('a first start that fails leaves no directory behind', async () => {
    const blocker = createServer()
    await new Promise<void>((resolve) => void blocker.listen(port + 1, '127.0.0.1', resolve))
    const fresh = join(temporary.path, 'fresh')
    const { code } = await skein(['up', '--servers', '2', '--port', String(port), '--data', fresh])
    await new Promise<void>((resolve) => void blocker.close(() => resolve()))
    assert.equal(code, 1)
    assert.ok(!existsSync(fresh))
  })

  test('a server that cannot start reports why, and the quorum continues without it', async () => {
    const bad = lostItsDisk
    writeFileSync(join(data, bad, 'identity.json'), '{')
    cluster = await startCluster(at)
    assert.deepEqual(
      cluster.ready.servers.map(({ name }) => name),
      ['S1', 'S2', 'S3'].filter((name) => name !== bad),
    )
    const told = JSON.parse(await cluster.line(/"event":"server-not-started"/)) as Record<string, unknown>
    assert.deepEqual([told['server'], told['code']], [bad, 'identity-damaged'])
    assert.ok(String(told['message']).includes(`${bad}/identity.json is damaged: it is not JSON`))
    await statusWith(/2 of 3 servers are up, 2 are needed: no further/, at)
    assert.match((await skein(['restart', bad, ...at])).stderr, /is damaged/)
    process.kill(cluster.pid, 'SIGTERM')
    await allEnd()

    const people = startSkein(['up', ...at])
    assert.match(await people.line(/^ready/), /^ready: 2 of 3 servers that act as one, S\d leads; 127.0.0.1:/)
    process.kill(people.pid, 'SIGTERM')
    assert.equal((await people.ended()).code, 0)
    assert.match(
      people.stderr(),
      new RegExp(`WARNING: ${bad} did not start[^\\n]*is damaged[^\\n]*\\n.*\\n.*skein restart ${bad}`),
    )
  })

  test('without a majority up fails with the reason, and nothing is left running', async () => {
    for (const name of ['S1', 'S2', 'S3']) writeFileSync(join(data, name, 'identity.json'), '{')
    const { code, stdout, stderr } = await skein(['up', ...at])
    assert.equal(code, 1)
    assert.equal(stdout, '')
    assert.match(
      stderr,
      /S1 did not start: .*S1\/identity\.json is damaged.*; S2, S3 did not start either. 0 of 3 servers/,
    )
    for (let i = 0; i < 3; i++) {
      const free = await new Promise((resolve) => {
        const server = createServer().once('error', () => resolve(false))
        server.listen(port + i, '127.0.0.1', () => server.close(() => resolve(true)))
      })
      assert.ok(free, `port ${port + i} is still taken`)
    }
  })
})
