/** The command lines of the servers that chaos tests, other tests and benchmarks start. Servers are named S1, S2, … */
import { mkdirSync, writeFileSync } from 'node:fs'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { CommandLine } from './process.ts'

/** The path of this build's CLI. */
export const CLI: string = fileURLToPath(new URL('../../cli/main.js', import.meta.url))

/** The name of the server with this index, which is also the name of its data directory. */
export const serverName = (server: number): string => `S${server + 1}`

/** Generates the cluster key that `skeinCommand` expects in `directory`. */
export function writeClusterKey(directory: string): void {
  mkdirSync(directory, { recursive: true })
  writeFileSync(join(directory, 'cluster-key'), `${randomBytes(32).toString('hex')}\n`, { mode: 0o600 })
}

export type SkeinLayout = {
  /** Holds the cluster key and each server's data directory. */
  readonly directory: string
  readonly endpoints: readonly string[]
  /** How many of the servers bootstrap the cluster; the others join it. Default: all. */
  readonly founders?: number
}

/** `cli` may be that of another build. */
export function skeinCommand(
  { directory, endpoints, founders = endpoints.length }: SkeinLayout,
  server: number,
  flags: readonly string[] = [],
  cli: string = CLI,
): CommandLine {
  const name = serverName(server)
  const first = endpoints.slice(0, founders)
  const members = first.map((endpoint, i) => `${serverName(i)}=${endpoint}`)
  const membership = server < founders ? ['--cluster', members.join()] : ['--join', first.join()]
  const identity = ['--name', name, '--data', join(directory, name), '--listen', endpoints[server] as string]
  const key = ['--cluster-key-file', join(directory, 'cluster-key')]
  return [process.execPath, cli, 'server', ...identity, ...membership, ...key, ...flags]
}

export type EtcdLayout = {
  /** Holds each member's data directory. */
  readonly directory: string
  readonly endpoints: readonly string[]
  readonly peers: readonly string[]
  /** Where the members dial each other, such as proxies. Default: `peers`. */
  readonly advertisedPeers?: readonly string[]
}

export function etcdCommand(
  { directory, endpoints, peers, advertisedPeers = peers }: EtcdLayout,
  server: number,
  flags: readonly string[] = [],
): CommandLine {
  return [
    'etcd',
    `--name=${serverName(server)}`,
    `--data-dir=${join(directory, serverName(server))}`,
    // The default logger of etcd 3.4 ignores the level, and logs every slow request.
    '--logger=zap',
    '--log-level=error',
    `--listen-client-urls=http://${endpoints[server]}`,
    `--advertise-client-urls=http://${endpoints[server]}`,
    `--listen-peer-urls=http://${peers[server]}`,
    `--initial-advertise-peer-urls=http://${advertisedPeers[server]}`,
    `--initial-cluster=${advertisedPeers.map((peer, i) => `${serverName(i)}=http://${peer}`).join()}`,
    ...flags,
  ]
}

/** Also creates the data directory, which Redis does not. */
export function redisCommand(directory: string, endpoint: string, flags: readonly string[] = []): CommandLine {
  const { hostname, port } = new URL(`redis://${endpoint}`)
  mkdirSync(directory, { recursive: true })
  const files = ['--dir', directory, '--appendonly', 'yes', '--appendfsync', 'always', '--save', '']
  return ['redis-server', '--port', port, '--bind', hostname, ...files, ...flags]
}
