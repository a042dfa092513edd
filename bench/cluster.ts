/** Runs Skein and Debian's etcd as clusters of real processes for the benchmarks. */
import type { ChildProcess } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { killProcess, makeDirectory, removeDirectory, run, startProcess } from './cleanup.ts'
import { spentMs } from './cpu-usage.ts'
import { freePorts } from '../src/platform/world/node/index.ts'

export type Cluster = {
  readonly name: string
  readonly endpoints: readonly string[]
  readonly pids: readonly number[]
  /** The data directory of all servers. */
  readonly directory: string
  /** Sends SIGKILL and waits for the process to exit. */
  kill(index: number): Promise<void>
  /** Restarts the server with its data and waits until it is healthy. */
  start(index: number): Promise<void>
  /** Saves a snapshot of one server to a file, with the system's own command. */
  saveSnapshot(index: number, file: string): Promise<void>
  stop(): Promise<void>
}

/** The path of this build's CLI. */
export const SKEIN: string = fileURLToPath(new URL('../src/cli/main.js', import.meta.url))

/** The total CPU time of the cluster's processes so far. */
export function cpuMs(cluster: Pick<Cluster, 'pids'>): number {
  return cluster.pids.reduce((sum, pid) => sum + spentMs(pid), 0)
}

/** `cli` is the CLI of the version to run, by default this one. `more` are extra server flags. */
export async function startSkein(count: number, cli: string = SKEIN, more: readonly string[] = []): Promise<Cluster> {
  const directory = makeDirectory('skein-bench-')
  const keyFile = join(directory, 'cluster-key')
  writeFileSync(keyFile, `${randomBytes(32).toString('hex')}\n`, { mode: 0o600 })
  const chosen = await freePorts(count)
  const cluster = chosen.map((port, i) => `S${i + 1}=127.0.0.1:${port}`).join(',')
  const start = (i: number): ChildProcess =>
    startProcess(
      process.execPath,
      [
        cli,
        'server',
        '--name',
        `S${i + 1}`,
        '--data',
        join(directory, `S${i + 1}`),
        '--listen',
        `127.0.0.1:${chosen[i]}`,
        '--cluster',
        cluster,
        '--cluster-key-file',
        keyFile,
        ...more,
      ],
      ['ignore', 'ignore', 'inherit'],
    )
  return ready(
    `skein (Node.js ${process.versions.node})`,
    directory,
    chosen.map((port) => `127.0.0.1:${port}`),
    start,
    (endpoint, file) =>
      run(process.execPath, [cli, 'backup', 'create', file, '--space', 'default', '--endpoints', endpoint]),
  )
}

/** The commit that is checked out in `directory`, or the version of a build without a checkout. */
export async function buildName(directory: string): Promise<string> {
  // Git would name an enclosing checkout.
  if (!existsSync(join(directory, '.git')))
    return (JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')) as { version: string }).version
  return (await run('git', ['-C', directory, 'rev-parse', '--short', 'HEAD'])).trim()
}

/** The installed etcd's name and version. Rejects if there is none. */
export async function etcdVersion(): Promise<string> {
  const [, version] = /Version: (\S+)/.exec(await run('etcd', ['--version'])) ?? []
  return `etcd ${version}`
}

export async function startEtcd(count: number): Promise<Cluster> {
  const directory = makeDirectory('etcd-bench-')
  const chosen = await freePorts(count * 2)
  const client = (i: number): string => `http://127.0.0.1:${chosen[i]}`
  const peer = (i: number): string => `http://127.0.0.1:${chosen[count + i]}`
  const all = Array.from({ length: count }, (_, i) => i)
  const start = (i: number): ChildProcess =>
    startProcess(
      'etcd',
      [
        '--name',
        `e${i}`,
        '--data-dir',
        join(directory, `e${i}`),
        // The default logger of etcd 3.4 ignores the level, and logs every slow request.
        '--logger',
        'zap',
        '--log-level',
        'error',
        '--listen-client-urls',
        client(i),
        '--advertise-client-urls',
        client(i),
        '--listen-peer-urls',
        peer(i),
        '--initial-advertise-peer-urls',
        peer(i),
        '--initial-cluster',
        all.map((j) => `e${j}=${peer(j)}`).join(','),
        '--quota-backend-bytes',
        '8589934592',
      ],
      'ignore',
    )
  return ready(
    'etcd',
    directory,
    all.map((i) => `127.0.0.1:${chosen[i]}`),
    start,
    (endpoint, file) => run('etcdctl', ['snapshot', 'save', file, '--endpoints', endpoint]),
  )
}

async function ready(
  name: string,
  directory: string,
  endpoints: readonly string[],
  start: (index: number) => ChildProcess,
  save: (endpoint: string, file: string) => Promise<unknown>,
): Promise<Cluster> {
  const children = endpoints.map((_, i) => start(i))
  const healthy = async (endpoint: string): Promise<boolean> =>
    fetch(`http://${endpoint}/health`)
      .then((response) => response.ok)
      .catch(() => false)
  const untilHealthy = async (those: readonly string[]): Promise<void> => {
    const end = Date.now() + 60_000
    while (!(await Promise.all(those.map(healthy))).every(Boolean)) {
      if (Date.now() > end) throw new Error(`${name} did not become healthy within 60 s`)
      await new Promise((resolve) => setTimeout(resolve, 20))
    }
  }
  let isStopped = false
  const cluster: Cluster = {
    name,
    endpoints,
    directory,
    get pids() {
      return children.map((child) => child.pid ?? 0)
    },
    kill: (index) => killProcess(children[index] as ChildProcess),
    async start(index) {
      // A benchmark that has timed out may still be running, and must not start anything new.
      if (isStopped) throw new Error(`${name} is stopped`)
      children[index] = start(index)
      await untilHealthy([endpoints[index] as string])
    },
    async saveSnapshot(index, file) {
      await save(endpoints[index] as string, file)
    },
    async stop() {
      isStopped = true
      await Promise.all(children.map(killProcess))
      removeDirectory(directory)
    },
  }
  try {
    await untilHealthy(endpoints)
  } catch (error) {
    await cluster.stop()
    throw error
  }
  return cluster
}
