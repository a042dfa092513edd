/** Reads from Linux's /proc how much CPU time a benchmark and other programs have used. */
import { readdirSync, readFileSync } from 'node:fs'
import { childPids } from './cleanup.ts'

/** The kernel counts CPU time in ticks of 10 ms. */
const TICK_MS = 10

/** The CPU time of a process and its reaped children so far. */
export const spentMs = (pid: number): number => sumOfTimes(pid, 14)

/** The CPU time of a process's running threads so far, to the microsecond. */
export function threadsMs(pid: number): number {
  const nanosecondsOf = (id: string): number => {
    try {
      return Number(readFileSync(`/proc/${pid}/task/${id}/schedstat`, 'latin1').split(' ')[0])
    } catch {
      // The thread has just exited.
      return 0
    }
  }
  return readdirSync(`/proc/${pid}/task`).reduce((sum, id) => sum + nanosecondsOf(id), 0) / 1e6
}

/** The CPU time of this process's reaped children so far. */
export const reapedMs = (): number => sumOfTimes(process.pid, 16)

/** Fields 14 and 15 are the process's own times, and 16 and 17 its children's. */
function sumOfTimes(pid: number, firstField: number): number {
  // The second field is the program's name in brackets.
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? []
  return fields.slice(firstField - 3, 15).reduce((sum, ticks) => sum + Number(ticks), 0) * TICK_MS
}

/** The voluntary context switches of a process's threads so far. */
export function wakeUpsOf(pid: number): number {
  const statuses = readdirSync(`/proc/${pid}/task`).map((id) => readFileSync(`/proc/${pid}/task/${id}/status`, 'utf8'))
  return statuses.reduce((sum, status) => sum + Number(/^voluntary_ctxt_switches:\s+(\d+)/m.exec(status)?.[1]), 0)
}

type Look = { readonly allMs: number; readonly idleMs: number; readonly ownMs: number }

/** Returns a function that gives the CPU share (0 to 1) that other programs have used since this call. */
export function othersShare(): () => number {
  const first = look()
  return () => {
    const now = look()
    const allMs = now.allMs - first.allMs
    const leftMs = now.idleMs - first.idleMs + now.ownMs - first.ownMs
    // The counters are not read atomically, so clamp the result.
    return allMs === 0 ? 0 : Math.min(1, Math.max(0, 1 - leftMs / allMs))
  }
}

function look(): Look {
  // The fields are user, nice, system, idle, iowait, irq, softirq and steal. Those after them are included in the first
  // two.
  const [line = ''] = readFileSync('/proc/stat', 'utf8').split('\n', 1)
  const ticks = line.trim().split(/\s+/).slice(1, 9).map(Number)
  const [, , , idle = 0, waiting = 0] = ticks
  const own = [process.pid, ...childPids()]
  return {
    allMs: ticks.reduce((sum, one) => sum + one, 0) * TICK_MS,
    idleMs: (idle + waiting) * TICK_MS,
    ownMs: own.reduce((sum, pid) => sum + spentMs(pid), 0),
  }
}
