/**
 * Tells servers that are slow from servers that are gone. On a busy machine an answer takes seconds, and whoever took
 * that for a dead server would restart it just then.
 */
import { SkeinError } from '../../platform/base/index.ts'
import type { Asked, Standing } from './standing.ts'

/** Returns whether an error says only that no answer came in time, and not that nobody is there. */
export function isSlowness(error: unknown): boolean {
  if (!(error instanceof SkeinError)) return false
  const { code, message } = error
  return code === 'timed-out' || code === 'outcome-unknown' || /did not answer in time$|does not answer$/.test(message)
}

/**
 * The servers that run as far as is known, and have not answered in time. If others answer, one of them must be
 * connected with the silent one, or a supervisor must know that it runs: otherwise it is cut off from them as well.
 */
export function busyIn({ asked }: Pick<Standing, 'asked'>): readonly Asked[] {
  const doesAnyAnswer = asked.some(({ status }) => status !== undefined)
  return asked.filter(
    ({ status, isSilent, seenBy, process }) =>
      status === undefined &&
      isSilent === true &&
      (process === 'up' || (process === undefined && (seenBy !== undefined || !doesAnyAnswer))),
  )
}

/** What to do about servers that are busy. */
export const LET_THEM_WORK =
  'Do not restart them: writes may still go through. Ask again, and check their CPU, their disks and the network.'
