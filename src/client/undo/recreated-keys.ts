/**
 * Narrows the ABA gap of compare-and-swap on a missing key: one that was created and deleted again after the undo's last
 * revision compares as unchanged. Only the history shows the difference, so it is read before the first write,
 * and again before each transaction that creates keys. No comparison sees a deletion between that read and the commit.
 */
import { compareBytes, latin1 } from '../../platform/base/index.ts'
import { keyAfter, type Interval } from '../base/bytes.ts'
import { codecs } from '../base/codec.ts'
import { readBounds, visitChanges } from '../keys/history.ts'
import { when } from '../keys/transaction.ts'
import type { Call, CallOptions } from '../rpc/index.ts'
import { hasCode, type KeyName } from './snapshots.ts'
import { actionOf, MAX_KEPT_PLAN_BYTES, memoryOf, type UndoStep, type Write } from './step.ts'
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
    // A kept plan is one group, so that it needs no old history after its first write.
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
  const between = { after: untilRevision, through: revisionBefore }
  await visitChanges(call, range, between, options, ({ kv }) => unchanged.delete(latin1(kv.key)))
  return steps.map((step) => (step.type === 'skip' ? step : conflictIf(step, (name) => !unchanged.has(name))))
}

function conflictIf(step: Write, hasChanged: (name: KeyName) => boolean): Write {
  const changed = createdBy(step).find((key) => hasChanged(latin1(key)))
  if (changed === undefined) return step
  // The step also requires that the key is missing, so it fails. It is sent all the same, because the writer then
  // tells a conflict from a step that an earlier run has made.
  return { ...step, guards: [...(step.guards ?? []), when(codecs.bytes, changed).exists().compare] }
}

/** Follows what other clients delete in the undo's range while it runs. */
export interface LiveDeletions {
  /** Makes each step conflict that would create a key which was deleted since the undo's start. */
  guard(steps: readonly Write[]): Promise<readonly Write[]>
  /** Notes a revision that the undo itself has written. */
  ignore(revision: number): void
}

export function followDeletions(
  call: Call,
  range: Interval,
  { revisionBefore }: Revisions,
  options: CallOptions,
): LiveDeletions {
  const deleted = new Set<KeyName>()
  const ownRevisions = new Set<number>()
  let readRevision = revisionBefore

  const catchUp = async (): Promise<void> => {
    try {
      readRevision = await visitChanges(call, range, { after: readRevision }, options, ({ kv, isDeletion }) => {
        if (isDeletion && !ownRevisions.has(kv.modRevision)) deleted.add(latin1(kv.key))
      })
      ownRevisions.clear()
    } catch (error) {
      // The history that the undo reverts is then gone too, so stopping would lose the keys that it has in memory.
      if (!hasCode(error, 'compacted')) throw error
      readRevision = (await readBounds(call, { ...range, ...options })).oldestRevision - 1
      await catchUp()
    }
  }

  return {
    async guard(steps) {
      if (steps.every((step) => createdBy(step).length === 0)) return steps
      await catchUp()
      return steps.map((step) => conflictIf(step, (name) => deleted.has(name)))
    },
    ignore(revision) {
      // Without other writers, the undo never reads its own writes back.
      if (revision === readRevision + 1) readRevision = revision
      else ownRevisions.add(revision)
    },
  }
}
