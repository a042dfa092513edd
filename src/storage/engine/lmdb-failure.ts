/** Diagnoses failed LMDB commits. Only a full disk may be retried, and LMDB's own error can be wrong or missing. */
import { failure, messageOf, type Failure, type Result } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { WhenReported } from './lmdb-writer.ts'

const SHORT_WRITE = /EIO|Input\/output error/i
const PROBE_FILE = 'space.probe'
const PROBE_PART: Uint8Array = new Uint8Array(256 * 1024)
const PROBE_PARTS = 32
const FULL = /MDB_MAP_FULL|ENOSPC|EDQUOT|No space left|quota exceeded/i
/** Stands in for a missing LMDB error. Treated like a short write, so a free-space probe decides. */
const UNKNOWN_IO_ERROR = new Error('Input/output error, without details from the library')

/**
 * Finds the cause of a rejected commit. For some errors lmdb never settles `commitError`, so stop waiting once it has
 * processed the transaction's outcome.
 */
export function causeOf(
  world: Pick<World, 'endOfTurn'>,
  error: unknown,
  whenReported: WhenReported,
  then: (cause: unknown) => void,
): void {
  const cause = (error as { readonly commitError?: Promise<never> }).commitError
  if (cause === undefined) return then(error)
  let isReported = false
  const report = (why: unknown): void => {
    if (isReported) return
    isReported = true
    then(why)
  }
  cause.then(report, report)
  whenReported(() => world.endOfTurn(() => report(UNKNOWN_IO_ERROR)))
}

/** Classifies a commit error. LMDB reports a short write as EIO even on a full disk, so probe for free space. */
export function classifyFailure(world: World, directory: string, cause: unknown, then: (why: Failure) => void): void {
  const why = commitFailure(cause)
  if (why.code === 'disk-full' || !SHORT_WRITE.test(why.message)) return then(why)
  probeSpace(world, directory, (full) => then(full ?? why))
}

/** Probes for free space with a temporary file the size of a few commits. Yields `disk-full` if it does not fit. */
export function probeSpace(world: World, directory: string, then: (full: Failure | undefined) => void): void {
  const { disk } = world
  const path = `${directory}/${PROBE_FILE}`
  const end = (result: Result<unknown>): void =>
    disk.remove(path, () => then(!result.ok && result.error.code === 'disk-full' ? result.error : undefined))
  disk.open(path, { create: true }, (opened) => {
    if (!opened.ok) return end(opened)
    const file = opened.value
    const parts = Array.from({ length: PROBE_PARTS }, () => PROBE_PART)
    file.write(0, parts, (written) => {
      if (!written.ok) return file.close(() => end(written))
      file.datasync((synced) => file.close(() => end(synced)))
    })
  })
}

export function commitFailure(error: unknown): Failure {
  const message = messageOf(error)
  return failure(FULL.test(message) ? 'disk-full' : 'disk-failed', `the engine cannot commit: ${message}`)
}
