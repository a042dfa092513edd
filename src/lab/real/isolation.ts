/**
 * Runs a program in a network namespace of its own, where it may create hosts (`hosts.ts`). The namespace has no name
 * and no route out, so the machine's network is never touched, and the kernel removes it with its last process.
 */
import { spawn, spawnSync } from 'node:child_process'
import type { EventEmitter } from 'node:events'
import { existsSync, readlinkSync } from 'node:fs'
import { constants } from 'node:os'
import { delimiter, join } from 'node:path'
import { failure, type Failure, SkeinError } from '../../platform/base/index.ts'
import { guard } from './process.ts'

/** Set for an isolated program: the id of the namespace that it has left. */
const OUTER_NAMESPACE = 'SKEIN_OUTER_NETNS'
const FORWARDED_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const
/** The programs needed, with their Debian packages. */
const PACKAGES = {
  unshare: 'util-linux',
  nsenter: 'util-linux',
  ip: 'iproute2',
  tc: 'iproute2',
  nft: 'nftables',
} as const
const HOSTS_PROBE =
  'ip link add name near type veth peer name far && nft add table ip probe && echo 1 >/proc/sys/net/ipv4/ip_forward'
const NETEM_PROBE = 'tc qdisc add dev lo root netem delay 1ms'
const TAP_PROBE = 'ip tuntap add name probe mode tap'

const ownNamespace = (): string => readlinkSync('/proc/self/ns/net')
/** A user other than root gets the privileges from a user namespace, where the system permits those. */
const unshareFlags = (): readonly string[] => (process.geteuid?.() === 0 ? ['--net'] : ['--map-root-user', '--net'])
/** Only root has the directories of `ip`, `tc` and `nft` in its PATH. */
const searchPath = (): string => [process.env['PATH'] ?? '', '/usr/sbin', '/sbin'].join(delimiter)

const isInstalled = (program: string): boolean =>
  searchPath()
    .split(delimiter)
    .some((directory) => existsSync(join(directory, program)))

/** Runs a shell script in a throwaway namespace. Returns its error message, or undefined if it succeeds. */
function probe(script: string): string | undefined {
  const env = { ...process.env, PATH: searchPath() }
  const { status, stderr, error } = spawnSync('unshare', [...unshareFlags(), 'sh', '-c', script], { env })
  return status === 0 ? undefined : (error?.message ?? String(stderr).trim().split('\n')[0])
}

/** Whether the kernel can delay packets by itself. */
export const hasNetem = (): boolean => probe(NETEM_PROBE) === undefined

/** Returns why this machine or user cannot create hosts, or undefined if they can. */
export function whyNoHosts(): Failure | undefined {
  const refusal = (code: 'not-found' | 'permission-denied', reason: string, hint: string): Failure => ({
    ...failure(code, `cannot create hosts in network namespaces: ${reason}`),
    hint,
  })
  if (process.platform !== 'linux')
    return refusal('not-found', `${process.platform} has none`, 'Use a Linux machine, which may be a virtual one.')
  for (const [program, name] of Object.entries(PACKAGES))
    if (!isInstalled(program))
      return refusal('not-found', `${program} is not installed`, `Debian’s package is ${name}.`)
  const denied = probe(HOSTS_PROBE)
  if (denied !== undefined) {
    const hint = 'Run as root, or allow unprivileged user namespaces. A container needs --privileged.'
    return refusal('permission-denied', denied, hint)
  }
  if (hasNetem()) return undefined
  const hint = 'Load the kernel module sch_netem, or install vde-wirefilter and vdeplug, which need /dev/net/tun.'
  const absent = ['wirefilter', 'vde_plug'].find((program) => !isInstalled(program))
  if (absent !== undefined) return refusal('not-found', `the kernel has no netem, and ${absent} is not installed`, hint)
  const noTap = probe(TAP_PROBE)
  if (noTap === undefined) return undefined
  return refusal('permission-denied', `the kernel has no netem, and refuses a TAP device: ${noTap}`, hint)
}

/** Whether `runIsolated` has started this process. */
export function isIsolated(): boolean {
  const outer = process.env[OUTER_NAMESPACE]
  return outer !== undefined && outer !== ownNamespace()
}

/**
 * Runs Node.js with `args` in a new network namespace, and resolves with its exit code. It shares this process's output
 * and dies with it. A command passes `process` as `signals` to forward its stop signals. Rejects with a `SkeinError` if
 * the privileges or programs are missing.
 */
export async function runIsolated(
  args: readonly string[],
  signals?: Pick<EventEmitter, 'on' | 'off'>,
): Promise<number> {
  const refusal = whyNoHosts()
  if (refusal !== undefined) throw new SkeinError(refusal)
  // etcd would send its peer traffic to a configured HTTP proxy, to which there is no route.
  const inherited = Object.entries(process.env).filter(([name]) => !/^(?:https?|all)_proxy$/i.test(name))
  const child = spawn('unshare', [...unshareFlags(), process.execPath, ...args], {
    env: { ...Object.fromEntries(inherited), PATH: searchPath(), [OUTER_NAMESPACE]: ownNamespace() },
    stdio: ['ignore', 'inherit', 'inherit'],
    detached: true,
  })
  guard(child)
  const forward = (signal: NodeJS.Signals): void => void child.kill(signal)
  for (const signal of FORWARDED_SIGNALS) signals?.on(signal, forward)
  try {
    return await new Promise((resolve, reject) => {
      child.once('error', reject)
      child.once('exit', (code, signal) => resolve(code ?? 128 + constants.signals[signal ?? 'SIGKILL']))
    })
  } finally {
    for (const signal of FORWARDED_SIGNALS) signals?.off(signal, forward)
  }
}
