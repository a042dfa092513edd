/** Runs the operator's program with the number of servers in its environment. */
import { runGuarded } from '../index.ts'
import type { Resize } from '../../scale/index.ts'

/** A hook that hangs would hold the lock, and so block all others. */
const LIMIT_MS = 600_000

/** Runs `program` without a shell. Its process tree is killed if a signal aborts, this process dies, or time is up. */
export async function runCommand(
  program: string,
  { servers, isGrowOnly, prefix, first }: Resize,
  signals: readonly (AbortSignal | undefined)[],
): Promise<void> {
  const env = {
    ...process.env,
    SKEIN_SERVERS: `${servers}`,
    SKEIN_GROW_ONLY: isGrowOnly ? '1' : '',
    SKEIN_SLOT_PREFIX: prefix,
    SKEIN_FIRST_SLOT: `${first}`,
  }
  if (signals.some((signal) => signal?.aborted)) throw new Error(`${program} was not run, because the lock was lost`)
  const lost = new AbortController()
  const kill = (): void => lost.abort()
  const timer = setTimeout(kill, LIMIT_MS)
  for (const signal of signals) signal?.addEventListener('abort', kill)
  try {
    // Its output goes to standard error, which keeps `--json` parsable.
    const { code, signal } = await runGuarded(
      program,
      [],
      { stdio: ['ignore', 2, 2], env, detached: true },
      { lost: lost.signal, graceMs: 0, onSurvivor: (message) => void process.stderr.write(`skein: ${message}\n`) },
    )
    if (code !== 0) throw new Error(`${program} ${code === null ? `was ended by ${signal}` : `exited with ${code}`}`)
  } finally {
    clearTimeout(timer)
    for (const signal of signals) signal?.removeEventListener('abort', kill)
  }
}
