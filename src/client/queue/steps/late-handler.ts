/**
 * A run is suspended once all of its calls wait, although its handler may also await I/O, as after a `Promise.race` whose
 * loser still waits. If the handler then continues, the run is woken, and from then on lingers before each suspension.
 */
import { isError } from '../../../platform/base/index.ts'
import type { AttemptDriver } from '../worker/attempt-driver.ts'
import { wakeJob } from './wake.ts'

const LINGER_MS = { least: 100, afterAbort: 2_000, most: 10_000 } as const

/** `thrown` is the handler's error, if it has continued by throwing. */
export async function resumeLateHandler(attempt: AttemptDriver, lateMs: number, thrown: unknown): Promise<void> {
  const { session, claim, writer } = attempt
  const { run = '', lingerMs: lingeredMs = 0 } = writer.claim.about?.value ?? {}
  session.warnSparingly(
    'step-delayed',
    `a handler of the queue ${session.records.name} was suspended while it awaited something other than a step: move that into job.step`,
  )
  // The suspension has aborted `job.signal`, so the time that the I/O needs is unknown.
  const wasAborted =
    thrown !== undefined && (thrown === attempt.signal().reason || (isError(thrown) && thrown.name === 'AbortError'))
  const neededMs = Math.ceil(lingeredMs + lateMs)
  const lingerMs = wasAborted ? LINGER_MS.afterAbort : Math.min(LINGER_MS.most, LINGER_MS.least + 2 * neededMs)
  if (lingerMs <= neededMs) return
  await attempt.until(({ type }) => type === 'ended')
  await wakeJob(session, claim.job.key, { run, lingerMs })
}
