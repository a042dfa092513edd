/** What a chaos run breaks: servers behind proxies on loopback, or each on a host of its own. */
import { join } from 'node:path'
import { etcdCommand, redisCommand, serverName, skeinCommand, writeClusterKey } from './command-lines.ts'
import { type Heal, type Hosts, openHosts, type Path, pathsBetween } from './hosts.ts'
import type { NetworkFault, ServerFault, Shape } from './plan.ts'
import { type CommandLine, createProcess, type RealProcess } from './process.ts'
import type { Effect } from './proxy.ts'
import { deploy, type Deployment, type LinkProxy, type TargetName } from './targets.ts'

export interface Testbed {
  readonly shape: Shape
  readonly processes: readonly RealProcess[]
  /** Where clients reach each server. */
  readonly endpoints: readonly string[]
  impair(fault: NetworkFault): Promise<Heal>
  close(): Promise<void>
}

export type TestbedOptions = {
  readonly target: TargetName
  readonly servers: number
  readonly clients: number
  /** For the servers' data. */
  readonly directory: string
}

const [CLIENT_PORT, PEER_PORT] = [7701, 7702]

/** Injects a fault into the servers or the network. Returns a function that heals it. */
export async function inflict(testbed: Pick<Testbed, 'processes' | 'impair'>, fault: ServerFault): Promise<Heal> {
  if ('effect' in fault) return testbed.impair(fault)
  const victims = fault.servers.flatMap((server) => testbed.processes[server] ?? [])
  if (fault.type === 'pause') {
    for (const victim of victims) victim.pause()
    return async () => victims.forEach((victim) => victim.resume())
  }
  await Promise.all(victims.map(async (victim) => victim.kill()))
  return async () => {
    for (const victim of victims) if (!victim.isUp) victim.start()
  }
}

export async function openLoopbackTestbed({ target, servers, clients, directory }: TestbedOptions): Promise<Testbed> {
  const deployment = await deploy(target, servers, clients, directory)
  return {
    shape: deployment.shape,
    processes: deployment.processes,
    endpoints: deployment.clientPorts.map((port) => `127.0.0.1:${port}`),
    async impair(fault) {
      const links = proxiesOf(deployment, fault)
      for (const { proxy, forward } of links) {
        if (fault.effect.type === 'reset') proxy.reset()
        else proxy.set(proxyEffectOf(fault.effect, forward))
      }
      return async () => {
        if (fault.effect.type !== 'reset') for (const { proxy } of links) proxy.set(undefined)
      }
    },
    close: async () => deployment.close(),
  }
}

function proxiesOf(deployment: Deployment, fault: NetworkFault): readonly LinkProxy[] {
  if (fault.type === 'link') return deployment.link(fault.from, fault.to)
  if (fault.type === 'member') return deployment.member(fault.server)
  return [{ proxy: deployment.clientProxies[fault.server] as LinkProxy['proxy'], forward: 'up' }]
}

function proxyEffectOf(effect: Exclude<NetworkFault['effect'], { type: 'reset' }>, forward: 'up' | 'down'): Effect {
  if (effect.type === 'loss') throw new Error('a proxy cannot lose packets')
  if (effect.type !== 'one-way') return effect
  const backward = forward === 'up' ? 'down' : 'up'
  return { type: 'cut', direction: effect.direction === 'up' ? forward : backward }
}

export async function openHostsTestbed(options: TestbedOptions): Promise<Testbed> {
  const hosts = await openHosts(options.servers)
  const testbed = deployOnHosts(hosts, options)
  return {
    ...testbed,
    async close() {
      await testbed.close()
      await hosts.close()
    },
  }
}

/** Prepares a server on each host, and starts none. Closing the testbed leaves the hosts. */
export function deployOnHosts(hosts: Hosts, { target, clients, directory }: Omit<TestbedOptions, 'servers'>): Testbed {
  const endpoints = hosts.addresses.map((address) => `${address}:${CLIENT_PORT}`)
  const peers = hosts.addresses.map((address) => `${address}:${PEER_PORT}`)
  if (target === 'skein') writeClusterKey(directory)
  const commandOf = (server: number): CommandLine => {
    if (target === 'skein') return skeinCommand({ directory, endpoints }, server, ['--insecure', '--allow-anonymous'])
    if (target === 'etcd') return etcdCommand({ directory, endpoints, peers }, server)
    return redisCommand(join(directory, serverName(server)), endpoints[server] as string, ['--protected-mode', 'no'])
  }
  const processes = endpoints.map((_, server) => createProcess(hosts.on(server, commandOf(server))))
  return {
    shape: {
      servers: endpoints.map((_, server) => serverName(server)),
      singleLinks: true,
      losesPackets: true,
      clients,
    },
    processes,
    endpoints,
    impair: async (fault) => impairHosts(hosts, fault),
    close: async () => void (await Promise.all(processes.map(async (server) => server.kill()))),
  }
}

/** Applies a fault of a plan to the packets between hosts. */
export async function impairHosts(hosts: Hosts, fault: NetworkFault): Promise<Heal> {
  const { effect } = fault
  const subject = fault.type === 'link' ? fault.to : fault.server
  const others =
    fault.type === 'link' ? [fault.from] : fault.type === 'member' ? [...hosts.addresses.keys()] : undefined
  const paths = pathsBetween([subject], others ?? ['clients'])
  if (effect.type === 'cut') return hosts.impair(paths, { type: 'drop' })
  if (effect.type !== 'one-way') return hosts.impair(paths, effect)
  const isAffected = ([from, to]: Path): boolean => (effect.direction === 'up' ? to : from) === subject
  return hosts.impair(paths.filter(isAffected), { type: 'drop' })
}
