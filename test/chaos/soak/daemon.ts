/** A `skein` command that runs beside the cluster, such as a notary, and the supervisor that the manual asks for. */
import { type CommandLine, createProcess } from '../../../src/lab/real/process.ts'
import type { Soak } from './windows.ts'

export type Daemon = {
  /** Starts it unless it runs. */
  ensureRunning(): void
  kill(): Promise<void>
  isUp(): boolean
}

/** Starts nothing yet. The run fails if the process exits by itself, except with `allowedExitCode`. */
export function createDaemon(soak: Soak, name: string, command: CommandLine, allowedExitCode?: number): Daemon {
  const child = createProcess(command)
  let reported = 0
  const reportExits = (): void => {
    for (const exit of child.crashes.slice(reported))
      if (exit === `exit code ${allowedExitCode}`) soak.log(`${name} has exited with ${exit}`)
      else soak.fail(`${name} exited unexpectedly with ${exit}: ${child.stderrTail.trim()}`)
    reported = child.crashes.length
  }
  return {
    ensureRunning() {
      reportExits()
      if (!child.isUp) child.start()
    },
    async kill() {
      await child.kill()
      reportExits()
    },
    isUp: () => child.isUp,
  }
}
