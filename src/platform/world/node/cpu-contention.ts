/**
 * Tells from Linux's counters why a busy thread gets little CPU time. If other processes take the cores, more servers
 * beside it would not help. If it has merely used up a CPU limit of its own, as a pod does, they would.
 */
import fs from 'node:fs'

/** A thread that gets less CPU time than this fraction of its busy time is being preempted or throttled. */
const STARVED_FRACTION = 0.7
const MAX_IDLE_FRACTION = 0.1
/** With fewer idle cores than this, a starved thread is waiting for one. */
const MIN_IDLE_CORES = 0.5
/** The cores that other processes must use for a machine without idle time to count as shared. */
const MIN_OTHER_CORES = 0.3
/** The share of a CPU limit that other processes must use for it to count as shared. */
const MIN_OTHER_SHARE = 0.3
/** The share of the time for which a cgroup must be throttled to count as being at its limit. */
const MIN_THROTTLED_SHARE = 0.05
/** The unit of /proc/stat (USER_HZ). */
const TICK_MS = 10

/** Cumulative times. The cores are those that this process may run on. */
export type CpuTimes = {
  readonly atMs: number
  /** The CPU time of this process, and the time for which its event loop was not idle. */
  readonly ownMs: number
  readonly busyMs: number
  readonly cores: { readonly idleMs: number; readonly usedMs: number } | undefined
  readonly cgroup: { readonly usedMs: number; readonly throttledMs: number } | undefined
}

export function isMachineFull(before: CpuTimes, now: CpuTimes): boolean {
  const [passedMs, ownMs] = [now.atMs - before.atMs, now.ownMs - before.ownMs]
  if (before.cgroup !== undefined && now.cgroup !== undefined) {
    const usedMs = now.cgroup.usedMs - before.cgroup.usedMs
    const isAtLimit = now.cgroup.throttledMs - before.cgroup.throttledMs > MIN_THROTTLED_SHARE * passedMs
    if (isAtLimit) return usedMs - ownMs > MIN_OTHER_SHARE * usedMs
  }
  const isStarved = ownMs < STARVED_FRACTION * (now.busyMs - before.busyMs)
  if (before.cores === undefined || now.cores === undefined) return isStarved
  const [idleMs, usedMs] = [now.cores.idleMs - before.cores.idleMs, now.cores.usedMs - before.cores.usedMs]
  // A server that alone fills a small machine does not count: another such machine would help.
  if (usedMs - ownMs <= MIN_OTHER_CORES * passedMs) return false
  return idleMs < MAX_IDLE_FRACTION * (idleMs + usedMs) || (isStarved && idleMs < MIN_IDLE_CORES * passedMs)
}

/** Reads a file of the kernel, or calls back with '' if there is none. */
export type ReadText = (path: string, done: (text: string) => void) => void

const readKernelFile: ReadText = (path, done) => fs.readFile(path, 'latin1', (error, text) => done(error ? '' : text))

export function readCounters(
  done: (counters: Pick<CpuTimes, 'cores' | 'cgroup'>) => void,
  read: ReadText = readKernelFile,
): void {
  read('/proc/self/cgroup', (membership) =>
    readCgroup(read, membership, (cgroup) =>
      read('/proc/self/status', (status) =>
        read('/proc/stat', (stat) => done({ cores: coresIn(stat, status), cgroup })),
      ),
    ),
  )
}

/** See proc_stat(5), and `Cpus_allowed_list` in proc_pid_status(5). */
function coresIn(stat: string, status: string): CpuTimes['cores'] {
  const ranges = (/^Cpus_allowed_list:\s*(\S+)/m.exec(status)?.[1] ?? '0-Infinity').split(',')
  const bounds = ranges.map((range) => range.split('-').map(Number))
  const isAllowed = (core: number): boolean => bounds.some(([first = 0, last = first]) => core >= first && core <= last)
  const lines = Array.from(stat.matchAll(/^cpu(\d+)((?: +\d+){8})/gm)).filter(([, core]) => isAllowed(Number(core)))
  if (lines.length === 0) return undefined
  let [idleMs, allMs] = [0, 0]
  for (const [, , fields = ''] of lines) {
    const ticks = fields.trim().split(/ +/).map(Number)
    const [, , , idle = 0, ioWait = 0] = ticks
    idleMs += (idle + ioWait) * TICK_MS
    allMs += ticks.reduce((sum, value) => sum + value, 0) * TICK_MS
  }
  return { idleMs, usedMs: allMs - idleMs }
}

const fieldIn = (stat: string, name: string): number => Number(new RegExp(`^${name} (\\d+)$`, 'm').exec(stat)?.[1])

/** See cgroups(7). A container may see its own cgroup as the root of the mount, whatever path it is told. */
function readCgroup(read: ReadText, membership: string, done: (times: CpuTimes['cgroup']) => void): void {
  const readIn = (mount: string, path: string, file: string, then: (text: string) => void): void =>
    read(`${mount}${path}/${file}`, (text) => (text === '' ? read(`${mount}/${file}`, then) : then(text)))
  const finish = (usedMs: number, throttledMs: number): void =>
    done(Number.isNaN(usedMs + throttledMs) ? undefined : { usedMs, throttledMs })
  const version1 = /^\d+:(?:[^:]*,)?cpu(?:,[^:]*)?:(.*)$/m.exec(membership)?.[1]
  if (version1 !== undefined)
    return readIn('/sys/fs/cgroup/cpu', version1, 'cpu.stat', (stat) =>
      readIn('/sys/fs/cgroup/cpuacct', version1, 'cpuacct.usage', (usage) =>
        finish(Number.parseInt(usage, 10) / 1e6, fieldIn(stat, 'throttled_time') / 1e6),
      ),
    )
  const version2 = /^0::(.*)$/m.exec(membership)?.[1]
  if (version2 === undefined) return done(undefined)
  return readIn('/sys/fs/cgroup', version2, 'cpu.stat', (stat) =>
    finish(fieldIn(stat, 'usage_usec') / 1e3, fieldIn(stat, 'throttled_usec') / 1e3),
  )
}
