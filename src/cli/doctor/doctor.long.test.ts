/** Runs `skein doctor` on real servers with real problems, and on the directories that they leave behind. */
import assert from 'node:assert/strict'
import { rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { freePortRange, skein, startCluster, startSkein, temporaryDirectory, untilTrue } from '../cli.testkit.ts'

type DoctorReport = {
  readonly healthy: boolean
  readonly servers: number
  readonly logs: readonly string[]
  readonly findings: readonly { code: string; severity: string; server?: string; evidence: string[]; fix: string }[]
}

async function doctor(args: readonly string[]): Promise<DoctorReport> {
  const { code, stdout, stderr } = await skein(['doctor', '--json', ...args])
  assert.ok(code === 0 || code === 1, `${code}: ${stderr}`)
  const told = JSON.parse(stdout) as DoctorReport
  assert.equal(code, told.healthy ? 0 : 1)
  return told
}

const codes = ({ findings }: DoctorReport): string[] =>
  findings.map(({ code, server }) => `${code} ${server ?? ''}`.trim())
/**
 * Findings that the tests ignore: a small, busy machine may cause them, and a new cluster whose servers connect late
 * may start below its highest feature level.
 */
const OFTEN_TRUE = /^(?:upgrade-unfinished|few-files|slow-disk|slow-loop|leader-changes|disk-nearly-full|few-inodes)\b/
const telling = (told: DoctorReport): string[] => codes(told).filter((code) => !OFTEN_TRUE.test(code))

describe('skein doctor', () => {
  test('diagnoses a cluster that is healthy, paused, without a quorum, or has a lost disk', async () => {
    const directory = temporaryDirectory()
    const data = join(directory.path, 'data')
    const cluster = await startCluster(['--servers', '3', '--port', String(await freePortRange(3)), '--data', data])
    try {
      // Retries, because a single run may hit a stalled server or an election.
      const finds = async (expected: readonly string[]): Promise<DoctorReport> => {
        let told: DoctorReport | undefined
        await untilTrue(`it finds ${expected.join()}`, async () => {
          told = await doctor([data])
          return telling(told).toSorted().join() === expected.join()
        })
        assert.ok(told)
        return told
      }
      const well = await finds([])
      assert.deepEqual([well.servers, well.logs.length], [3, 3])

      const follower = cluster.ready.servers.find(({ name }) => name !== cluster.ready.leader)?.name as string
      await skein(['pause', follower, '--data', data])
      await untilTrue('the paused one is told', async () =>
        telling(await doctor([data])).includes(`server-paused ${follower}`),
      )
      await skein(['resume', follower, '--data', data])

      for (const { name } of cluster.ready.servers.slice(0, 2)) await skein(['kill', name, '--data', data])
      await finds(['no-leader', 'server-down S1', 'server-down S2'])
      const { stdout, code } = await skein(['doctor', '--data', data])
      assert.equal(code, 1)
      assert.match(
        stdout,
        /error {2}S1 does not answer[^]*do: {3}Start it again: skein restart S1 --data[^]*\d+ findings in 3 servers/,
      )

      await skein(['restart', 'S1', '--data', data])
      rmSync(join(data, 'S2'), { recursive: true })
      await skein(['restart', 'S2', '--data', data])
      await untilTrue('the lost disk is found', async () =>
        codes(await doctor([data])).some((one) => one.startsWith('lost-disk')),
      )
    } finally {
      cluster.child.kill('SIGTERM')
      await cluster.ended()
      await directory.remove()
    }
  })

  test('reports mismatched cluster keys, and another cluster among the endpoints', async () => {
    const directory = temporaryDirectory()
    const first = await freePortRange(3)
    const address = (i: number): string => `127.0.0.1:${first + i}`
    const keys = ['a', 'b'].map((name) => join(directory.path, name))
    for (const key of keys) assert.equal((await skein(['keygen', key])).code, 0)
    const start = (i: number, cluster: string, key: string): ReturnType<typeof startSkein> =>
      startSkein([
        'server',
        '--name',
        `S${i + 1}`,
        '--data',
        join(directory.path, `S${i + 1}`),
        '--cluster',
        cluster,
        '--cluster-key-file',
        key,
      ])
    const pair = `S1=${address(0)},S2=${address(1)}`
    const servers = [
      start(0, pair, keys[0] as string),
      start(1, pair, keys[1] as string),
      start(2, `S3=${address(2)}`, keys[0] as string),
    ]
    try {
      for (const server of servers) await server.line(/^serving/)
      await untilTrue('the refusal is in the log', async () =>
        codes(await doctor([join(directory.path, 'S1')])).includes('authentication-failed S1'),
      )
      const mixed = await doctor(['--endpoints', [0, 1, 2].map(address).join(',')])
      assert.ok(codes(mixed).includes('cluster-mismatch'), codes(mixed).join())
      // The first list of members that arrives names either S3 alone, or S1 and S2, which have no leader. If no list
      // arrives in time on a busy machine, all three count as one cluster, in which S3 leads and the others do not
      // follow.
      const isSplit = codes(mixed).some((code) => /^(?:no-leader|cut-off)/.test(code))
      assert.ok(isSplit || mixed.servers === 1, codes(mixed).join())
    } finally {
      for (const server of servers) server.child.kill('SIGKILL')
      for (const server of servers) await server.ended()
      await directory.remove()
    }
  })

  test('a wrong cluster key is the first finding, also remotely, and clears once it is fixed', async () => {
    const directory = temporaryDirectory()
    const first = await freePortRange(3)
    const address = (i: number): string => `127.0.0.1:${first + i}`
    const [right, wrong] = ['right', 'wrong'].map((name) => join(directory.path, name)) as [string, string]
    for (const key of [right, wrong]) assert.equal((await skein(['keygen', key])).code, 0)
    const cluster = [0, 1, 2].map((i) => `S${i + 1}=${address(i)}`).join()
    const start = (i: number, key: string): ReturnType<typeof startSkein> =>
      startSkein([
        'server',
        '--name',
        `S${i + 1}`,
        '--data',
        join(directory.path, `S${i + 1}`),
        '--cluster',
        cluster,
        '--cluster-key-file',
        key,
      ])
    const servers = [start(0, right), start(1, right), start(2, wrong)]
    const endpoints = ['--endpoints', [0, 1, 2].map(address).join()]
    const ask = async (): Promise<string> => telling(await doctor(endpoints)).join()
    try {
      for (const server of servers) await server.line(/^serving/)
      // The first election needs every founder.
      await untilTrue('the key is named', async () => (await ask()) === 'authentication-failed S3,no-leader')
      const { stdout } = await skein(['doctor', ...endpoints])
      assert.match(stdout, /S3 has another cluster key than S1 and S2\./)
      servers[2]?.child.kill('SIGTERM')
      await servers[2]?.ended()
      servers[2] = start(2, right)
      await servers[2].line(/^serving/)
      await untilTrue('all is well', async () => (await ask()) === '')
      for (const i of [1, 2, 3]) assert.deepEqual(telling(await doctor([join(directory.path, `S${i}`)])), [])
    } finally {
      for (const server of servers) server.child.kill('SIGKILL')
      for (const server of servers) await server.ended()
      await directory.remove()
    }
  })

  test('finds a port conflict in a stopped server’s log', async () => {
    const directory = temporaryDirectory()
    const port = await freePortRange(1)
    const other = createServer()
    await new Promise<void>((listening) => other.listen(port, '127.0.0.1', listening))
    try {
      const key = join(directory.path, 'key')
      await skein(['keygen', key])
      const data = join(directory.path, 'S1')
      const { code } = await skein([
        'server',
        '--name',
        'S1',
        '--cluster',
        `S1=127.0.0.1:${port}`,
        '--cluster-key-file',
        key,
        '--data',
        data,
      ])
      assert.equal(code, 1)
      const told = await doctor([data])
      assert.deepEqual(telling(told), ['address-in-use S1'])
      assert.deepEqual([told.servers, told.logs], [0, [join(data, 'server.log')]])
    } finally {
      await new Promise((closed) => other.close(closed))
      await directory.remove()
    }
  })

  test('handles no reachable server, an empty directory and a missing directory', async () => {
    const directory = temporaryDirectory()
    const first = await freePortRange(3)
    const endpoints = [0, 1, 2].map((i) => `127.0.0.1:${first + i}`).join(',')
    const told = await doctor(['--endpoints', endpoints])
    assert.deepEqual([codes(told), told.servers], [['unreachable'], 0])
    assert.match((await skein(['doctor', '--endpoints', endpoints])).stdout, /\n1 finding\.\n$/)
    assert.equal((await skein(['doctor', directory.path])).code, 3)
    writeFileSync(join(directory.path, 'file'), '')
    assert.equal((await skein(['doctor', join(directory.path, 'file')])).code, 3)
    await directory.remove()
  })
})
