/** Checks a key-value history for linearizability, by translating it for `jepsen/linearizability.ts`. */
import { ABSENT, type RegisterAnswer, type RegisterCall } from '../jepsen/model.ts'
import { type ObjectsResult, linearizeObjects, linearizeRegister } from '../jepsen/linearizability.ts'
import type { SearchLimits, Timed } from '../jepsen/search.ts'
import type { Operation } from '../history.ts'

export type CheckOptions = SearchLimits

type Translated = Timed<RegisterCall, RegisterAnswer> & { readonly operation: Operation }

/**
 * Checks each key's operations. A `no` verdict has a small non-linearizable witness on one key, sorted by invocation.
 */
export function checkLinearizable(
  operations: readonly Operation[],
  options: CheckOptions = {},
): ObjectsResult<Operation> {
  const byKey = new Map<string, Translated[]>()
  for (const operation of operations) {
    const one = oneOf(operation)
    const list = byKey.get(operation.key)
    if (list === undefined) byKey.set(operation.key, [one])
    else list.push(one)
  }
  const found = linearizeObjects(byKey, (list) => linearizeRegister(list, ABSENT, options))
  return found.verdict === 'no' ? { ...found, witness: found.witness.map(({ operation }) => operation) } : found
}

function oneOf(operation: Operation): Translated {
  const { call, outcome, invoked, completed } = operation
  const answer = outcome.type === 'answered' ? outcome.answer : undefined
  const translated = (registerCall: RegisterCall, response: RegisterAnswer): Translated => ({
    call: registerCall,
    answer: answer && response,
    invoked,
    completed,
    operation,
  })
  switch (call.type) {
    case 'get':
      return translated({ type: 'read' }, { type: 'read', value: stateOf(answer?.value) })
    case 'put':
      return translated({ type: 'write', value: stateOf(call.value) }, { type: 'write' })
    case 'delete':
      return translated({ type: 'delete' }, { type: 'delete', deleted: answer?.changed })
    case 'compareAndSet':
      return translated(
        { type: 'cas', expected: stateOf(call.expected), value: stateOf(call.value) },
        { type: 'cas', swapped: answer?.changed === true },
      )
    default:
      return call satisfies never
  }
}

/** Prefixes a value, so that it cannot collide with `ABSENT`, the state of a missing key. */
function stateOf(value: string | undefined): string {
  return value === undefined ? ABSENT : `=${value}`
}
