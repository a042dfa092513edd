/** Warns when a call that is meant for unstarted jobs has removed a run, whose finished steps nothing compensates. */
import type { Session } from '../session.ts'
import type { ObservedJob } from '../state/unclaimed.ts'
import { runNamedBy } from './format.ts'

type WarningHost = Pick<Session, 'records' | 'warnSparingly'>

const REMEDIES = {
  cancel: 'use cancel(id, { active: true }) if that is meant, or send the run an event',
  replace: 'send the run an event, or cancel it with active: true first',
  purge: 'cancel jobs one by one to spare those that have the field run',
} as const

export function warnOfDroppedRun({ records, warnSparingly }: WarningHost, call: keyof typeof REMEDIES): void {
  warnSparingly('run-dropped', `${call} drops a job of the queue ${records.name} between its steps: ${REMEDIES[call]}`)
}

/** `job` is what the call has read before its commit. */
export function warnIfStarted(
  host: WarningHost,
  call: 'cancel' | 'replace',
  { state, about, resting }: ObservedJob,
): void {
  if (state.type === 'absent' || runNamedBy(about?.bytes) === undefined) return
  // An active job stays, but yields to its follow-up when it is suspended. With `afterActive`, its worker warns of that.
  const stays = call === 'cancel' ? resting === undefined : about?.value.afterActive === true
  if (state.type === 'active' && stays) return
  warnOfDroppedRun(host, call)
}
