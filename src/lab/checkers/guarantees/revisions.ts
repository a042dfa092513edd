/**
 * Checks etcd's revision guarantees: each effective write has a unique revision, a value is always read with that
 * revision, and revisions respect real time.
 */
import type { Operation } from '../history.ts'
import type { Evidence } from './evidence.ts'

/** Returns the violations of the revision guarantees, each with the conflicting operations. */
export function checkRevisions(operations: readonly Operation[]): readonly Evidence<Operation>[] {
  const found: Evidence<Operation>[] = []
  const writerOf = new Map<number, { readonly written: string; readonly by: Operation }>()
  const revisionOf = new Map<string, { readonly revision: number; readonly by: Operation }>()

  const claim = (revision: number, value: string, by: Operation): void => {
    const written = `${by.key}=${value}`
    const other = writerOf.get(revision)
    if (other !== undefined && other.written !== written) {
      const problem = `revisions: revision ${revision} belongs to ${other.written} and to ${written} (${by.client})`
      found.push({ problem, witness: [other.by, by] })
    }
    const before = revisionOf.get(written)
    if (before !== undefined && before.revision !== revision) {
      const problem = `revisions: ${written} has revisions ${before.revision} and ${revision} (${by.client})`
      found.push({ problem, witness: [before.by, by] })
    }
    writerOf.set(revision, { written, by })
    revisionOf.set(written, { revision, by })
  }

  for (const operation of operations) {
    const { call, client, outcome } = operation
    if (outcome.type !== 'answered') continue
    const { answer } = outcome
    if (call.type === 'put') claim(answer.revision, call.value, operation)
    else if (call.type === 'delete' && answer.changed === true)
      claim(answer.revision, `deleted by ${client}/${answer.revision}`, operation)
    else if (call.type === 'compareAndSet' && answer.changed === true) claim(answer.revision, call.value, operation)
    else if (call.type === 'get' && answer.value !== undefined) claim(answer.modRevision ?? 0, answer.value, operation)
  }
  return [...found, ...backwards(operations)]
}

type Highest = { readonly revision: number; readonly seenBy: Operation | undefined }

/** Checks that a response's revision is at least that of every response that preceded its request. */
function backwards(operations: readonly Operation[]): readonly Evidence<Operation>[] {
  const found: Evidence<Operation>[] = []
  const events: { readonly at: number; readonly operation: Operation; readonly ends: boolean }[] = []
  for (const operation of operations) {
    if (operation.outcome.type !== 'answered') continue
    events.push({ at: operation.invoked, operation, ends: false }, { at: operation.completed, operation, ends: true })
  }
  events.sort((a, b) => a.at - b.at)
  let highest: Highest = { revision: 0, seenBy: undefined }
  const floor = new Map<Operation, Highest>()
  for (const { operation, ends } of events) {
    if (operation.outcome.type !== 'answered') continue
    const { revision } = operation.outcome.answer
    if (!ends) {
      floor.set(operation, highest)
      continue
    }
    const least = floor.get(operation) ?? highest
    if (revision < least.revision) {
      const { client, call, key } = operation
      found.push({
        problem: `revisions: ${client} was answered at revision ${revision} by a ${call.type} of ${key}, asked after ${least.revision} was seen`,
        witness: [...(least.seenBy === undefined ? [] : [least.seenBy]), operation],
      })
    }
    if (revision > highest.revision) highest = { revision, seenBy: operation }
  }
  return found
}
