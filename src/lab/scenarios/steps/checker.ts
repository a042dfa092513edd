/** Checks the effects of the scenario `steps`, once all of its runs have ended. */
import type { Entry } from '../../../client/index.ts'
import { EFFECTS, MERGED, type Plan } from './application.ts'

export type ExpectedOrder = {
  readonly plan: Plan
  isAcknowledged: boolean
  /** Whether its payment is known to have committed. */
  isPaid?: boolean
  /** `revision` was read after the removal had succeeded. */
  removal?: { readonly revision: number | undefined }
}

/** The revisions between which an undo may have reverted the queues. */
export type UndoneRange = { revision: number; untilRevision: number; isDone: boolean }

export type StepsHistory = {
  readonly orders: ReadonlyMap<string, ExpectedOrder>
  readonly undos: readonly UndoneRange[]
  readonly effects: readonly Pick<Entry<string>, 'key' | 'value' | 'version' | 'createRevision' | 'modRevision'>[]
  readonly reserved: number
  readonly completed: number
}

export function checkEffects({ orders, undos, effects, reserved, completed }: StepsHistory): readonly string[] {
  const problems: string[] = []
  let reservations = 0
  let completions = 0
  for (const { key, value, version, createRevision, modRevision } of effects) {
    const [order = '', step = ''] = key.split('/')
    if (step === 'reserve') reservations += version
    if (step === 'done') completions += version
    // An undo repeats the steps between its revisions. One of them may push children again, whenever those first ran.
    const isUndone = undos.some(
      ({ revision, untilRevision }) =>
        createRevision > revision && (createRevision <= untilRevision || step.startsWith('part')),
    )
    if (version > 1 && !isUndone) problems.push(`step-twice: the writes of ${key} have committed ${version} times`)
    if (step === 'settled' && value !== 'shipped' && orders.get(order)?.isPaid === true)
      problems.push(`step-timeout: the payment of ${order} was accepted, and ignored (STEP-30)`)
    if (undos.length > 0) continue
    if (modRevision > (orders.get(order)?.removal?.revision ?? Infinity))
      problems.push(`step-cancelled: ${key} has committed after its order was cancelled`)
    if (step === 'merge' && value !== MERGED) problems.push(`step-children: ${order} got the outcomes ${value}`)
  }
  if (reserved !== reservations)
    problems.push(`step-isolation: ${reservations} reservations have counted to ${reserved}`)
  if (completed !== completions) problems.push(`job-isolation: ${completions} completions have counted to ${completed}`)

  const written = new Set(effects.map(({ key }) => key))
  for (const [order, { plan, isAcknowledged, removal }] of orders) {
    if (undos.length === 0 && written.has(`${order}/bid`) && written.has(`${order}/withdrawal`))
      problems.push(`step-race: both branches of a race of ${order} have committed`)
    const mustComplete = written.has(`${order}/done`) || (isAcknowledged && removal === undefined)
    const missing = ['reserve', 'charge', ...EFFECTS[plan], 'done'].filter((step) => !written.has(`${order}/${step}`))
    if (mustComplete && missing.length > 0) problems.push(`step-lost: ${order} has ended without ${missing.join(', ')}`)
  }
  return problems
}
