/**
 * Closes the ABA gap of compare-and-swap on a missing key: one that was created and deleted again after the undo's last
 * revision compares as unchanged. Only the history shows the difference.
 */
import { compareBytes, latin1 } from '../../platform/base/index.ts'
import { keyAfter } from '../bytes.ts'
import { codecs } from '../codec.ts'
import { changedKeys } from '../keys/history.ts'
import { when } from '../keys/transaction.ts'
import type { Call, CallOptions } from '../rpc/index.ts'
import { actionOf, MAX_KEPT_PLAN_BYTES, memoryOf, type UndoStep } from './step.ts'
import type { UndoResult } from './types.ts'

type Revisions = Pick<UndoResult, 'untilRevision' | 'revisionBefore'>

/** Makes each step conflict that would create a key which changed between `untilRevision` and the undo's start. */
export async function* guardRecreatedKeys(
  call: Call,
  steps: AsyncIterable<UndoStep> | Iterable<UndoStep>,
  revisions: Revisions,
  options: CallOptions,
): AsyncGenerator<UndoStep> {
  if (revisions.untilRevision === revisions.revisionBefore) {
    yield* steps
    return
  }
  let group: UndoStep[] = []
  let sizeBytes = 0
  for await (const step of steps) {
    group.push(step)
    sizeBytes += memoryOf(step)
    // A kept plan is one group, so that it reads no history after its first write.
    if (sizeBytes <= MAX_KEPT_PLAN_BYTES) continue
    yield* await guard(call, group, revisions, options)
    ;[group, sizeBytes] = [[], 0]
  }
  yield* await guard(call, group, revisions, options)
}

function createdBy(step: UndoStep): readonly Uint8Array[] {
  if (step.type === 'skip') return []
  return step.changes.filter((change) => actionOf(change) === 'create').map(({ key }) => key)
}

async function guard(
  call: Call,
  steps: readonly UndoStep[],
  { untilRevision, revisionBefore }: Revisions,
  options: CallOptions,
): Promise<readonly UndoStep[]> {
  const created = steps.flatMap(createdBy).toSorted(compareBytes)
  const [first, last] = [created[0], created.at(-1)]
  if (first === undefined || last === undefined) return steps
  const range = { key: first, rangeEnd: keyAfter(last) }
  const unchanged = new Set(created.map((key) => latin1(key)))
  for await (const key of changedKeys(call, range, { after: untilRevision, through: revisionBefore }, options))
    unchanged.delete(latin1(key))

  return steps.map((step) => {
    const changed = createdBy(step).find((key) => !unchanged.has(latin1(key)))
    if (step.type === 'skip' || changed === undefined) return step
    // The step also requires that the key is missing, so it fails. It is sent all the same, because the writer then
    // tells a conflict from a step that an earlier run has made.
    return { ...step, guards: [...(step.guards ?? []), when(codecs.bytes, changed).exists().compare] }
  })
}
