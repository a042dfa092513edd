/**
 * Deploys the system under test on loopback, behind proxies. Skein's `--dial` gives each link its own proxy. etcd
 * members all dial the advertised URL, so a fault there hits all of a member's inbound traffic.
 */
import { join } from 'node:path'
import { etcdCommand, redisCommand, serverName, skeinCommand, writeClusterKey } from './command-lines.ts'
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

export async function deploy(
  target: TargetName,
  count: number,
  clients: number,
  directory: string,
): Promise<Deployment> {
  const servers = Array.from({ length: count }, (_, i) => serverName(i))
  const shape: Shape = { servers, singleLinks: target === 'skein', clients }
  const all = await freePorts(count * 2)
  const [ports, peerPorts] = [all.slice(0, count), all.slice(count)]
  const loopback = (port: number): string => `127.0.0.1:${port}`
  const endpoints = ports.map(loopback)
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
      writeClusterKey(directory)
      const processes = servers.map((_, i) => {
        const dial = servers.flatMap((other, j) => (j === i ? [] : [`${other}=127.0.0.1:${between[i]?.[j]?.port}`]))
        return createProcess(skeinCommand({ directory, endpoints }, i, dial.length > 0 ? ['--dial', dial.join()] : []))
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
      const advertisedPeers = peers.map(({ port }) => loopback(port))
      const layout = { directory, endpoints, peers: peerPorts.map(loopback), advertisedPeers }
      const processes = servers.map((_, i) => createProcess(etcdCommand(layout, i)))
      const member = (server: number): readonly LinkProxy[] => [{ proxy: peers[server] as Proxy, forward: 'up' }]
      return { ...base, processes, link: (_, to) => member(to), member, close: closing(processes) }
    }
    case 'redis-lock': {
      const processes = endpoints.map((endpoint, i) =>
        createProcess(redisCommand(join(directory, serverName(i)), endpoint)),
      )
      return { ...base, processes, link: () => [], member: () => [], close: closing(processes) }
    }
    default:
      return target satisfies never
  }
}
