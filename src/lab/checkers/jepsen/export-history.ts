/** Exports a history in the `skein` format, for other checkers. */
import type { Call, Operation } from '../history.ts'

/** One line per event, in order. An indeterminate operation has no completion line. */
export function historyLines(operations: readonly Operation[]): readonly string[] {
  const events: { readonly at: number; readonly operation: Operation; readonly isEnd: boolean }[] = []
  for (const operation of operations) {
    events.push({ at: operation.invoked, operation, isEnd: false })
    if (operation.outcome.type === 'answered') events.push({ at: operation.completed, operation, isEnd: true })
  }
  events.sort((a, b) => a.at - b.at)
  const processOf = createProcesses()
  return events.map(({ operation, isEnd }) => {
    const { key, call } = operation
    const process = processOf(operation, isEnd)
    const { f, asked: request } = invocationOf(call)
    const type = isEnd ? 'ok' : 'invoke'
    return `${JSON.stringify({ process, type, f, key, value: isEnd ? resultOf(operation, request) : request })}\n`
  })
}

/**
 * Maps clients to Jepsen processes, which are sequential. Concurrent or indeterminate operations need extra processes.
 */
function createProcesses(): (operation: Operation, isEnd: boolean) => string {
  const busy = new Map<string, Operation>()
  const names = new Map<Operation, string>()
  return (operation, isEnd) => {
    const known = names.get(operation)
    if (known !== undefined) {
      if (isEnd) busy.delete(known)
      return known
    }
    let name = operation.client
    for (let n = 2; busy.has(name); n++) name = `${operation.client}.${n}`
    busy.set(name, operation)
    names.set(operation, name)
    return name
  }
}

function invocationOf(call: Call): { readonly f: string; readonly asked: unknown } {
  switch (call.type) {
    case 'get':
      return { f: 'read', asked: null }
    case 'put':
      return { f: 'write', asked: call.value }
    case 'delete':
      return { f: 'delete', asked: null }
    case 'compareAndSet':
      return { f: 'cas', asked: [call.expected ?? null, call.value] }
    default:
      return call satisfies never
  }
}

function resultOf({ call, outcome }: Operation, request: unknown): unknown {
  if (outcome.type === 'unknown') return request
  const { value, changed } = outcome.answer
  if (call.type === 'get') return value ?? null
  if (call.type === 'delete') return changed ?? null
  return changed === false ? false : request
}
