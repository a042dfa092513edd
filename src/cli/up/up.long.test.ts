/** Tests `skein up` with real processes. The clusters start one after another, on the same data. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { EMPTY, text } from '../../platform/base/index.ts'
import type { ReadyEvent } from '../cli.testkit.ts'
import {
  freePortRange,
  isAlive,
  MAIN,
  skein,
  startCluster,
  statusOf,
  statusWith,
  temporaryDirectory,
  untilTrue,
} from '../cli.testkit.ts'

type Cluster = Awaited<ReturnType<typeof startCluster>>

describe('skein up', { concurrency: false }, () => {
  const temporary = temporaryDirectory()
  // The path is longer than that of a Unix socket may be.
  const data = join(temporary.path, 'd'.repeat(60), 'd'.repeat(60))
  const at = ['--data', data]
  let port = 0
  let cluster: Cluster
  const pidOf = (name: string): number => cluster.ready.servers.find((server) => server.name === name)?.pid as number
  const pids = (): number[] => [cluster.pid, ...cluster.ready.servers.map((server) => server.pid)]
  const allEnd = async (): Promise<void> => {
    await cluster.ended()
    await untilTrue('every process has ended', () => !pids().some((pid) => isAlive(pid, data)))
  }
  const follower = (): string =>
    cluster.ready.servers.find((server) => server.name !== cluster.ready.leader)?.name as string

  before(async () => {
    port = await freePortRange(5)
    cluster = await startCluster(['--servers', '3', '--port', String(port), ...at, '--welcome'])
  })
  after(async () => {
    for (const pid of pids()) if (isAlive(pid, data)) process.kill(pid, 'SIGKILL')
    await allEnd()
    await temporary.remove()
  })

  test('is ready with a value on every server’s disk, on consecutive ports', () => {
    const { ready } = cluster
    assert.deepEqual(
      ready.servers.map(({ name, address }) => `${name} ${address}`),
      [0, 1, 2].map((i) => `S${i + 1} 127.0.0.1:${port + i}`),
    )
    const { tookMs, ...proof } = ready.proof ?? {}
    assert.equal(typeof tookMs, 'number')
    assert.equal(proof['key'], 'User_Balance')
    assert.equal(proof['saved'], true)
    assert.deepEqual([proof['agreedBy'], proof['servers'], proof['quorum']], [3, 3, 2])
    assert.notEqual(proof['through'], proof['readThrough'])
  })

  test('the cluster key and the control socket have mode 0600', () => {
    for (const [file, mode] of [
      ['cluster-key', 0o600],
      ['control.sock', 0o600],
      ['cluster.json', 0o600],
      ['S1/server.log', 0o600],
      ['S1', 0o700],
    ] as const) {
      assert.equal(statSync(join(data, file)).mode & 0o777, mode, file)
    }
    assert.ok(statSync(join(data, 'control.sock')).isSocket())
  })

  test('put, get, del and txn work, and get reports a missing key', async () => {
    const put = await skein(['put', 'balance', '-5', ...at])
    assert.match(put.stdout, /^OK at revision \d+\n$/)
    assert.deepEqual(await skein(['get', 'balance', ...at]), { code: 0, stdout: 'balance\n-5\n', stderr: '' })
    const fromInput = await skein(['put', 'letter', ...at], { input: 'two\nlines' })
    assert.equal(fromInput.code, 0)
    assert.equal((await skein(['get', 'letter', '--value-only', ...at])).stdout, 'two\nlines')
    const txn = await skein(['txn', ...at], { input: 'value("balance") = "-5"\n\nput balance 7\n\nget balance\n' })
    assert.equal(txn.stdout, 'SUCCESS\n\nOK\n')
    const { stdout } = await skein(['get', 'balance', '--json', ...at])
    assert.equal((JSON.parse(stdout) as { kvs: { value: string }[] }).kvs[0]?.value, '7')
    await skein(['put', 'FF00', '--hex', ...at], { input: 'x' })
    const { kvs } = JSON.parse((await skein(['get', 'ff', '--hex', '--prefix', '--json', ...at])).stdout) as {
      kvs: Record<string, string>[]
    }
    assert.equal(kvs[0]?.['keyHex'], 'ff00')
    assert.equal((await skein(['del', 'ff00', '--hex', ...at])).stdout, '1\n')
    assert.match((await skein(['txn', ...at], { input: '\n' })).stderr, /from standard input, which is empty/)
    assert.equal((await skein(['del', 'letter', ...at])).stdout, '1\n')
    const nothing = await skein(['get', 'letter', ...at])
    assert.deepEqual(nothing, { code: 2, stdout: '', stderr: 'skein: there is no key "letter"\n' })
  })

  test('binary values round-trip unchanged', () => {
    const bytes = Uint8Array.from({ length: 256 }, (_, i) => i)
    const run = (words: string[], input = EMPTY): Uint8Array =>
      execFileSync(process.execPath, [MAIN, ...words, ...at], { input })
    run(['put', 'photo'], bytes)
    assert.deepEqual(Uint8Array.from(run(['get', 'photo', '--value-only'])), bytes)
    assert.equal(text(run(['get', 'phot', '--prefix', '--keys-only'])), 'photo\n')
    assert.equal(text(run(['del', 'photo'])), '1\n')
  })

  test('status prints a table, or an object with --json', async () => {
    const people = await statusWith(/leads\. 3 of 3 servers are up/, at)
    assert.equal(people.code, 0)
    const lines = people.stdout.trimEnd().split('\n')
    assert.match(lines[0] ?? '', /^SERVER +ADDRESS +ROLE +TERM/)
    assert.equal(lines.filter((line) => / leader /.test(line)).length, 1)
    assert.equal(lines.filter((line) => / follower /.test(line)).length, 2)
    // Another server may lead by now.
    const leader = lines.find((line) => / leader /.test(line))?.split(' ')[0]
    assert.equal(lines.at(-1), `${leader} leads. 3 of 3 servers are up, 2 are needed: one more may fail.`)
    assert.ok(!people.stdout.includes('\u001B'))
    const programs = statusOf(await statusWith(/"up":3,/, ['--json', ...at]))
    assert.equal(programs.leader, programs.members.find((member) => member.leader)?.name)
    assert.ok(
      programs.members.every((member) => member.up && member.process === 'up' && (member.durableIndex ?? 0) > 0),
    )
  })

  test('a second cluster on the same directory or ports is rejected with a hint', async () => {
    const same = await skein(['up', ...at])
    assert.equal(same.code, 1)
    assert.match(
      same.stderr,
      new RegExp(`is already running, at 127.0.0.1:${port} to ${port + 2}\n  See it with: skein status`),
    )
    const ports = await skein(['up', '--servers', '3', '--port', String(port + 2), '--data', join(temporary.path, 'x')])
    assert.equal(ports.code, 1)
    assert.match(ports.stderr, new RegExp(`port ${port + 2}, which S1 needs, is taken.*\n.*skein up --port \\d+`))
  })

  test('a stopped cluster is not confused with another on its ports', async () => {
    const other = join(temporary.path, 'on-same-ports')
    const file = join(other, 'cluster.json')
    mkdirSync(other)
    writeFileSync(file, JSON.stringify({ format: 1, servers: 3, port, token: 'another' }))
    for (const words of [['put', 'balance', '0'], ['get', 'balance'], ['status'], ['bench', '--requests', '1']]) {
      const ran = await skein([...words, '--data', other])
      assert.equal(ran.code, 1, ran.stdout)
      assert.match(ran.stderr, /the cluster of .* is not running, but another one answers at .*\n {2}Start it on other/)
    }
    // With a copy of its `cluster.json`, the cluster is recognised, although no supervisor runs this directory.
    writeFileSync(file, readFileSync(join(data, 'cluster.json')))
    assert.equal((await skein(['status', '--data', other])).code, 0)
  })

  test('a killed server stays down while the others continue, until restart', async () => {
    const name = follower()
    const killed = await skein(['kill', name.toLowerCase(), ...at])
    assert.match(killed.stdout, new RegExp(`^${name} was killed. Bring it back with: skein restart ${name}`))
    assert.ok(!isAlive(pidOf(name), data))
    assert.equal((await skein(['put', 'balance', '8', ...at])).code, 0)
    const status = await statusWith(/2 of 3 servers are up, 2 are needed: no further server may fail/, at)
    assert.match(status.stdout, new RegExp(`${name} .* down +bring it back: skein restart ${name}`))
    const again = await skein(['kill', name, ...at])
    assert.equal(again.code, 1)
    assert.match(again.stderr, new RegExp(`${name} is not running\n  Start it with: skein restart ${name}`))
    const back = await skein(['restart', name, '--json', ...at])
    assert.equal(back.code, 0)
    const { pid, state } = JSON.parse(back.stdout) as { pid: number; state: string }
    assert.equal(state, 'up')
    assert.ok(isAlive(pid, data))
    const { servers } = cluster.ready
    const ready: ReadyEvent = {
      ...cluster.ready,
      servers: servers.map((server) => (server.name === name ? { ...server, pid } : server)),
    }
    cluster = { ...cluster, ready }
    const address = servers.find((server) => server.name === name)?.address as string
    assert.equal((await skein(['get', 'balance', '--value-only', '--endpoints', address])).stdout, '8')
  })

  test('a paused server delays no request, shows in status, and resumes', async () => {
    const name = follower()
    assert.equal((await skein(['pause', name, ...at])).code, 0)
    assert.equal((await skein(['put', 'balance', '9', ...at])).code, 0)
    const status = await skein(['status', ...at])
    assert.match(status.stdout, new RegExp(`${name} .* paused +resume it: skein resume ${name}`))
    assert.match((await skein(['pause', name, ...at])).stderr, /is already paused/)
    assert.equal((await skein(['resume', name, ...at])).code, 0)
    assert.match((await skein(['resume', name, ...at])).stderr, /is not paused/)
    const address = cluster.ready.servers.find((server) => server.name === name)?.address as string
    assert.equal((await skein(['get', 'balance', '--value-only', '--endpoints', address])).stdout, '9')
  })

  test('an unknown server name is rejected with the list of servers', async () => {
    const { code, stderr } = await skein(['kill', 'S9', ...at])
    assert.equal(code, 1)
    assert.match(stderr, /there is no server "S9"\n {2}Name one of S1, S2, S3/)
  })

  test('SIGTERM to one server stops the cluster, and up names that server', async () => {
    const name = follower()
    process.kill(pidOf(name), 'SIGTERM')
    await allEnd()
    assert.match(cluster.stderr(), new RegExp(`stopping \\(${name} received a stop signal`))
    assert.equal((await cluster.ended()).code, 0)
  })

  test('a --servers value that differs from the directory’s is rejected', async () => {
    const { code, stderr } = await skein(['up', '--servers', '5', ...at])
    assert.equal(code, 1)
    assert.match(stderr, /holds a cluster of 3 servers, not of 5\n {2}Leave out --servers, or choose another directory/)
  })

  test('a directory with something else in it is left alone', async () => {
    const other = join(temporary.path, 'other')
    mkdirSync(other)
    writeFileSync(join(other, 'holiday.jpg'), '')
    const { code, stderr } = await skein(['up', '--data', other])
    assert.equal(code, 1)
    assert.match(stderr, /is not empty, and has no cluster: it has holiday.jpg\n {2}Choose a new directory with --data/)
  })

  test('commands for a cluster that does not run say how to start it', async () => {
    const kill = await skein(['kill', 'S1', ...at])
    assert.equal(kill.code, 4)
    assert.match(kill.stderr, /no cluster runs on .*\n {2}Start one with: skein up --data /)
    for (const words of [['get', 'balance'], ['bench']]) {
      const ran = await skein([...words, ...at])
      assert.equal(ran.code, 4)
      assert.match(
        ran.stderr,
        new RegExp(
          `no server answers at any of 127.0.0.1:${port} to ${port + 2}: is it running\\?\n  Start one with: skein up --data `,
        ),
      )
    }
    const status = await skein(['status', ...at])
    assert.equal(status.code, 4)
    assert.match(status.stdout, /No server answers. Start one with: skein up/)
  })

  test('a second start reuses ports and data, and an external SIGKILL is reported without a restart', async () => {
    cluster = await startCluster([...at, '--welcome'], { detached: true })
    assert.deepEqual(
      cluster.ready.servers.map((server) => server.address),
      [0, 1, 2].map((i) => `127.0.0.1:${port + i}`),
    )
    assert.equal(cluster.ready.proof?.['saved'], false)
    assert.equal(cluster.ready.proof?.['value'], '100')
    assert.equal((await skein(['get', 'balance', '--value-only', ...at])).stdout, '9')
    const name = follower()
    process.kill(pidOf(name), 'SIGKILL')
    const down = JSON.parse(await cluster.line(/"event":"server-down"/)) as Record<string, unknown>
    assert.deepEqual([down['server'], down['how']], [name, 'it was terminated by SIGKILL'])
    const { members } = statusOf(await skein(['status', '--json', ...at]))
    assert.equal(members.find((member) => member.name === name)?.process, 'down')
  })

  test('the supervisor survives the loss of all servers, and restart brings them back', async () => {
    const names = cluster.ready.servers.map((server) => server.name)
    // One of the servers is already down, so killing it again is refused, which does not matter.
    for (const name of names) await skein(['kill', name, ...at])
    // The hint must not be to run `skein up`, because that would be refused while this one runs.
    for (const words of [['get', 'balance'], ['status']]) {
      const ran = await skein([...words, ...at])
      assert.match(ran.stderr + ran.stdout, /Bring them back with: skein restart S1 S2 S3 --data/)
    }
    const restarted = await skein(['restart', ...names, ...at])
    assert.equal(restarted.code, 0, restarted.stderr)
    assert.equal((await skein(['get', 'balance', '--value-only', ...at])).stdout, '9')
  })

  test('Ctrl-C to the whole process group stops everything', async () => {
    process.kill(-cluster.pid, 'SIGINT')
    await allEnd()
    assert.equal((await cluster.ended()).code, 0)
  })
})
