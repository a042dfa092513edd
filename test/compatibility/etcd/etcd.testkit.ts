/** Starts Debian's etcd for compatibility tests, and checks whether third-party programs are installed. */
import { execFileSync, spawn, type ChildProcess } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePorts } from '../../../src/platform/world/node/index.ts'

/** A `skip` reason for node:test, or false if the program is installed. Throws in CI, where it must be. */
export function missing(program: string): string | false {
  try {
    execFileSync('which', [program], { stdio: 'pipe' })
    return false
  } catch {
    if (process.env['CI'] === 'true')
      throw new Error(`${program} is not installed, and CI=true: .ci/install must install it`)
    return `${program} is not installed`
  }
}

export type EtcdCluster = {
  readonly endpoints: readonly string[]
  /** Kills one member, by default with SIGKILL. */
  kill(member: number, signal?: NodeJS.Signals): Promise<void>
  /** Restarts a killed member with its data, and waits until it is healthy. */
  start(member: number): Promise<void>
  /** Like `start`, without waiting. */
  launch(member: number): void
  close(): Promise<void>
}

const TIMEOUT_MS = 60_000
/** Long enough to keep the leader through a brief stall. Skein clusters that are compared with etcd use it too. */
export const ELECTION_TIMEOUT_MS = 3_000

async function healthy(endpoints: readonly string[]): Promise<void> {
  const end = Date.now() + TIMEOUT_MS
  for (;;) {
    const answers = await Promise.all(
      endpoints.map((endpoint) =>
        fetch(`http://${endpoint}/health`)
          .then((response) => response.ok)
          .catch(() => false),
      ),
    )
    if (answers.every(Boolean)) return
    if (Date.now() > end) throw new Error(`etcd did not become healthy within ${TIMEOUT_MS} ms`)
    await new Promise((resolve) => setTimeout(resolve, 50))
  }
}

/** Starts Debian's etcd with `count` members on loopback, and waits until it is healthy. `flags` are added to each. */
export async function startEtcd(count: number, flags: readonly string[] = []): Promise<EtcdCluster> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-etcd-'))
  const ports = await freePorts(count * 2)
  const peers = Array.from({ length: count }, (_, i) => `S${i + 1}=http://127.0.0.1:${ports[count + i]}`)
  const run = (i: number): ChildProcess =>
    spawn(
      'etcd',
      [
        '--name',
        `S${i + 1}`,
        '--data-dir',
        join(directory, `S${i + 1}`),
        '--log-level',
        'error',
        '--listen-client-urls',
        `http://127.0.0.1:${ports[i]}`,
        '--advertise-client-urls',
        `http://127.0.0.1:${ports[i]}`,
        '--listen-peer-urls',
        `http://127.0.0.1:${ports[count + i]}`,
        '--initial-advertise-peer-urls',
        `http://127.0.0.1:${ports[count + i]}`,
        '--initial-cluster',
        peers.join(','),
        '--initial-cluster-state',
        'new',
        ...(count > 1 ? ['--election-timeout', String(ELECTION_TIMEOUT_MS)] : []),
        ...flags,
      ],
      { stdio: 'ignore' },
    )
  const children = Array.from({ length: count }, (_, i) => run(i))
  const endpoints = Array.from({ length: count }, (_, i) => `127.0.0.1:${ports[i]}`)
  const kill = async (member: number, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> => {
    const child = children[member]
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return
    await new Promise<void>((resolve) => {
      child.once('exit', () => resolve())
      child.kill(signal)
    })
  }
  const close = async (): Promise<void> => {
    await Promise.all(children.map((_, member) => kill(member)))
    rmSync(directory, { recursive: true, force: true })
  }
  await healthy(endpoints).catch(async (error: unknown) => {
    await close()
    throw error
  })
  return {
    endpoints,
    kill,
    launch: (member) => void (children[member] = run(member)),
    async start(member) {
      children[member] = run(member)
      await healthy([endpoints[member] as string])
    },
    close,
  }
}
