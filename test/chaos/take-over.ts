/**
 * `npm run chaos:migration -- --minutes 10 --writes 500` is a chaos test of live migration from a loaded etcd. It kills
 * `skein follow`, `skein follow finish`, its guard process, etcd and the new servers at random times.
 *
 * After each attempt, exactly one side must be serving: either etcd accepts writes, or the new cluster has every
 * acknowledged write. Exits with 1 on any violation.
 */
import assert from 'node:assert/strict'
import { execFile, spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs, promisify } from 'node:util'
import { withWorld } from '../../src/cli/client-session.ts'
import { checkLoad, type Load, startLoad } from '../../src/cli/follow/load.testkit.ts'
import { retry } from '../../src/ops/follow/phases.ts'
import type { Client } from '../../src/client/index.ts'
import { type Draws, drawsOf } from '../../src/lab/index.ts'
import { type EtcdCluster, startEtcd } from '../compatibility/etcd/etcd.testkit.ts'
import { pause, type ServerProcesses, serverProcesses } from '../support/processes.testkit.ts'

const CLI = fileURLToPath(new URL('../../src/cli/main.js', import.meta.url))
const TIMEOUT_MS = 120_000
const PROBE_MS = 5_000
/** The approximate duration of `follow finish`, including process startup. */
const FINISH_MS = 3_000
const KINDS = ['finish', 'guard', 'etcd', 'server'] as const
type Victim = (typeof KINDS)[number]

export type TakeOverOptions = {
  readonly seed: number
  readonly perSecond: number
  readonly servers: number
  /** The processes to kill in this attempt. An empty list makes it the last attempt. */
  readonly victims: (attempt: number) => readonly Victim[]
}

export type TakeOverReport = {
  readonly attempts: number
  readonly opened: number
  readonly writes: number
  /** etcd's write downtime in the attempt without kills. */
  readonly pauseMs: number
}

type Told = (line: string) => void
type Setup = { readonly etcd: EtcdCluster; readonly servers: ServerProcesses; readonly client: Client }

/** Spawns the CLI with stderr inherited, which may be the only trace of why a takeover failed. */
const command = (...words: readonly string[]): ChildProcess =>
  spawn(process.execPath, [CLI, ...words], { stdio: ['ignore', 'pipe', 'inherit'] })

async function end(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const exit = once(child, 'exit')
  child.kill('SIGKILL')
  await exit
}

/** Restores a new cluster from an etcd snapshot with `--follow`, and starts it. */
export async function makeCluster(etcd: EtcdCluster, count: number): Promise<ServerProcesses> {
  const servers = await serverProcesses(count, ['--election-timeout', '2000ms'])
  const file = join(servers.directory, 'snapshot.db')
  const run = promisify(execFile)
  const env = { ...process.env, ETCDCTL_API: '3' }
  await run('etcdctl', [`--endpoints=${etcd.endpoints[0]}`, 'snapshot', 'save', file], { env })
  const cluster = servers.endpoints.map((endpoint, i) => `S${i + 1}=${endpoint}`).join(',')
  for (const [i] of servers.endpoints.entries()) {
    const where = ['--data', join(servers.directory, `S${i + 1}`), '--name', `S${i + 1}`, '--cluster', cluster]
    await run(process.execPath, [CLI, 'restore', file, ...where, '--follow'])
    servers.start(i)
  }
  return servers
}

/** Runs `skein follow` until `ms` after its first progress report. It also cleans up after a killed `finish`. */
async function followFor({ etcd, servers }: Setup, ms: number): Promise<void> {
  const follower = command('follow', 'run', etcd.endpoints.join(), '--endpoints', servers.endpoints.join())
  const late = setTimeout(() => follower.kill('SIGKILL'), TIMEOUT_MS)
  await Promise.race([once(follower.stdout as NodeJS.ReadableStream, 'data'), once(follower, 'exit')])
  clearTimeout(late)
  await pause(ms)
  await end(follower)
}

/** The pids of a process's children. */
const childrenOf = (pid: number): readonly number[] =>
  readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ').filter(Boolean).map(Number)

/** Runs `skein follow finish` and kills the victims at a random time. Returns the command's output. */
async function finish(
  { etcd, servers }: Setup,
  victims: readonly Victim[],
  draws: Draws,
  item: number,
): Promise<string> {
  const words = ['--stop-writes', '--yes', '--endpoints', servers.endpoints.join()]
  const child = command('follow', 'finish', etcd.endpoints.join(), ...words)
  const exit = once(child, 'close')
  let printed = ''
  child.stdout?.setEncoding('utf8').on('data', (text: string) => (printed += text))
  if (victims.length > 0) await Promise.race([exit, pause(draws.fraction(item) * FINISH_MS)])
  const guards = child.exitCode === null && child.pid !== undefined ? childrenOf(child.pid) : []
  const kill: Readonly<Record<Victim, () => Promise<void>>> = {
    finish: () => end(child),
    async guard() {
      for (const pid of guards) process.kill(pid, 'SIGKILL')
    },
    async etcd() {
      await etcd.kill(0)
      // Not awaited: etcd never reports healthy while an alarm is raised.
      etcd.start(0).catch(() => undefined)
    },
    async server() {
      const at = draws.integer(item + 1, servers.endpoints.length)
      await servers.kill(at)
      servers.start(at)
    },
  }
  await Promise.all(victims.map((victim) => kill[victim]()))
  await exit
  return printed
}

const succeeds = async (call: Promise<unknown>): Promise<boolean> =>
  call.then(
    () => true,
    () => false,
  )

/** Returns whether the new cluster is open. Throws if both sides or neither accept writes, or if data is lost. */
async function checkOutcome({ client }: Setup, etcd: Client, load: Load): Promise<boolean> {
  const { phase } = await client.maintenance.follow({ type: 'look' })
  const takesWrites = await succeeds(etcd.put('probe', 'x', { timeoutMs: PROBE_MS }))
  const isOpen = await succeeds(client.range({ key: 'probe' }, { timeoutMs: PROBE_MS }))
  assert.equal(isOpen, !takesWrites, `the cluster is ${phase} and ${isOpen ? 'answers' : 'refuses'} clients`)
  if (!isOpen) return false
  const [ours, theirs] = await Promise.all([client, etcd].map(async (side) => (await side.range({ prefix: '' })).kvs))
  assert.deepEqual(ours, theirs)
  await checkLoad(client, load.written)
  await client.put('probe', 'y')
  return true
}

export async function takeOverAgain(options: TakeOverOptions, log: Told): Promise<TakeOverReport> {
  const draws = drawsOf(options.seed, 'take-over', 'moments')
  const etcd = await startEtcd(1)
  let attempts = 0
  let opened = 0
  let pauseMs = Number.NaN
  try {
    return await withWorld(async (connect) => {
      const old = connect({ endpoints: etcd.endpoints, timeoutMs: TIMEOUT_MS })
      const load = startLoad(old, options.perSecond)
      for (let isLast = false; !isLast;) {
        const servers = await makeCluster(etcd, options.servers)
        const client = connect({ endpoints: servers.endpoints, timeoutMs: TIMEOUT_MS })
        const setup = { etcd, servers, client }
        for (let isOpen = false; !isOpen;) {
          const item = attempts * 10
          const victims = options.victims(attempts++)
          isLast = victims.length === 0
          await followFor(setup, draws.fraction(item) * 1_000)
          const printed = await finish(setup, victims, draws, item + 1)
          // Wait for killed servers to restart. The next `skein follow` completes the cleanup.
          await retry({ pause }, async () => client.maintenance.follow({ type: 'look' }))
          if (victims.length > 0) await followFor(setup, 0)
          isOpen = await checkOutcome(setup, old, load)
          log(`${victims.join(' and ') || 'nobody'} killed: ${isOpen ? 'taken over' : 'the etcd goes on'}`)
          pauseMs = Number(/no writes for (\d+) ms/.exec(printed)?.[1])
          assert.ok(isOpen || !isLast, 'nobody was killed, and the cluster did not open')
        }
        opened++
        client.close()
        await servers.close()
        await old.maintenance.disarm(await old.maintenance.alarms())
      }
      await load.end()
      return { attempts, opened, writes: load.written.reduce((sum, count) => sum + count, 0), pauseMs }
    })
  } finally {
    await etcd.close()
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const number = (value: string): { type: 'string'; default: string } => ({ type: 'string', default: value })
  const { values } = parseArgs({
    options: { minutes: number('10'), writes: number('500'), servers: number('3'), seed: number('1') },
  })
  const endMs = performance.now() + Number(values.minutes) * 60_000
  const draws = drawsOf(Number(values.seed), 'take-over', 'victims')
  const report = await takeOverAgain(
    {
      seed: Number(values.seed),
      perSecond: Number(values.writes),
      servers: Number(values.servers),
      victims(attempt) {
        if (performance.now() > endMs) return []
        const first = draws.integer(attempt * 10, KINDS.length)
        return KINDS.filter((_, i) => i === first || draws.fraction(attempt * 10 + i + 1) < 0.25)
      },
    },
    (line) => console.error(line),
  )
  console.log(
    `${report.attempts} attempts, ${report.opened} etcds taken over, ${report.writes} writes, none lost; at the end nobody could write for ${report.pauseMs} ms`,
  )
}
