/** Spawns the watchdog process that unblocks etcd's writes if the cutover (`skein follow finish`) dies or stalls. */
import { fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { ClientOptions } from '../../client/index.ts'
import { refuse } from '../exit.ts'
import { MAX_WRITE_BLOCK_MS, type Watchdog } from '../../ops/follow/index.ts'

/** Client options for the source etcd and the destination Skein cluster. */
export type WatchdogSettings = { readonly etcd: ClientOptions; readonly skein: ClientOptions }

const SCRIPT = fileURLToPath(new URL('guard-process.js', import.meta.url))

/** Resolves once the watchdog process has connected to both etcd and Skein. */
export async function startWatchdog(settings: WatchdogSettings): Promise<Watchdog> {
  // Detached, so that neither Ctrl-C nor a terminal hangup reaches the watchdog.
  const child = fork(SCRIPT, [], {
    detached: true,
    serialization: 'advanced',
    stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
  })
  let hasEnded = false
  const exit = new Promise<void>((resolve) => {
    child.once('exit', () => {
      hasEnded = true
      resolve()
    })
  })
  const ready = await new Promise<unknown>((resolve) => {
    child.once('message', resolve)
    child.once('exit', () => resolve(undefined))
    child.once('error', resolve)
    child.send(settings)
  })
  if (ready !== 'watching') {
    const reason = typeof ready === 'object' && ready !== null && 'problem' in ready ? `: ${String(ready.problem)}` : ''
    return refuse('internal', `the watchdog process did not start${reason}`)
  }
  const endMs = performance.now() + MAX_WRITE_BLOCK_MS
  return {
    abortReason() {
      if (hasEnded) return 'the watchdog process has exited'
      return performance.now() > endMs ? `it took longer than ${MAX_WRITE_BLOCK_MS / 1_000} s` : undefined
    },
    async end() {
      if (child.connected) child.disconnect()
      await exit
    },
  }
}
