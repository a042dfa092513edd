/** The `LOCK` file of a locked directory. It names the holder, for operators and for error messages. */
import fs from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
// The global `performance` may have been replaced by a test runner with one that has only a clock.
import { performance } from 'node:perf_hooks'
import { failure, type Failure } from '../../base/index.ts'

const MAX_LENGTH = 512

/** The lock holder, as named in the `LOCK` file. `host` is empty if an older version wrote the file. */
export type Owner = { readonly processId: number; readonly host: string; readonly text: string }

export function ownerFile(directory: string): string {
  return join(directory, 'LOCK')
}

/** Describes this process by pid, start time (pids are reused) and host. */
export function describeSelf(): string {
  return `${process.pid} ${Math.round(performance.timeOrigin)} ${hostname()}\n`
}

/** Reads the lock holder from the `LOCK` file. Undefined if the file is absent or unparsable. */
export async function readOwner(directory: string): Promise<Owner | undefined> {
  const content = await fs.promises.readFile(ownerFile(directory), 'latin1').catch(() => '')
  const text = content.slice(0, MAX_LENGTH)
  const [, processId, host = ''] = /^(\d+) \d+(?: (\S+))?/.exec(text) ?? []
  return processId === undefined ? undefined : { processId: Number(processId), host, text }
}

export const isThisProcess = ({ processId, host }: Owner): boolean => processId === process.pid && host === hostname()

/** The `data-in-use` error for a lock holder on this machine or in this container, named by its process id. */
export function usedByProcess(path: string, owner: Owner | undefined): Failure {
  if (owner === undefined) return failure('data-in-use', `${path} is in use by another process`, { path })
  const { processId } = owner
  if (isThisProcess(owner)) {
    const message = `${path} is already in use by this process (process ${processId})`
    const hint = 'Reuse or close what has opened it, or choose another directory.'
    return { ...failure('data-in-use', message, { path, processId, isThisProcess: true }), hint }
  }
  return failure('data-in-use', `${path} is in use by process ${processId}`, { path, processId })
}

/**
 * The `data-in-use` error for a lock holder in another container. It names the host too, as process ids differ there.
 */
export function usedByContainer(path: string, owner: Owner | undefined): Failure {
  const who = owner === undefined || owner.host === '' ? '' : `: process ${owner.processId} of host ${owner.host}`
  return {
    ...failure('data-in-use', `${path} is in use by a server in another container or network namespace${who}`, {
      path,
      ...(owner !== undefined && owner.host !== '' && { host: owner.host }),
    }),
    hint: 'Stop that server, or wait until it exits. Each server needs its own data directory.',
  }
}
