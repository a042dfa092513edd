/** Runs the operator's program with the number of servers in its environment. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Resize } from '../../scale/index.ts'

/** A hook that hangs would hold the lock, and so block all others. */
const LIMIT_MS = 600_000

/** Runs `program` without a shell. If a signal aborts, or after ten minutes, it is killed with its children. */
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
  // Its output goes to standard error, which keeps `--json` parsable.
  const child = spawn(program, [], { stdio: ['ignore', 2, 2], env, detached: true })
  const kill = (): void => {
    if (child.pid !== undefined && child.exitCode === null && child.signalCode === null)
      process.kill(-child.pid, 'SIGKILL')
  }
  const timer = setTimeout(kill, LIMIT_MS)
  for (const signal of signals) signal?.addEventListener('abort', kill)
  try {
    const [code, signal] = (await once(child, 'exit')) as [number | null, string | null]
    if (code !== 0) throw new Error(`${program} ${code === null ? `was ended by ${signal}` : `exited with ${code}`}`)
  } finally {
    clearTimeout(timer)
    for (const signal of signals) signal?.removeEventListener('abort', kill)
  }
}
