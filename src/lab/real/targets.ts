/**
 * Deploys the system under test on loopback, behind proxies. Skein's `--dial` gives each link its own proxy. etcd
 * members all dial the advertised URL, so a fault there hits all of a member's inbound traffic.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Shape } from './plan.ts'
import { createProcess, type RealProcess } from './process.ts'
import { type Direction, openProxy, type Proxy } from './proxy.ts'
import { freePorts } from '../../platform/world/node/index.ts'

export const TARGETS = ['skein', 'etcd', 'redis-lock'] as const
export type TargetName = (typeof TARGETS)[number]

/** A proxy between two processes. `forward` is its direction from the first to the second. */
export type LinkProxy = { readonly proxy: Proxy; readonly forward: Direction }

export interface Deployment {
  readonly shape: Shape
  readonly processes: readonly RealProcess[]
  /** The ports at which clients reach each server, through proxies. */
  readonly clientPorts: readonly number[]
  readonly clientProxies: readonly Proxy[]
  /** Returns the proxies between two members. `forward` leads from the first to the second. */
  link(from: number, to: number): readonly LinkProxy[]
  /** Returns the proxies between one member and all others. `forward` leads towards that member. */
  member(server: number): readonly LinkProxy[]
  close(): Promise<void>
}

const CLI = fileURLToPath(new URL('../../cli/main.js', import.meta.url))

export async function deploy(
  target: TargetName,
  count: number,
  clients: number,
  directory: string,
): Promise<Deployment> {
  const servers = Array.from({ length: count }, (_, i) => `S${i + 1}`)
  const shape: Shape = { servers, singleLinks: target === 'skein', clients }
  const all = await freePorts(count * 2)
  const [ports, peerPorts] = [all.slice(0, count), all.slice(count)]
  const proxies: Proxy[] = []
  const open = async (port: number): Promise<Proxy> => {
    const proxy = await openProxy(port)
    proxies.push(proxy)
    return proxy
  }
  const clientProxies = await Promise.all(ports.map(open))
  const base = {
    shape,
    clientProxies,
    clientPorts: clientProxies.map(({ port }) => port),
  }
  const closing = (processes: readonly RealProcess[]) => async (): Promise<void> => {
    await Promise.all(processes.map(async (one) => one.kill()))
    await Promise.all(proxies.map(async (one) => one.close()))
  }
  switch (target) {
    case 'skein': {
      const between = await Promise.all(ports.map(async () => Promise.all(ports.map(open))))
      const keyFile = join(directory, 'cluster-key')
      mkdirSync(directory, { recursive: true })
      writeFileSync(keyFile, `${'c4'.repeat(32)}\n`, { mode: 0o600 })
      const cluster = servers.map((name, i) => `${name}=127.0.0.1:${ports[i]}`).join(',')
      const processes = servers.map((name, i) => {
        const dial = servers.flatMap((other, j) => (j === i ? [] : [`${other}=127.0.0.1:${between[i]?.[j]?.port}`]))
        const args = ['server', '--name', name, '--cluster', cluster, '--cluster-key-file', keyFile]
        args.push('--data', join(directory, name), '--listen', `127.0.0.1:${ports[i]}`)
        if (dial.length > 0) args.push('--dial', dial.join(','))
        return createProcess(process.execPath, [CLI, ...args])
      })
      const link = (from: number, to: number): readonly LinkProxy[] => [
        { proxy: between[from]?.[to] as Proxy, forward: 'up' },
        { proxy: between[to]?.[from] as Proxy, forward: 'down' },
      ]
      const others = (server: number): readonly number[] => servers.map((_, i) => i).filter((i) => i !== server)
      const member = (server: number): readonly LinkProxy[] => others(server).flatMap((other) => link(other, server))
      return { ...base, processes, link, member, close: closing(processes) }
    }
    case 'etcd': {
      const peers = await Promise.all(peerPorts.map(open))
      const cluster = servers.map((name, i) => `${name}=http://127.0.0.1:${peers[i]?.port}`).join(',')
      const processes = servers.map((name, i) => {
        const client = `http://127.0.0.1:${ports[i]}`
        const args = [
          `--name=${name}`,
          `--data-dir=${join(directory, name)}`,
          `--log-level=error`,
          `--listen-client-urls=${client}`,
          `--advertise-client-urls=${client}`,
          `--listen-peer-urls=http://127.0.0.1:${peerPorts[i]}`,
          `--initial-advertise-peer-urls=http://127.0.0.1:${peers[i]?.port}`,
          `--initial-cluster=${cluster}`,
        ]
        return createProcess('etcd', args)
      })
      const member = (server: number): readonly LinkProxy[] => [{ proxy: peers[server] as Proxy, forward: 'up' }]
      return { ...base, processes, link: (_, to) => member(to), member, close: closing(processes) }
    }
    case 'redis-lock': {
      const processes = ports.map((port, i) => {
        const data = join(directory, servers[i] as string)
        mkdirSync(data, { recursive: true })
        const files = ['--dir', data, '--appendonly', 'yes', '--appendfsync', 'always', '--save', '']
        return createProcess('redis-server', ['--port', String(port), '--bind', '127.0.0.1', ...files])
      })
      return { ...base, processes, link: () => [], member: () => [], close: closing(processes) }
    }
    default:
      return target satisfies never
  }
}
