/**
 * Lists everything that can be stepped to, in order of time: messages, changes of role, faults, clients' operations and
 * problems. The fields are in separate arrays, so that a hundred thousand events can be searched between two frames.
 */
import type { Picture } from '../../src/lab/visualization/picture.ts'

export const EVENT = { message: 0, role: 1, fault: 2, operation: 3, problem: 4 } as const

export type Events = {
  readonly count: number
  readonly atMs: Float64Array
  readonly kind: Uint8Array
  /** The event's index in the picture's list of its kind. For a role it is `server * ROLE_STRIDE + state`. */
  readonly place: Uint32Array
}

export const ROLE_STRIDE = 2 ** 24

export function eventsOf(picture: Picture): Events {
  const { messages, states, faults, operations, problems } = picture
  const found: [number, number, number][] = []
  for (const [i, atMs] of messages.sentMs.entries()) found.push([atMs, EVENT.message, i])
  for (const [server, { atMs, role, term }] of states.entries()) {
    for (const [i, at] of atMs.entries()) {
      const isChange = i === 0 || role[i] !== role[i - 1] || (term[i] !== term[i - 1] && role[i] !== 0)
      if (isChange) found.push([at, EVENT.role, server * ROLE_STRIDE + i])
    }
  }
  for (const [i, { fromMs }] of faults.entries()) found.push([fromMs, EVENT.fault, i])
  for (const [i, { fromMs }] of operations.entries()) found.push([fromMs, EVENT.operation, i])
  for (const [i, { atMs }] of problems.entries()) if (atMs !== undefined) found.push([atMs, EVENT.problem, i])
  // If events have the same time, causes come before their effects.
  found.sort((a, b) => a[0] - b[0] || b[1] - a[1] || a[2] - b[2])
  const events: Events = {
    count: found.length,
    atMs: new Float64Array(found.length),
    kind: new Uint8Array(found.length),
    place: new Uint32Array(found.length),
  }
  for (const [i, [atMs, kind, place]] of found.entries()) {
    events.atMs[i] = atMs
    events.kind[i] = kind
    events.place[i] = place
  }
  return events
}

/** Binary search: the number of sorted `values` below `wanted`, or up to it if `isInclusive`. */
export function bisect(values: ArrayLike<number>, wanted: number, isInclusive: boolean): number {
  let low = 0
  let high = values.length
  while (low < high) {
    const middle = (low + high) >> 1
    const value = values[middle] ?? 0
    if (value < wanted || (isInclusive && value === wanted)) low = middle + 1
    else high = middle
  }
  return low
}
