/**
 * Hosts in network namespaces, whose packets the kernel drops and delays. Unlike behind a proxy, a connection then
 * hangs, retransmits and backs off as on a real network.
 *
 * This process's own namespace (`isolation.ts`) is the router, and the host of the clients. Each other host has a veth
 * pair to it. nftables drops packets there, and policy routing sends those to be delayed through a delay line: a pair of
 * devices that returns them to the router later. Every helper process exits when its stdin closes, so nothing outlives
 * this process.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'
import { failure, refuse, SkeinError } from '../../platform/base/index.ts'
import { hasNetem, isIsolated } from './isolation.ts'
import type { CommandLine } from './process.ts'

/** A host's index, or the clients. */
export type Host = number | 'clients'
/** One direction of the traffic between two hosts. */
export type Path = readonly [from: Host, to: Host]

export type Impairment =
  | { readonly type: 'drop' }
  | { readonly type: 'loss'; readonly percent: number }
  | { readonly type: 'delay'; readonly ms: number }
  /** Drops what exceeds the rate. */
  | { readonly type: 'throttle'; readonly bytesPerSecond: number }
  /** Answers every TCP segment with a reset. */
  | { readonly type: 'reset' }

export type Heal = () => Promise<void>

export interface Hosts {
  readonly addresses: readonly string[]
  /** Returns the command line that runs `command` on a host, with the same pid. */
  on(host: number, command: CommandLine): CommandLine
  /** Impairments add up, except that only the oldest delay of a path applies. */
  impair(paths: readonly Path[], impairment: Impairment): Promise<Heal>
  close(): Promise<void>
}

/** From the range that RFC 2544 reserves for network tests. */
const SUBNET = '198.18.0'
const ROUTER = `${SUBNET}.254`
/** Shared by both ends of a delay line, so that the far end accepts what the near end sends without ARP. */
const DELAY_LINE_MAC = '02:00:00:00:00:01'
/** The rules of delay lines precede that of the local table, or packets to the clients would bypass them. */
const [DELAY_RULE_PRIORITY, LOCAL_RULE_PRIORITY] = [10, 20]
/** Above the reserved routing tables. */
const FIRST_ID = 1_000
const DELAY_LINE_PACKETS = 30_000
const SYSCTLS = {
  ip_forward: 1,
  // The kernel does not forward a packet that it has already matched to a local socket, as a delay line needs.
  ip_early_demux: 0,
  'conf/all/accept_local': 1,
  'conf/all/rp_filter': 0,
  'conf/default/rp_filter': 0,
} as const

const addressOf = (host: Host): string => (host === 'clients' ? ROUTER : `${SUBNET}.${host + 1}`)
const deviceOf = (host: Host): string => (host === 'clients' ? 'lo' : `host${host}`)

/** Both directions between each of `some` and each of `others`. */
export function pathsBetween(some: readonly Host[], others: readonly Host[]): readonly Path[] {
  return some.flatMap((one) =>
    others
      .filter((other) => other !== one)
      .flatMap((other): readonly Path[] => [
        [one, other],
        [other, one],
      ]),
  )
}

/** Creates `count` hosts. A process can do so once, and only if `runIsolated` has started it. */
export async function openHosts(count: number): Promise<Hosts> {
  if (!isIsolated() || Object.keys(networkInterfaces()).length > 0)
    refuse('invalid-request', 'hosts can be created only once, and only in the network namespace of runIsolated')
  for (const [name, value] of Object.entries(SYSCTLS)) writeFileSync(`/proc/sys/net/ipv4/${name}`, String(value))
  await ip([
    'link set lo up',
    `address add ${ROUTER}/32 dev lo`,
    `rule add priority ${LOCAL_RULE_PRIORITY} lookup local`,
    'rule delete priority 0',
  ])
  const helpers = new Set<ChildProcess>()
  const close = async (): Promise<void> => void (await Promise.all([...helpers].map(stopHelper)))
  const namespaces: string[] = []
  try {
    for (let host = 0; host < count; host++) namespaces.push(await addHost(host, helpers))
  } catch (error) {
    await close()
    throw error
  }
  const usesNetem = hasNetem()
  let nextId = FIRST_ID
  return {
    addresses: namespaces.map((_, host) => addressOf(host)),
    on: (host, command) => ['nsenter', `--net=${namespaces[host]}`, ...command],
    async impair(paths, impairment) {
      const id = nextId++
      if (impairment.type !== 'delay') return filter(id, paths, impairment)
      const removeLine = await (usesNetem ? netemLine(id, impairment.ms) : wirefilterLine(id, impairment.ms, helpers))
      const rules = [...new Set(paths.map(([from, to]) => `iif ${deviceOf(from)} to ${addressOf(to)}`))].map(
        (selector) => `priority ${DELAY_RULE_PRIORITY} ${selector} lookup ${id}`,
      )
      await ip([`route add default dev in${id} src ${ROUTER} table ${id}`, ...rules.map((rule) => `rule add ${rule}`)])
      return async () => {
        await ip(rules.map((rule) => `rule delete ${rule}`))
        // Let the packets in the line arrive.
        await pause(impairment.ms)
        await removeLine()
      }
    },
    close,
  }
}

/** Returns the path of the new host's namespace, which a waiting shell keeps alive. */
async function addHost(host: number, helpers: Set<ChildProcess>): Promise<string> {
  const holder = startHelper(['unshare', '--net', 'sh', '-c', 'echo; read -r nothing'], helpers)
  // Until the shell runs, the process is still in the router's namespace.
  await Promise.race([once(holder.stdout as NodeJS.ReadableStream, 'data'), once(holder, 'exit')])
  const namespace = `/proc/${holder.pid}/ns/net`
  const [device, address] = [deviceOf(host), addressOf(host)]
  await ip([
    `link add name ${device} up type veth peer name eth0 netns ${holder.pid}`,
    `route add ${address}/32 dev ${device} src ${ROUTER}`,
  ])
  const inside = [
    'link set lo up',
    `address add ${address}/32 dev eth0`,
    'link set eth0 up',
    `route add ${SUBNET}.0/24 via ${ROUTER} dev eth0 onlink`,
  ]
  await run(['nsenter', `--net=${namespace}`, 'ip', '-batch', '-'], inside)
  return namespace
}

/** Each impairment has an nftables table of its own, so that healing one leaves the others. */
async function filter(
  id: number,
  paths: readonly Path[],
  impairment: Exclude<Impairment, { type: 'delay' }>,
): Promise<Heal> {
  const table = `ip impairment${id}`
  const rules = paths.map(
    ([from, to]) => `ip saddr ${addressOf(from)} ip daddr ${addressOf(to)} ${verdictOf(impairment)}`,
  )
  const script = [`add table ${table}`]
  for (const hook of ['input', 'forward', 'output']) {
    script.push(`add chain ${table} ${hook} { type filter hook ${hook} priority 0; }`)
    for (const rule of rules) script.push(`add rule ${table} ${hook} ${rule}`)
  }
  await run(['nft', script.join('\n')])
  return async () => void (await run(['nft', `delete table ${table}`]))
}

function verdictOf(impairment: Exclude<Impairment, { type: 'delay' }>): string {
  switch (impairment.type) {
    case 'drop':
      return 'drop'
    case 'loss':
      return `numgen random mod 100 < ${impairment.percent} drop`
    case 'throttle':
      return `limit rate over ${impairment.bytesPerSecond} bytes/second drop`
    case 'reset':
      // The resets themselves must pass the rule of the opposite direction.
      return 'tcp flags & rst == 0 reject with tcp reset'
    default:
      return impairment satisfies never
  }
}

const raiseLine = (id: number): readonly string[] =>
  [`in${id}`, `out${id}`].map(
    (device) => `link set ${device} address ${DELAY_LINE_MAC} arp off txqueuelen ${DELAY_LINE_PACKETS} up`,
  )

async function netemLine(id: number, ms: number): Promise<Heal> {
  await ip([`link add name in${id} type veth peer name out${id}`, ...raiseLine(id)])
  await run(['tc', '-batch', '-'], [`qdisc add dev in${id} root netem delay ${ms}ms limit ${DELAY_LINE_PACKETS}`])
  return async () => ip([`link delete in${id}`])
}

/** For a kernel without netem: VDE's wirefilter holds the packets between two TAP devices. */
async function wirefilterLine(id: number, ms: number, helpers: Set<ChildProcess>): Promise<Heal> {
  await ip([`tuntap add name in${id} mode tap`, `tuntap add name out${id} mode tap`, ...raiseLine(id)])
  const pipeline = `vde_plug tap://in${id} | wirefilter --delay ${ms} | vde_plug tap://out${id} >/dev/null`
  const line = startHelper(['sh', '-c', pipeline], helpers)
  // A TAP device loses packets until a process has opened it.
  for (const device of [`in${id}`, `out${id}`])
    while (!(await run(['ip', 'link', 'show', device])).includes('LOWER_UP'))
      if (!helpers.has(line)) refuse('unreachable', `cannot delay packets: ${pipeline} has exited`)
  return async () => {
    await stopHelper(line)
    await ip([`link delete in${id}`, `link delete out${id}`])
  }
}

/** Starts a process in its own session, out of reach of Ctrl-C. */
function startHelper([program, ...args]: CommandLine, helpers: Set<ChildProcess>): ChildProcess {
  const helper = spawn(program, args, { stdio: ['pipe', 'pipe', 'ignore'], detached: true })
  helpers.add(helper)
  helper.once('exit', () => helpers.delete(helper))
  return helper
}

async function stopHelper(helper: ChildProcess): Promise<void> {
  if (helper.exitCode !== null || helper.signalCode !== null) return
  helper.stdin?.destroy()
  await once(helper, 'exit')
}

async function ip(lines: readonly string[]): Promise<void> {
  await run(['ip', '-batch', '-'], lines)
}

/** Runs a command with `lines` as its input, and returns its output. */
function run([program, ...args]: CommandLine, lines: readonly string[] = []): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = execFile(program, args, (error, stdout, stderr) => {
      if (error === null) return resolve(stdout)
      const reason = stderr.trim() || error.message
      return reject(new SkeinError(failure('unreachable', `${program} cannot configure the hosts’ network: ${reason}`)))
    })
    child.stdin?.on('error', () => undefined).end(lines.map((line) => `${line}\n`).join(''))
  })
}
