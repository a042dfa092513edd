/** Runs a program whose work must not outlive a lock that this process holds. */
import { spawn, type SpawnOptions } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { inheritingNohup } from './nohup.ts'
import { findProcess, systemMs, terminateTree, type WatchdogReport } from './process-tree.ts'
import { openStopRelay } from './stop-relay.ts'

type Guard = {
  /** Aborts when the lock no longer protects the program. */
  readonly lost: AbortSignal
  /** How long the lock would last if this process were paused now. */
  readonly remainingMs?: (() => number) | undefined
  /** The time from SIGTERM to SIGKILL if the lock is lost or this process dies. */
  readonly graceMs: number
  /** Resolves to stop the program while the lock is still held, so it may take its time. The reason names the signal. */
  readonly stopRequested?: Promise<string>
  /** Called with a sentence about each process that cannot be ended. */
  readonly onSurvivor: (message: string) => void
}

type Exit = { readonly code: number | null; readonly signal: NodeJS.Signals | null }

/** How long the rest of a tree may outlive a stopped program. */
const ORPHAN_GRACE_MS = 10_000
/** Ctrl-C has reached the descendants too, and SIGTERM at the program's exit would cut short their clean-up. */
const CTRL_C_GRACE_MS = 5_000
const REPORT_EVERY_MS = 200

/**
 * Resolves with the program's exit, and rejects if it cannot be started. If it is stopped or dies of a signal, its whole
 * process tree has ended by then. A program that exits by itself keeps its background processes.
 */
export async function runGuarded(
  program: string,
  args: readonly string[],
  options: SpawnOptions,
  guard: Guard,
): Promise<Exit> {
  const marker = `SKEIN_TREE_${randomBytes(12).toString('hex')}`
  const script = fileURLToPath(new URL('tree-watchdog.js', import.meta.url))
  // Its own session keeps it alive if this process group is killed.
  const watchdog = spawn(process.execPath, [script, marker, String(guard.graceMs)], {
    stdio: ['pipe', 'ignore', 'inherit'],
    detached: true,
  })
  await once(watchdog, 'spawn')
  watchdog.stdin.on('error', () => undefined)
  let reporting: NodeJS.Timeout | undefined
  let root: WatchdogReport['root']
  const relay = guard.stopRequested && openStopRelay(guard.stopRequested, () => isInOwnGroup(root))
  try {
    // The marker alone must do if this process dies or is paused right after the spawn.
    reportTo(watchdog.stdin, undefined, guard)
    const [file, ...words] = inheritingNohup(program, args)
    const child = spawn(file, words, { ...options, env: { ...options.env, [marker]: '1' } })
    root = child.pid === undefined ? undefined : findProcess(child.pid)
    const report = (): void => reportTo(watchdog.stdin, root, guard)
    report()
    reporting = setInterval(report, REPORT_EVERY_MS)
    const exited = once(child, 'exit').then(([code, signal]): Exit => ({ code, signal }))
    const lost = abortOf(guard.lost).then(report)
    await Promise.race([exited, lost, abortOf(relay?.missed)])
    // Ctrl-C reaches the program too, whose exit may be reported first.
    await nextTurn()
    const isStopped = (await relay?.wasRequested()) === true
    const isInterrupted = guard.lost.aborted || isStopped || child.signalCode !== null
    if (!isInterrupted) return await exited

    let deadlineMs = Number.POSITIVE_INFINITY
    const killWithin = (ms: number): void => void (deadlineMs = Math.min(deadlineMs, performance.now() + ms))
    if (guard.lost.aborted) killWithin(guard.graceMs)
    else void lost.then(() => killWithin(guard.graceMs))
    void exited.then(() => killWithin(ORPHAN_GRACE_MS))
    // Where processes cannot be listed, at least the program ends.
    if (root === undefined) child.kill('SIGTERM')
    const sparedUntilMs = isStopped ? performance.now() + CTRL_C_GRACE_MS : 0
    await terminateTree(
      { marker, root },
      {
        isOverdue: () => performance.now() >= deadlineMs,
        isSpared: () => !guard.lost.aborted && relay?.missed.aborted === false && performance.now() < sparedUntilMs,
        onSurvivor: guard.onSurvivor,
      },
    )
    return await exited
  } finally {
    clearInterval(reporting)
    relay?.close()
    watchdog.kill('SIGKILL')
  }
}

/** Whether a signal to this process's group reaches the program. `timeout`, for one, makes a group of its own. */
function isInOwnGroup(root: WatchdogReport['root']): boolean {
  const current = root && findProcess(root.pid)
  return current === undefined || current.group === findProcess(process.pid)?.group
}

function reportTo(watchdog: NodeJS.WritableStream, root: WatchdogReport['root'], { lost, remainingMs }: Guard): void {
  // After a loss, this process ends the tree itself.
  const expiresMs = lost.aborted || remainingMs === undefined ? undefined : systemMs() + remainingMs()
  watchdog.write(`${JSON.stringify({ root, expiresMs } satisfies WatchdogReport)}\n`)
}

function abortOf(signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted === true) resolve()
    else signal?.addEventListener('abort', () => resolve(), { once: true })
  })
}
