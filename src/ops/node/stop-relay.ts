/**
 * Decides whether a stop request must be passed on to a child program. A terminal signals the whole process group, and a
 * second signal would cut off the program's clean-up. Node.js does not reveal a signal's sender, so an idle shell in the
 * same group is the witness: it dies of a signal to the group, and outlives one to this process alone.
 */
import { spawn } from 'node:child_process'
import { OUTLIVES_TERMINAL } from './nohup.ts'
import { STOP_SIGNALS } from './stop-signals.ts'

export interface StopRelay {
  /** Aborts on a stop request that has not reached the program. */
  readonly missed: AbortSignal
  /** Resolves with whether there was any stop request, once it is known whether the program got it. */
  wasRequested(): Promise<boolean>
  close(): void
}

/** A witness that died this long before a request has not died of the same signal. */
const SAME_SIGNAL_MS = 1_000

type Death = { readonly signal: NodeJS.Signals | null; readonly atMs: number }

/** Call before the program starts. `requested` resolves with the first request's signal, or with another reason. */
export function openStopRelay(requested: Promise<string>, isProgramInGroup: () => boolean): StopRelay {
  const script = `${OUTLIVES_TERMINAL ? 'trap "" HUP; ' : ''}read -r nothing`
  const witness = spawn('/bin/sh', ['-c', script, 'skein-witness'], { stdio: ['pipe', 'ignore', 'ignore'] })
  witness.stdin.on('error', () => undefined)
  const death = new Promise<Death | undefined>((resolve) => {
    witness.on('exit', (_code, signal) => resolve({ signal, atMs: performance.now() }))
    witness.on('error', () => resolve(undefined))
  })
  const missed = new AbortController()
  let first: { readonly reason: string; readonly decided: Promise<void> } | undefined

  const decide = async (reason: string): Promise<void> => {
    const requestedMs = performance.now()
    witness.stdin.end()
    const died = await death
    const hasReachedGroup = died?.signal === reason && requestedMs - died.atMs < SAME_SIGNAL_MS
    if (!hasReachedGroup || !isProgramInGroup()) missed.abort()
  }
  const onRequest = (reason: string): void => {
    first ??= { reason, decided: decide(reason) }
    // A repeated signal is a second Ctrl-C, or the copy that npm and sudo forward.
    if (reason !== first.reason) missed.abort()
  }
  void requested.then(onRequest)
  for (const signal of STOP_SIGNALS) process.on(signal, onRequest)
  return {
    missed: missed.signal,
    async wasRequested() {
      await first?.decided
      return first !== undefined
    },
    close() {
      for (const signal of STOP_SIGNALS) process.off(signal, onRequest)
      witness.kill('SIGKILL')
    },
  }
}
