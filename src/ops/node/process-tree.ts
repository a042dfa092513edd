/**
 * Finds and terminates a program's process tree.
 *
 * A process group would be simpler, but Node.js creates one only together with a session, which has no controlling
 * terminal: Ctrl-C and prompts on /dev/tty would stop working. So members are found by their parent, and orphans by a
 * variable that they have inherited.
 */
import { spawnSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { readProc } from './nohup.ts'

export type ProcessTree = {
  /** The name of an environment variable that only this tree has. */
  readonly marker: string
  /** The program, unless it has not started or has already exited. */
  readonly root?: Process | undefined
}

type Process = {
  readonly pid: number
  readonly parent: number
  readonly group: number
  /** Tells a process from a later one with the same id. */
  readonly startTime: string
}

/** What a watchdog learns from its parent. `expiresMs` is the lease's expiry, by `systemMs`. */
export type WatchdogReport = Pick<ProcessTree, 'root'> & { readonly expiresMs?: number | undefined }

/** A monotonic clock that all processes share. */
export const systemMs = (): number => Number(process.hrtime.bigint() / 1_000_000n)

const POLL_MS = 50
/** A process that outlives SIGKILL for this long is stuck in the kernel, as on a dead NFS mount. */
const STUCK_MS = 2_000
const HAS_PROC = process.platform === 'linux'

/** Returns a running process. A zombie does not count: a container may have no init that reaps it. */
export function findProcess(pid: number): Process | undefined {
  if (!HAS_PROC) return listWithPs().find((listed) => listed.pid === pid)
  const stat = readProc(`${pid}/stat`)
  // The command's name, in parentheses, may contain anything.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  const [state, parent, group] = fields
  const startTime = fields[19]
  if (startTime === undefined || state === 'Z') return undefined
  return { pid, parent: Number(parent), group: Number(group), startTime }
}

function listProcesses(): readonly Process[] {
  if (!HAS_PROC) return listWithPs()
  return readdirSync('/proc').flatMap((name) => (/^\d+$/.test(name) ? (findProcess(Number(name)) ?? []) : []))
}

/** Lists the running processes on systems without /proc. */
function listWithPs(): readonly Process[] {
  const columns = ['pid', 'ppid', 'pgid', 'stat', 'lstart'].flatMap((column) => ['-o', `${column}=`])
  const table = spawnSync('ps', ['-A', ...columns], { encoding: 'utf8' }).stdout ?? ''
  return [...table.matchAll(/^ *(\d+) +(\d+) +(\d+) +[^Z ]\S* +(.+)$/gm)].map(
    ([, pid, parent, group, startTime = '']) => ({
      pid: Number(pid),
      parent: Number(parent),
      group: Number(group),
      startTime,
    }),
  )
}

/** Returns the tree's running processes, parents first. Those in `known` stay members when they are orphaned. */
function membersOf(marker: string, known: readonly Process[]): readonly Process[] {
  const processes = listProcesses()
  const startTimes = new Map(known.map(({ pid, startTime }) => [pid, startTime]))
  const isKnown = ({ pid, startTime }: Process): boolean => startTimes.get(pid) === startTime
  const isMarked = ({ pid }: Process): boolean => readProc(`${pid}/environ`).split('\0').includes(`${marker}=1`)
  const dependants = new Map(processes.map(({ pid }): [number, Process[]] => [pid, []]))
  for (const listed of processes) {
    dependants.get(listed.parent)?.push(listed)
    if (listed.group !== listed.pid) dependants.get(listed.group)?.push(listed)
  }
  const found = processes.filter((listed) => isKnown(listed) || isMarked(listed))
  const foundIds = new Set(found.map(({ pid }) => pid))
  const members = new Set(found.filter(({ parent }) => !foundIds.has(parent)))
  // A Set's iterator also visits what is added meanwhile, so this is a breadth-first search.
  for (const { pid } of members) for (const dependant of dependants.get(pid) ?? []) members.add(dependant)
  return [...members]
}

type Escalation = {
  /** Whether it is time for SIGKILL. */
  readonly isOverdue: () => boolean
  /** While this is true, nothing gets SIGTERM. */
  readonly isSpared?: () => boolean
  /** Called once for each process that cannot be ended, with a sentence about it. */
  readonly onSurvivor: (message: string) => void
}

/** Sends the tree SIGTERM, and later SIGKILL. Resolves when none of its processes is left. */
export async function terminateTree(
  { marker, root }: ProcessTree,
  { isOverdue, isSpared, onSurvivor }: Escalation,
): Promise<void> {
  let members = membersOf(marker, root === undefined ? [] : [root])
  const reported = new Set<number>()
  const report = (pid: number, why: string): void => {
    if (!reported.has(pid)) onSurvivor(`process ${pid} cannot be ended, and still runs: ${why}`)
    reported.add(pid)
  }
  // Parents come first, or a shell would start its next command.
  const signalAll = (signal: NodeJS.Signals): void => {
    for (const { pid } of members) if (!isSignalAllowed(pid, signal)) report(pid, 'it belongs to another user')
  }
  let isTermSent = false
  let killedMs: number | undefined
  for (let emptyScans = 0; emptyScans < 2;) {
    if (isOverdue()) {
      signalAll('SIGKILL')
      killedMs ??= systemMs()
      if (systemMs() - killedMs > STUCK_MS) for (const { pid } of members) report(pid, 'SIGKILL has had no effect')
    } else if (!isTermSent && isSpared?.() !== true) {
      // Only once: later processes belong to a clean-up, and may finish.
      signalAll('SIGTERM')
      isTermSent = true
    }
    if (members.length > 0) await sleep(POLL_MS)
    members = membersOf(marker, members)
    // A scan is not atomic: it misses a process that forks and exits meanwhile.
    emptyScans = members.length === 0 ? emptyScans + 1 : 0
  }
}

/** Sends a signal. A process that has exited meanwhile needs none. */
function isSignalAllowed(pid: number, signal: NodeJS.Signals): boolean {
  try {
    return process.kill(pid, signal)
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'EPERM'
  }
}
