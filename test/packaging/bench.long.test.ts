/** Tests that a benchmark leaves no process or file behind after a timeout or a signal. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { runRow } from '../../bench/operations/run-row.ts'
import { startSkein, type Cluster } from '../../bench/cluster.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'

const needsLinux = { skip: process.platform !== 'linux' && 'it reads the proc file system' }
const BENCH = fileURLToPath(new URL('../../bench/main.js', import.meta.url))

function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}

/** Returns the processes that have `word` in their command line. */
function processesAbout(word: string): readonly string[] {
  return readdirSync('/proc').filter((name) => {
    if (!/^\d+$/.test(name) || Number(name) === process.pid) return false
    try {
      return readFileSync(`/proc/${name}/cmdline`, 'utf8').includes(word)
    } catch {
      return false
    }
  })
}

test('an aborted row stops its servers and cannot start new ones', needsLinux, async () => {
  let cluster: Cluster | undefined
  let pids: readonly number[] = []
  let goOn = (): void => undefined
  let late: Promise<PromiseSettledResult<unknown>[]> = Promise.resolve([])
  const told = await runRow(
    {
      name: 'endless',
      about: 'it never ends',
      limitSeconds: 0.1,
      hasPeer: false,
      async measure({ start }) {
        const started = await start(1)
        cluster = started
        pids = started.pids
        await new Promise<void>((resolve) => (goOn = resolve))
        late = Promise.allSettled([started.start(0), start(1)])
        return []
      },
    },
    async (count) => startSkein(count),
    true,
  )
  assert.equal(told, 'not within 0.1 s')
  // The timeout may hit before the server is healthy. The row still gets that server, which must be stopped too.
  await new Promise((resolve) => setImmediate(resolve))
  assert.equal(pids.length, 1)
  assert.deepEqual(pids.filter(isRunning), [])
  goOn()
  await new Promise((resolve) => setImmediate(resolve))
  assert.deepEqual(
    (await late).map(({ status }) => status),
    ['rejected', 'rejected'],
  )
  assert.deepEqual(cluster?.pids.filter(isRunning), [])
})

test('an aborted row also stops its embedded servers', async () => {
  const address = `127.0.0.1:${(await freePorts(1))[0]}`
  const isHealthy = (): Promise<boolean> =>
    fetch(`http://${address}/health`).then(
      ({ ok }) => ok,
      () => false,
    )
  let wasHealthy = false
  const told = await runRow(
    {
      name: 'endless',
      about: 'it never ends',
      limitSeconds: 60,
      hasPeer: false,
      async measure({ embed, directory }) {
        await embed({
          name: 'S1',
          thread: true,
          dataDirectory: join(directory, 'S1'),
          listen: address,
          cluster: [{ name: 'S1', address }],
          clusterKey: new Uint8Array(32).fill(1),
        })
        while (!(wasHealthy = await isHealthy())) await new Promise((resolve) => setTimeout(resolve, 5))
        // The unhandled rejection ends the row at once, as its time limit would.
        void Promise.reject(new Error('given up'))
        return new Promise(() => undefined)
      },
    },
    async (count) => startSkein(count),
    true,
  )
  assert.deepEqual([told, wasHealthy, await isHealthy()], ['Error: given up', true, false])
})

test('a benchmark killed by a signal cleans up its servers and files', needsLinux, async () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-bench-test-'))
  try {
    const bench = spawn(process.execPath, [BENCH, 'operations', 'idle', '--smoke'], {
      stdio: 'ignore',
      env: { ...process.env, TMPDIR: directory },
    })
    const ended = new Promise((resolve) => bench.once('exit', resolve))
    while (processesAbout(directory).length < 3) {
      assert.equal(bench.exitCode, null)
      await new Promise((resolve) => setTimeout(resolve, 5))
    }
    bench.kill('SIGTERM')
    assert.equal(await ended, 143)
    // Killed servers take a moment to exit.
    while (processesAbout(directory).length > 0) await new Promise((resolve) => setTimeout(resolve, 5))
    assert.deepEqual(readdirSync(directory), [])
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
})

test('--help and an unknown option start no benchmark', () => {
  const run = (...words: string[]) => spawnSync(process.execPath, [BENCH, ...words], { encoding: 'utf8' })
  assert.match(run('histogram', '--help').stdout, /^usage: npm run bench/)
  const { status, stdout, stderr } = run('histogram', '--smok')
  assert.deepEqual([status, stdout], [1, ''])
  assert.match(stderr, /unknown option --smok/)
})
