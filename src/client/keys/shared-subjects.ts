/**
 * Servers decide every condition on the state before a transaction, and let it write a key only once. So operations that
 * concern the same thing, such as one job, are combined before they are sent, to act as they would in order.
 */
import type { Operation, OperationSubject } from './operation.ts'

type OperationList = readonly Operation<unknown>[]

export const hasSubjects = (operations: OperationList): boolean =>
  operations.some(({ subject, parts }) => subject !== undefined || parts !== undefined)

/** Returns an operation for each of one branch, with the same result type. */
export function combineSubjects(operations: OperationList): OperationList {
  if (operations.length < 2 || !hasSubjects(operations)) return operations
  const leaves = leavesOf(operations)
  const groups = new Map<string, { readonly subject: OperationSubject; readonly positions: number[] }>()
  for (const [position, { subject }] of leaves.entries()) {
    if (subject === undefined) continue
    const group = groups.get(subject.name) ?? { subject, positions: [] }
    group.positions.push(position)
    groups.set(subject.name, group)
  }
  const combined = [...leaves]
  for (const { subject, positions } of groups.values()) {
    if (positions.length === 1) continue
    const members = subject.combine(positions.map((position) => leaves[position] as Operation<unknown>))
    for (const [i, position] of positions.entries()) combined[position] = members[i] as Operation<unknown>
  }
  return combined.every((leaf, i) => leaf === leaves[i]) ? operations : withLeaves(operations, combined.values())
}

const leavesOf = (operations: OperationList): OperationList =>
  operations.flatMap((operation) => {
    const parts = partsOf(operation)
    return parts === undefined ? operation : leavesOf(parts.operations)
  })

/** A copy with another `read` or request is no longer made of its parts alone. */
const partsOf = ({ parts, read }: Operation<unknown>): Operation<unknown>['parts'] =>
  parts?.read === read ? parts : undefined

function withLeaves(operations: OperationList, leaves: Iterator<Operation<unknown>, undefined>): OperationList {
  return operations.map((operation) => {
    const parts = partsOf(operation)
    if (parts === undefined) return leaves.next().value as Operation<unknown>
    return parts.rebuild(withLeaves(parts.operations, leaves))
  })
}
